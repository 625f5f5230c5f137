import type { Message, SnapshotMeta } from "../../raft/types.ts";
import { ByteReader, ByteWriter, enumValueAt } from "../bytes.ts";
import type { Member } from "../cluster.ts";
import { readMember, writeMember } from "../membership/members.ts";
import { StoreError, storeErrorCodes } from "../store.ts";
import { readMessage, readSnapshotMeta, writeMessage, writeSnapshotMeta } from "./raft_codec.ts";

/**
 * A message between members. A "call" frame is a request, and the "answer" frame with the same number is its response.
 * Calls go to the leader, except that `hashState` can go to any data member and `opaque` goes to a witness (a voter
 * without data).
 *
 * Encoding: u8 format version, u8 kind, then fields that depend on the kind.
 */
export type PeerFrame =
  | { readonly kind: "raft"; readonly message: Message }
  /**
   * Proposals that a member forwards to the leader of `term`. One attempt to forward a proposal is called an offer.
   *
   * The leader replies only if it rejects an offer, and it never appends a rejected offer to the log. Otherwise, the
   * sender learns the outcome from the log. The leader may append the proposals only during `term`, so a proposal that
   * is missing from the log before a committed entry of a later term will never be committed.
   */
  | {
      readonly kind: "proposals";
      readonly term: number;
      /** Identifies the sender's process, because offer numbers restart with each process. */
      readonly session: bigint;
      readonly proposals: readonly ForwardedProposal[];
    }
  /** The leader's rejection of an offer. Without an `error`, the proposal may be offered again. */
  | {
      readonly kind: "proposalRefused";
      readonly number: number;
      /** The term of the rejected offer. The proposal may have been offered to another leader since. */
      readonly term: number;
      readonly error: StoreError | undefined;
      /** Identifies the process that made the offer, because the member may have restarted since. */
      readonly session: bigint;
    }
  /**
   * Reports the sender's version, which determines the kinds of log entry that it supports (see versions.ts). If
   * `wantsReply` is true, the receiver replies with its own version.
   */
  | { readonly kind: "version"; readonly version: number; readonly wantsReply: boolean }
  | { readonly kind: "call"; readonly number: number; readonly call: PeerRequest }
  /**
   * The member list as of log index `index`. Sent to witnesses, which have no log, and to members whose log may be
   * behind.
   */
  | { readonly kind: "members"; readonly index: number; readonly members: readonly Member[] }
  | { readonly kind: "answer"; readonly number: number; readonly answer: PeerResponse }
  /**
   * The sender's disk status:
   * - "room": the disk has free space.
   * - "full": there is no space for the next WAL segment.
   * - "behind": there is no space for replicated entries either, so the sender is falling behind.
   */
  | { readonly kind: "disk"; readonly state: "room" | "full" | "behind"; readonly directory: string }
  /** Offers a snapshot file of `length` bytes. */
  | { readonly kind: "snapshotOffer"; readonly snapshot: SnapshotMeta; readonly term: number; readonly length: number }
  /** A chunk of a snapshot file. `checksum` is the CRC-32 of the bytes, seeded with the low 32 bits of the offset. */
  | {
      readonly kind: "snapshotChunk";
      readonly index: number;
      readonly offset: number;
      readonly checksum: number;
      readonly bytes: Uint8Array;
    }
  /**
   * Acknowledges snapshot chunks. With state "more", the receiver has written everything before `offset` and needs the
   * rest. "refused" means that the data was corrupt or could not be stored.
   */
  | {
      readonly kind: "snapshotProgress";
      readonly index: number;
      readonly offset: number;
      readonly state: "more" | "done" | "refused";
    };

export interface ForwardedProposal {
  /** The offer's number. A proposal that is offered again after a rejection gets a new one. */
  readonly number: number;
  readonly isMembershipChange: boolean;
  readonly data: Uint8Array;
}

export type PeerRequest =
  /** A request from a server to a witness process. The store does not interpret the bytes. */
  | { readonly type: "opaque"; readonly bytes: Uint8Array }
  | { readonly type: "leaseKeepAlive" | "leaseTimeToLive"; readonly id: bigint }
  | { readonly type: "moveLeader"; readonly to: bigint }
  /**
   * A member requests its own removal. It needs a direct response, because a removed member no longer receives log
   * entries.
   */
  | { readonly type: "leave"; readonly id: bigint }
  /** Requests the state hash of a member, which need not be the leader. */
  | { readonly type: "hashState"; readonly revision: number; readonly compactRevision: number }
  /** The sender has lost its data and requests a new member ID. The leader recognizes the sender by its key. */
  | { readonly type: "rejoin"; readonly member: Member }
  /** The sender, identified by its key, updates its name and addresses. */
  | { readonly type: "update"; readonly member: Member };

export type PeerResponse =
  | { readonly type: "opaque"; readonly bytes: Uint8Array }
  | { readonly type: "done" }
  /** Nothing was done, because this member is not the leader or is transferring leadership. */
  | { readonly type: "notLeader" }
  | { readonly type: "error"; readonly error: StoreError }
  | {
      readonly type: "lease";
      readonly grantedSeconds: number;
      readonly remainingSeconds: number;
      readonly keys: readonly Uint8Array[];
    }
  | { readonly type: "stateHash"; readonly hash: number; readonly revision: number; readonly compactRevision: number }
  /** The response to "rejoin". It contains the sender's new member ID and the current member list. */
  | {
      readonly type: "place";
      readonly clusterId: bigint;
      readonly memberId: bigint;
      readonly members: readonly Member[];
    };

const peerFormatVersion = 1;
const frameKinds = [
  "raft",
  "proposals",
  "proposalRefused",
  "call",
  "answer",
  "snapshotOffer",
  "snapshotChunk",
  "snapshotProgress",
  "members",
  "version",
  "disk",
] as const;
const callTypes = [
  "leaseKeepAlive",
  "leaseTimeToLive",
  "moveLeader",
  "rejoin",
  "hashState",
  "update",
  "leave",
  "opaque",
] as const;
const responseTypes = ["done", "notLeader", "error", "lease", "place", "stateHash", "opaque"] as const;
const diskStates = ["room", "full", "behind"] as const;
const progressStates = ["more", "done", "refused"] as const;

const scratch = new ByteWriter(64 * 1024);
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Encodes a frame. The result is a copy of the shared buffer, so it is safe to queue. */
export function encodeFrame(frame: PeerFrame): Uint8Array {
  const writer = scratch;
  writer.reset();
  writer.u8(peerFormatVersion);
  writer.u8(frameKinds.indexOf(frame.kind));
  switch (frame.kind) {
    case "raft":
      writeMessage(writer, frame.message);
      break;
    case "proposals":
      writer.varint(frame.term);
      writer.u64(frame.session);
      writer.varint(frame.proposals.length);
      for (const { number, isMembershipChange, data } of frame.proposals) {
        writer.varint(number);
        writer.u8(isMembershipChange ? 1 : 0);
        writer.bytes(data);
      }
      break;
    case "proposalRefused":
      writer.varint(frame.number);
      writer.varint(frame.term);
      writer.u8(frame.error === undefined ? 0 : 1);
      if (frame.error !== undefined) writeError(writer, frame.error);
      writer.u64(frame.session);
      break;
    case "version":
      writer.varint(frame.version);
      writer.u8(frame.wantsReply ? 1 : 0);
      break;
    case "disk":
      writer.u8(diskStates.indexOf(frame.state));
      writer.bytes(encoder.encode(frame.directory));
      break;
    case "call":
      writer.varint(frame.number);
      writeCall(writer, frame.call);
      break;
    case "answer":
      writer.varint(frame.number);
      writeResponse(writer, frame.answer);
      break;
    case "snapshotOffer":
      writeSnapshotMeta(writer, frame.snapshot);
      writer.varint(frame.term);
      writer.varint(frame.length);
      break;
    case "snapshotChunk":
      writer.varint(frame.index);
      writer.varint(frame.offset);
      writer.u32(frame.checksum);
      writer.bytes(frame.bytes);
      break;
    case "snapshotProgress":
      writer.varint(frame.index);
      writer.varint(frame.offset);
      writer.u8(progressStates.indexOf(frame.state));
      break;
    case "members":
      writer.varint(frame.index);
      writeMembers(writer, frame.members);
      break;
  }
  return writer.copy();
}

/** Throws RangeError if the bytes are not a valid frame of this format version. */
export function decodeFrame(bytes: Uint8Array): PeerFrame {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (version !== peerFormatVersion)
    throw new RangeError(`a peer uses format version ${version}, but this release uses version ${peerFormatVersion}`);
  const kind = enumValueAt(frameKinds, reader.u8());
  switch (kind) {
    case "raft":
      return { kind, message: readMessage(reader) };
    case "proposals": {
      const term = reader.varint();
      const session = reader.u64();
      const proposals = reader.list(() => ({
        number: reader.varint(),
        isMembershipChange: reader.u8() !== 0,
        data: reader.bytes(),
      }));
      return { kind, term, session, proposals };
    }
    case "proposalRefused": {
      const number = reader.varint();
      const term = reader.varint();
      const error = reader.u8() === 0 ? undefined : readError(reader);
      return { kind, number, term, error, session: reader.u64() };
    }
    case "version":
      return { kind, version: reader.varint(), wantsReply: reader.u8() !== 0 };
    case "disk":
      return { kind, state: enumValueAt(diskStates, reader.u8()), directory: decoder.decode(reader.bytes()) };
    case "call":
      return { kind, number: reader.varint(), call: readCall(reader) };
    case "answer":
      return { kind, number: reader.varint(), answer: readResponse(reader) };
    case "snapshotOffer":
      return { kind, snapshot: readSnapshotMeta(reader), term: reader.varint(), length: reader.varint() };
    case "snapshotChunk":
      return {
        kind,
        index: reader.varint(),
        offset: reader.varint(),
        checksum: reader.u32(),
        bytes: reader.bytes(),
      };
    case "snapshotProgress":
      return { kind, index: reader.varint(), offset: reader.varint(), state: enumValueAt(progressStates, reader.u8()) };
    case "members":
      return { kind, index: reader.varint(), members: readMembers(reader) };
  }
}

function writeMembers(writer: ByteWriter, members: readonly Member[]): void {
  writer.varint(members.length);
  for (const member of members) writeMember(writer, member);
}

function readMembers(reader: ByteReader): Member[] {
  return reader.list(() => readMember(reader));
}

function writeCall(writer: ByteWriter, call: PeerRequest): void {
  writer.u8(callTypes.indexOf(call.type));
  switch (call.type) {
    case "opaque":
      writer.bytes(call.bytes);
      break;
    case "leaseKeepAlive":
    case "leaseTimeToLive":
    case "leave":
      writer.u64(call.id);
      break;
    case "moveLeader":
      writer.u64(call.to);
      break;
    case "rejoin":
    case "update":
      writeMember(writer, call.member);
      break;
    case "hashState":
      writer.varint(call.revision);
      writer.varint(call.compactRevision);
      break;
  }
}

function readCall(reader: ByteReader): PeerRequest {
  const type = enumValueAt(callTypes, reader.u8());
  switch (type) {
    case "opaque":
      return { type, bytes: Uint8Array.from(reader.bytes()) };
    case "leaseKeepAlive":
    case "leaseTimeToLive":
      return { type, id: reader.i64() };
    case "moveLeader":
      return { type, to: reader.u64() };
    case "leave":
      return { type, id: reader.u64() };
    case "rejoin":
    case "update":
      return { type, member: readMember(reader) };
    case "hashState":
      return { type, revision: reader.varint(), compactRevision: reader.varint() };
  }
}

function writeError(writer: ByteWriter, error: StoreError): void {
  writer.u8(storeErrorCodes.indexOf(error.code));
  writer.bytes(encoder.encode(error.message));
  writer.varint(error.compactRevision ?? 0);
}

function readError(reader: ByteReader): StoreError {
  const code = enumValueAt(storeErrorCodes, reader.u8());
  const message = decoder.decode(reader.bytes());
  const compactRevision = reader.varint();
  return new StoreError(code, message, compactRevision > 0 ? { compactRevision } : {});
}

function writeResponse(writer: ByteWriter, response: PeerResponse): void {
  writer.u8(responseTypes.indexOf(response.type));
  switch (response.type) {
    case "opaque":
      writer.bytes(response.bytes);
      break;
    case "done":
    case "notLeader":
      break;
    case "error":
      writeError(writer, response.error);
      break;
    case "lease":
      writer.varint(response.grantedSeconds);
      writer.varint(response.remainingSeconds);
      writer.varint(response.keys.length);
      for (const key of response.keys) writer.bytes(key);
      break;
    case "place":
      writer.u64(response.clusterId);
      writer.u64(response.memberId);
      writeMembers(writer, response.members);
      break;
    case "stateHash":
      writer.u32(response.hash);
      writer.varint(response.revision);
      writer.varint(response.compactRevision);
      break;
  }
}

function readResponse(reader: ByteReader): PeerResponse {
  const type = enumValueAt(responseTypes, reader.u8());
  switch (type) {
    case "opaque":
      return { type, bytes: Uint8Array.from(reader.bytes()) };
    case "done":
    case "notLeader":
      return { type };
    case "error":
      return { type, error: readError(reader) };
    case "lease": {
      const head = { grantedSeconds: reader.varint(), remainingSeconds: reader.varint() };
      return { type, ...head, keys: reader.list(() => reader.bytes()) };
    }
    case "place": {
      const head = { clusterId: reader.u64(), memberId: reader.u64() };
      return { type, ...head, members: readMembers(reader) };
    }
    case "stateHash":
      return { type, hash: reader.u32(), revision: reader.varint(), compactRevision: reader.varint() };
  }
}
