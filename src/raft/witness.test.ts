import { describe, expect, test } from "bun:test";
import type { MemberId, Message } from "./types.ts";
import { emptyWitnessRecord, stepWitness, type WitnessRecord } from "./witness.ts";

/**
 * A witness is a Raft voter that stores no log. Its whole state is one record: the term, the vote and the last
 * acknowledged entry.
 */
const witnessId = 9n;

function voteRequest(from: MemberId, term: number, lastTerm: number, lastIndex: number, isPreVote = false): Message {
  const type = isPreVote ? "requestPreVote" : "requestVote";
  return { type, from, to: witnessId, term, lastTerm, lastIndex, transfer: false, commit: 0, commitTerm: 0 };
}
const append = (from: MemberId, term: number, index: number): Message => ({
  type: "witnessAppend",
  from,
  to: witnessId,
  term,
  index,
});
const heartbeat = (from: MemberId, term: number): Message => ({
  type: "heartbeat",
  from,
  to: witnessId,
  term,
  commit: 0,
  context: 77,
  lease: false,
});

/** Steps an empty witness through the messages. */
function replay(...messages: readonly Message[]) {
  let record: WitnessRecord = emptyWitnessRecord;
  let reply: Message | undefined;
  for (const message of messages) ({ record, reply } = stepWitness(witnessId, record, message));
  return { record, reply };
}

describe("A witness", () => {
  test("votes once per term, and repeats its vote to the same candidate", () => {
    expect(replay(voteRequest(1n, 3, 0, 0))).toMatchObject({
      record: { term: 3, vote: 1n },
      reply: { reject: false, term: 3 },
    });
    expect(replay(voteRequest(1n, 3, 0, 0), voteRequest(2n, 3, 5, 50)).reply).toMatchObject({ reject: true, term: 3 });
    expect(replay(voteRequest(1n, 3, 0, 0), voteRequest(1n, 3, 0, 0)).reply).toMatchObject({ reject: false });
    expect(replay(voteRequest(1n, 3, 0, 0), voteRequest(2n, 2, 5, 50)).reply).toMatchObject({ reject: true, term: 3 });
  });

  test("votes only if the candidate's log contains the last entry that the witness acknowledged", () => {
    const setupMessages = [voteRequest(1n, 3, 0, 0), append(1n, 3, 8)];
    expect(replay(...setupMessages)).toMatchObject({
      record: { term: 3, lastTerm: 3, lastIndex: 8 },
      reply: { type: "appendEntriesResponse", reject: false, index: 8 },
    });
    expect(replay(...setupMessages, voteRequest(2n, 4, 3, 7)).reply).toMatchObject({ reject: true, term: 4 });
    expect(replay(...setupMessages, voteRequest(2n, 4, 2, 90)).reply).toMatchObject({ reject: true });
    expect(replay(...setupMessages, voteRequest(2n, 4, 3, 8)).reply).toMatchObject({ reject: false });
    expect(replay(...setupMessages, voteRequest(2n, 5, 4, 1)).reply).toMatchObject({ reject: false });
  });

  test("rejects a leader from an earlier term, and a candidate for a term that already has a leader", () => {
    expect(replay(voteRequest(1n, 4, 0, 0), append(2n, 3, 8))).toMatchObject({
      record: { lastIndex: 0 },
      reply: { reject: true, term: 4 },
    });
    expect(replay(append(1n, 4, 8), voteRequest(2n, 4, 4, 9)).reply).toMatchObject({ reject: true });
  });

  test("never lowers its last acknowledged index when messages are reordered", () => {
    expect(replay(append(1n, 3, 8), append(1n, 3, 5))).toMatchObject({ record: { lastIndex: 8 }, reply: { index: 8 } });
    // In a new term, however, the index may decrease, because the new leader's log may lack some uncommitted entries.
    expect(replay(append(1n, 3, 8), append(2n, 4, 6))).toMatchObject({ record: { lastTerm: 4, lastIndex: 6 } });
  });

  test("does not change its record for a heartbeat, a pre-vote, a rejection or a duplicate", () => {
    const { record } = replay(voteRequest(1n, 3, 0, 0), append(1n, 3, 8));
    for (const message of [
      heartbeat(1n, 3),
      heartbeat(2n, 7),
      heartbeat(2n, 1),
      voteRequest(2n, 9, 3, 8, /* isPreVote */ true),
      voteRequest(2n, 9, 3, 7),
      voteRequest(1n, 3, 3, 8),
      append(1n, 3, 8),
    ])
      expect(stepWitness(witnessId, record, message).record).toBe(record);
    expect(stepWitness(witnessId, record, heartbeat(1n, 3)).reply).toMatchObject({
      type: "heartbeatResponse",
      context: 77,
    });
    expect(stepWitness(witnessId, record, voteRequest(2n, 9, 3, 8, /* isPreVote */ true)).reply).toMatchObject({
      reject: false,
      term: 9,
    });
    expect(stepWitness(witnessId, record, heartbeat(2n, 1)).reply).toMatchObject({ reject: true, term: 3 });
  });
});
