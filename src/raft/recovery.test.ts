import { expect, test } from "bun:test";
import { Raft } from "./raft.ts";
import { type Message, noConf } from "./types.ts";

/**
 * Starts member 2 of a three-member cluster in term 3. Its log has entries 1 to 3 from term 1, and its commit index is
 * 2. The member begins with recovery: it queries its peers, in case its disk has lost writes.
 */
function startMember(witnesses: readonly bigint[] = []): Raft {
  const conf = { ...noConf, voters: [1n, 2n, 3n], witnesses };
  return new Raft({
    id: 2n,
    conf,
    hardState: { term: 3, vote: 0n, commit: 2 },
    snapshot: { index: 0, term: 0 },
    entries: [1, 2, 3].map((index) => ({ index, term: 1, type: "normal", data: new Uint8Array(1) })),
    maxReadyBytes: 1000,
    maxEntriesPerApply: 100,
    maxBytesPerApply: 1000,
    electionTicks: 10,
    heartbeatTicks: 2,
    random: () => 0.5,
    maxMessageBytes: 1000,
    maxInflightMessages: 10,
    maxInflightBytes: 1000,
    maxUncommittedBytes: 1000,
    confAfter: () => conf,
  });
}

type Response = Partial<Extract<Message, { readonly type: "recoveryResponse" }>>;

/**
 * Delivers a recovery response from member `from`. By default, the response reports the same term and log that
 * `startMember` sets up.
 */
function respond(raft: Raft, from: bigint, response: Response = {}): void {
  raft.reportReachable(from);
  const query = raft.ready().messages.find(({ type, to }) => type === "recovery" && to === from);
  if (query?.type !== "recovery") throw new Error(`${from} was not asked`);
  const log = { lastIndex: 3, lastTerm: 1, commit: 2, commitTerm: 1, match: 0, matchTerm: 0, pair: false };
  const { context } = query;
  raft.step({ type: "recoveryResponse", from, to: 2n, term: 3, context, vote: 0n, ...log, ...response });
}

/** Whether the member votes for member 3 in `term`, given the candidate's last log position. */
function grantsVote(raft: Raft, term: number, lastIndex = 3, lastTerm = 1): boolean {
  const position = { lastIndex, lastTerm, commit: 0, commitTerm: 0 };
  raft.step({ type: "requestVote", from: 3n, to: 2n, term, ...position, transfer: true });
  while (raft.hasReady()) {
    const ready = raft.ready();
    if (ready.hardState !== undefined) raft.advance();
    const messages = [...ready.messages, ...ready.messagesAfterAppend];
    for (const message of messages) if (message.type === "requestVoteResponse") return !message.reject;
  }
  return false;
}

test("a starting member votes only after recovery, and only in a later term", () => {
  const raft = startMember();
  respond(raft, 1n, { term: 5 });
  expect([raft.isRecovering, grantsVote(raft, 6)]).toEqual([true, false]);
  respond(raft, 3n);
  expect([raft.isRecovering, raft.term]).toEqual([false, 6]);

  const other = startMember();
  respond(other, 1n, { term: 5 });
  respond(other, 3n);
  expect([other.term, grantsVote(other, 5), grantsVote(other, 6)]).toEqual([5, false, true]);
});

test("recovery waits one election timeout for a silent member, counted from the first response", () => {
  const raft = startMember();
  for (let tick = 0; tick < 100; tick++) raft.tick();
  expect(raft.isRecovering).toBe(true);
  respond(raft, 1n);
  for (let tick = 0; tick < 9; tick++) raft.tick();
  expect(raft.isRecovering).toBe(true);
  raft.tick();
  expect(raft.isRecovering).toBe(false);
});

test("a member detects data loss if a peer remembers an acknowledgement or a candidacy that is missing from the member's disk", () => {
  // `match` is the highest index that the peer saw this member acknowledge. `vote: 2n` means that the peer voted for
  // this member.
  const responsesProvingLoss: readonly Response[] = [
    { match: 4, matchTerm: 1 },
    { match: 3, matchTerm: 2 },
    { term: 4, match: 1, matchTerm: 1 },
    { term: 4, vote: 2n },
  ];
  for (const proof of responsesProvingLoss) {
    const raft = startMember();
    respond(raft, 1n, proof);
    expect(raft.hasLostData).toBe(true);
  }
  const consistentResponses: readonly Response[] = [
    { match: 3, matchTerm: 1 },
    { term: 2, match: 9, matchTerm: 2 },
    { vote: 2n },
  ];
  // `pair` means that the peer is the only other voter, and will resend any lost data.
  for (const response of [...consistentResponses, { term: 4, vote: 2n, pair: true }]) {
    const raft = startMember();
    respond(raft, 1n, response);
    expect(raft.hasLostData).toBe(false);
  }
});

test("a recovered member does not vote for a candidate that lacks entries that its peers reported", () => {
  const raft = startMember();
  respond(raft, 1n, { lastIndex: 6, lastTerm: 3, commit: 5, commitTerm: 3 });
  respond(raft, 3n);
  // At first, the candidate needs every reported entry (up to index 6).
  expect([grantsVote(raft, 4), grantsVote(raft, 5, 5, 3), grantsVote(raft, 6, 6, 3)]).toEqual([false, false, true]);
  // After four election timeouts, it needs only the committed entries (up to index 5).
  for (let tick = 0; tick < 40; tick++) raft.tick();
  expect([grantsVote(raft, 50), grantsVote(raft, 51, 5, 3)]).toEqual([false, true]);
});

// A witness is a voter without a log. It reports the last entry that it acknowledged as its commit index.
test("a witness's reported position restricts votes without advancing the commit index", () => {
  const raft = startMember([3n]);
  raft.ready();
  respond(raft, 3n, { commit: 3, commitTerm: 1 });
  respond(raft, 1n);
  expect([raft.isRecovering, raft.log.commit]).toEqual([false, 2]);
  expect(grantsVote(raft, 4, 2)).toBe(false);
});
