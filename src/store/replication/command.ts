import { ByteReader, ByteWriter, enumValueAt } from "../bytes.ts";
import { type MemberChange, readMember, writeMember } from "../membership/members.ts";
import { type AlarmChange, alarmKinds } from "../mvcc/alarms.ts";
import type { Compare, KeyRange, Operation, RangeRequest, TxnRequest } from "../store.ts";

/**
 * A command for the state machine. Each Raft log entry holds one command, wrapped in a `Proposal`. The proposing member
 * uses the proposal's `session` and `number` to match the command's result to a client request. Neither field affects
 * the result.
 *
 * An entry is encoded as: u8 format version, u8 kind, u64 `session`, varint `number`, and then the command's fields.
 */
export type Command =
  | { readonly type: "txn"; readonly request: TxnRequest }
  | { readonly type: "compact"; readonly revision: number }
  | { readonly type: "leaseGrant"; readonly id: bigint; readonly ttlSeconds: number }
  /**
   * Revokes a lease. `term` is set if the leader is revoking an expired lease, and the command then takes effect only
   * in that term. A revocation requested by a client has no `term`.
   */
  | { readonly type: "leaseRevoke"; readonly id: bigint; readonly term?: number }
  /**
   * Records how much time each lease has left, so that a restart does not reset the TTLs. `term` is the Raft term of
   * the leader that measured these times.
   */
  | {
      readonly type: "leaseCheckpoint";
      readonly term: number;
      readonly leases: readonly { readonly id: bigint; readonly remainingSeconds: number }[];
    }
  | MemberChange
  | AlarmChange;

export interface Proposal {
  /** A random ID of the proposing process. */
  readonly session: bigint;
  /** The proposal's sequence number within that process. */
  readonly number: number;
  readonly command: Command;
}

/** The version of the entry encoding. Appending a new kind to `kinds` does not change it. */
const commandFormatVersion = 1;
/** Identifies which command kinds this release supports. Increase it in each release that adds a kind. */
export const commandSetVersion = 1;
export type CommandKind = Command["type"];
/**
 * The `commandSetVersion` that introduced each kind. A kind is proposed only when all members support it (versions.ts).
 */
export const minVersionByKind: Readonly<Record<CommandKind, number>> = {
  txn: 1,
  compact: 1,
  leaseGrant: 1,
  leaseRevoke: 1,
  leaseCheckpoint: 1,
  memberAdd: 1,
  memberPromote: 1,
  memberRemove: 1,
  memberUpdate: 1,
  alarm: 1,
  memberReplace: 1,
};
const kinds = [
  "txn",
  "compact",
  "leaseGrant",
  "leaseRevoke",
  "leaseCheckpoint",
  "memberAdd",
  "memberPromote",
  "memberRemove",
  "memberUpdate",
  "alarm",
  "memberReplace",
] as const;
const operationTypes = ["range", "put", "deleteRange", "txn"] as const;
const compareTargets = ["version", "create", "mod", "value", "lease"] as const;
const compareOperators = ["=", "!=", "<", ">"] as const;
const sortKeys = ["key", "version", "create", "mod", "value"] as const;

const scratch = new ByteWriter(4096);

export function encodeProposal(proposal: Proposal): Uint8Array {
  const writer = scratch;
  writer.reset();
  const { command } = proposal;
  writer.u8(commandFormatVersion);
  writer.u8(kinds.indexOf(command.type));
  writer.u64(proposal.session);
  writer.varint(proposal.number);
  switch (command.type) {
    case "txn":
      writeTxn(writer, command.request);
      break;
    case "compact":
      writer.varint(command.revision);
      break;
    case "leaseGrant":
      writer.u64(command.id);
      writer.varint(command.ttlSeconds);
      break;
    case "leaseRevoke":
      writer.u64(command.id);
      writer.varint(command.term ?? 0);
      break;
    case "leaseCheckpoint":
      writer.varint(command.term);
      writer.varint(command.leases.length);
      for (const { id, remainingSeconds } of command.leases) {
        writer.u64(id);
        writer.varint(remainingSeconds);
      }
      break;
    case "memberAdd":
      writeMember(writer, command.member);
      break;
    case "memberPromote":
    case "memberRemove":
      writer.u64(command.id);
      break;
    case "memberReplace":
      writer.u64(command.id);
      writeMember(writer, command.member);
      break;
    case "memberUpdate":
      // The role is a placeholder, because an update never changes it.
      writeMember(writer, { ...command.member, role: "learner" });
      break;
    case "alarm":
      writer.u8(command.raised ? 1 : 0);
      writer.u8(alarmKinds.indexOf(command.alarm));
      writer.u64(command.member);
      break;
  }
  return writer.copy();
}

/** Returns the kind of an encoded proposal. Throws RangeError for a format or kind from a newer release. */
export function kindOfProposal(bytes: Uint8Array): CommandKind {
  const version = bytes[0];
  const kindIndex = bytes[1];
  if (version !== commandFormatVersion)
    throw new RangeError(
      `an entry has format version ${version}, but this release reads version ${commandFormatVersion}`,
    );
  const kind = kinds[kindIndex ?? kinds.length];
  if (kind === undefined)
    throw new RangeError(
      `an entry is of kind ${kindIndex}, but this release knows only ${kinds.length} kinds: a newer release of Wherry wrote it, so run that release`,
    );
  return kind;
}

export function decodeProposal(bytes: Uint8Array): Proposal {
  const type = kindOfProposal(bytes);
  const reader = new ByteReader(bytes, 2);
  return { session: reader.u64(), number: reader.varint(), command: readCommand(reader, type) };
}

function readCommand(reader: ByteReader, type: (typeof kinds)[number]): Command {
  switch (type) {
    case "txn":
      return { type, request: readTxn(reader) };
    case "compact":
      return { type, revision: reader.varint() };
    case "leaseGrant":
      return { type, id: reader.i64(), ttlSeconds: reader.varint() };
    case "leaseRevoke": {
      const id = reader.i64();
      const term = reader.varint();
      return { type, id, ...(term > 0 ? { term } : {}) };
    }
    case "leaseCheckpoint": {
      const term = reader.varint();
      const leases = reader.list(() => ({
        id: reader.i64(),
        remainingSeconds: reader.varint(),
      }));
      return { type, term, leases };
    }
    case "memberAdd":
    case "memberUpdate":
      return { type, member: readMember(reader) };
    case "memberPromote":
    case "memberRemove":
      return { type, id: reader.u64() };
    case "memberReplace":
      return { type, id: reader.u64(), member: readMember(reader) };
    case "alarm":
      return { type, raised: reader.u8() !== 0, alarm: enumValueAt(alarmKinds, reader.u8()), member: reader.u64() };
  }
}

function writeTxn(writer: ByteWriter, request: TxnRequest): void {
  writer.varint(request.term ?? 0);
  writer.varint(request.compare.length);
  for (const compare of request.compare) writeCompare(writer, compare);
  for (const branch of [request.success, request.failure]) {
    writer.varint(branch.length);
    for (const operation of branch) writeOperation(writer, operation);
  }
}

function readTxn(reader: ByteReader): TxnRequest {
  const term = reader.varint();
  const compare = readList(reader, readCompare);
  const success = readList(reader, readOperation);
  const failure = readList(reader, readOperation);
  return { compare, success, failure, ...(term > 0 ? { term } : {}) };
}

function readList<T>(reader: ByteReader, read: (reader: ByteReader) => T): T[] {
  const count = reader.varint();
  const items: T[] = [];
  for (let at = 0; at < count; at++) items.push(read(reader));
  return items;
}

function writeKeyRange(writer: ByteWriter, range: KeyRange): void {
  writer.bytes(range.key);
  writer.u8(range.end === undefined ? 0 : 1);
  if (range.end !== undefined) writer.bytes(range.end);
}

function readKeyRange(reader: ByteReader): KeyRange {
  const key = reader.bytes();
  return reader.u8() === 0 ? { key } : { key, end: reader.bytes() };
}

function writeCompare(writer: ByteWriter, compare: Compare): void {
  writer.u8(compareTargets.indexOf(compare.target));
  writer.u8(compareOperators.indexOf(compare.result));
  writeKeyRange(writer, compare);
  if (compare.target === "value") writer.bytes(compare.operand);
  else if (compare.target === "lease") writer.u64(compare.operand);
  else writer.varint(compare.operand);
}

function readCompare(reader: ByteReader): Compare {
  const target = enumValueAt(compareTargets, reader.u8());
  const result = enumValueAt(compareOperators, reader.u8());
  const keyRange = readKeyRange(reader);
  if (target === "value") return { ...keyRange, result, target, operand: reader.bytes() };
  if (target === "lease") return { ...keyRange, result, target, operand: reader.i64() };
  return { ...keyRange, result, target, operand: reader.varint() };
}

const flag = (value: boolean | undefined, bit: number) => (value === true ? bit : 0);

function writeOperation(writer: ByteWriter, operation: Operation): void {
  writer.u8(operationTypes.indexOf(operation.type));
  switch (operation.type) {
    case "range":
      writeRange(writer, operation.request);
      break;
    case "put": {
      const lease = operation.lease ?? 0n;
      writer.u8(
        flag(operation.previous, 1) |
          flag(operation.ignoreValue, 2) |
          flag(operation.ignoreLease, 4) |
          flag(lease !== 0n, 8),
      );
      writer.bytes(operation.key);
      writer.bytes(operation.value);
      if (lease !== 0n) writer.u64(lease);
      break;
    }
    case "deleteRange":
      writer.u8(flag(operation.previous, 1));
      writeKeyRange(writer, operation);
      break;
    case "txn":
      writeTxn(writer, operation.request);
      break;
  }
}

function readOperation(reader: ByteReader): Operation {
  const type = enumValueAt(operationTypes, reader.u8());
  switch (type) {
    case "range":
      return { type, request: readRange(reader) };
    case "put": {
      const flags = reader.u8();
      const key = reader.bytes();
      const value = reader.bytes();
      return {
        type,
        key,
        value,
        lease: flags & 8 ? reader.i64() : 0n,
        previous: (flags & 1) !== 0,
        ignoreValue: (flags & 2) !== 0,
        ignoreLease: (flags & 4) !== 0,
      };
    }
    case "deleteRange":
      return { type, previous: reader.u8() !== 0, ...readKeyRange(reader) };
    case "txn":
      return { type, request: readTxn(reader) };
  }
}

function writeRange(writer: ByteWriter, request: RangeRequest): void {
  writeKeyRange(writer, request);
  writer.u8(flag(request.keysOnly, 1) | flag(request.countOnly, 2) | flag(request.sort !== undefined, 4));
  writer.varint(request.revision ?? 0);
  writer.varint(request.limit ?? 0);
  writer.varint(request.minModRevision ?? 0);
  writer.varint(request.maxModRevision ?? 0);
  writer.varint(request.minCreateRevision ?? 0);
  writer.varint(request.maxCreateRevision ?? 0);
  if (request.sort === undefined) return;
  writer.u8(sortKeys.indexOf(request.sort.by));
  writer.u8(request.sort.order === "ascend" ? 0 : 1);
}

function readRange(reader: ByteReader): RangeRequest {
  const keyRange = readKeyRange(reader);
  const flags = reader.u8();
  const request = {
    ...keyRange,
    keysOnly: (flags & 1) !== 0,
    countOnly: (flags & 2) !== 0,
    revision: reader.varint(),
    limit: reader.varint(),
    minModRevision: reader.varint(),
    maxModRevision: reader.varint(),
    minCreateRevision: reader.varint(),
    maxCreateRevision: reader.varint(),
  };
  if ((flags & 4) === 0) return request;
  return {
    ...request,
    sort: { by: enumValueAt(sortKeys, reader.u8()), order: reader.u8() === 0 ? "ascend" : "descend" },
  };
}
