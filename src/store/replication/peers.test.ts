import { expect, test } from "bun:test";
import type { PeerHandler, PeerNetwork } from "../../env/peer_link.ts";
import type { Message } from "../../raft/types.ts";
import { VirtualClock } from "../../sim/clock.ts";
import type { Member } from "../cluster.ts";
import { silentLog } from "../log.test_support.ts";
import { decodeFrame, encodeFrame, type PeerFrame } from "./peer_message.ts";
import { Peers } from "./peers.ts";

const member = (id: bigint, role: Member["role"]): Member => ({
  id,
  name: `m${id}`,
  peerAddresses: [],
  clientUrls: [],
  publicKey: `key ${id}`,
  role,
});
const envelope = { from: 3n, to: 1n, term: 9 };
const acceptedFields = { reject: false, index: 5, hintIndex: 0, hintTerm: 0 };
const entries = [{ type: "normal" as const, term: 9, index: 6, data: new Uint8Array([1]) }];
const raft = (message: Message): PeerFrame => ({ kind: "raft", message });

/**
 * The frames that a witness may send. A witness is a voter that stores no data (see raft/witness.ts and
 * witness/witness.ts).
 */
const witnessFrames: readonly PeerFrame[] = [
  raft({ ...envelope, type: "requestVoteResponse", reject: false, commit: 0, commitTerm: 0 }),
  raft({ ...envelope, type: "requestPreVoteResponse", reject: false, commit: 0, commitTerm: 0 }),
  raft({ ...envelope, type: "appendEntriesResponse", ...acceptedFields }),
  raft({ ...envelope, type: "heartbeatResponse", context: 4 }),
  { kind: "call", number: 1, call: { type: "update", member: member(3n, "witness") } },
  { kind: "call", number: 2, call: { type: "rejoin", member: member(3n, "witness") } },
];
/** Frames that would let a witness write, read or act as the leader. */
const privilegedFrames: readonly PeerFrame[] = [
  raft({ ...envelope, type: "appendEntries", prevIndex: 5, prevTerm: 8, entries, commit: 6 }),
  // Sent under a different ID, as if the witness had rejoined.
  raft({ ...envelope, from: 77n, type: "appendEntries", prevIndex: 5, prevTerm: 8, entries, commit: 6 }),
  raft({ ...envelope, type: "heartbeat", commit: 6, context: 0, lease: false }),
  raft({ ...envelope, type: "timeoutNow" }),
  {
    kind: "proposals",
    term: 9,
    session: 1n,
    proposals: [{ number: 1, isMembershipChange: false, data: new Uint8Array([1]) }],
  },
  { kind: "call", number: 3, call: { type: "leaseTimeToLive", id: 7n } },
  { kind: "call", number: 4, call: { type: "moveLeader", to: 2n } },
  { kind: "call", number: 5, call: { type: "hashState", revision: 1, compactRevision: 0 } },
  { kind: "snapshotProgress", index: 5, offset: 0, state: "more" },
];

/**
 * Creates the `Peers` instance of member 1. `receive` delivers a frame from member 3 to it. Member 1 does not respond
 * to calls until `callGate` resolves.
 */
async function openPeers(members: readonly Member[], callGate?: Promise<void>) {
  let handler: PeerHandler | undefined;
  const sent: PeerFrame[] = [];
  const network: PeerNetwork = {
    port: 0,
    setPeers: () => undefined,
    send: (_to, frame) => {
      sent.push(decodeFrame(frame));
      return true;
    },
    queuedBytes: () => 0,
    status: () => [],
    close: async () => undefined,
  };
  const delivered: unknown[] = [];
  const peers = await Peers.open({
    clock: new VirtualClock(),
    log: silentLog,
    link: {
      async open(_options, peerHandler) {
        handler = peerHandler;
        return network;
      },
    },
    network: { listen: undefined, identity: { certificatePem: "", privateKeyPem: "" }, clusterId: () => 1n },
    publicKey: "key 1",
    inbox: {
      raft: (message) => delivered.push(message.type),
      frame: (_id, { kind }) => delivered.push(kind),
      call: async (_key, { type }) => {
        delivered.push(type);
        await callGate;
        return { type: "done" };
      },
      onDisconnected: () => undefined,
      onConnected: () => undefined,
    },
  });
  peers.setMembers(members);
  const receive = (frame: PeerFrame) => handler?.received("key 3", encodeFrame(frame));
  return { receive, delivered, sent, connect: () => handler?.connected?.("key 3") };
}

const nameOf = (frame: PeerFrame) =>
  frame.kind === "raft" ? frame.message.type : frame.kind === "call" ? frame.call.type : frame.kind;

test("accepts only the permitted frames from a witness", async () => {
  const { receive, delivered, sent } = await openPeers([
    member(1n, "voter"),
    member(2n, "voter"),
    member(3n, "witness"),
  ]);
  for (const frame of [...witnessFrames, ...privilegedFrames]) receive(frame);
  await Promise.resolve();
  expect(delivered).toEqual(witnessFrames.map(nameOf));
  expect(sent.filter((frame) => frame.kind === "answer" && frame.number > 2)).toEqual([]);
});

test("accepts all frames from a data member", async () => {
  const { receive, delivered } = await openPeers([member(1n, "voter"), member(2n, "voter"), member(3n, "voter")]);
  for (const frame of [...witnessFrames, ...privilegedFrames]) receive(frame);
  expect(delivered).toEqual([...witnessFrames, ...privilegedFrames].map(nameOf));
});

test("drops the response to a peer's call if the peer reconnected while the call was being handled", async () => {
  const { promise, resolve } = Promise.withResolvers<void>();
  const { receive, sent, connect } = await openPeers([member(1n, "voter"), member(3n, "voter")], promise);
  const call = { type: "hashState", revision: 1, compactRevision: 0 } as const;
  connect();
  receive({ kind: "call", number: 1, call });
  connect();
  receive({ kind: "call", number: 2, call });
  resolve();
  while (sent.length === 0) await Promise.resolve();
  expect(sent.map((frame) => frame.kind === "answer" && frame.number)).toEqual([2]);
});
