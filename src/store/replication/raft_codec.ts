/** Encodes and decodes Raft's messages for the frames of peer_message.ts. */

import type { ConfState, Entry, Message, SnapshotMeta } from "../../raft/types.ts";
import { type ByteReader, type ByteWriter, enumValueAt } from "../bytes.ts";

// A type is sent as its index in these lists, so add new types only at the end.
const messageTypes = [
  "appendEntries",
  "appendEntriesResponse",
  "requestVote",
  "requestPreVote",
  "requestVoteResponse",
  "requestPreVoteResponse",
  "heartbeat",
  "heartbeatResponse",
  "installSnapshot",
  "timeoutNow",
  "propose",
  "readIndex",
  "readIndexResponse",
  // Replaces appendEntries for a witness, a member that votes but stores no data.
  "witnessAppend",
  // A member that is starting up sends this message to query another member's Raft state.
  "recovery",
  "recoveryResponse",
] as const;

const entryTypes = ["normal", "confChange"] as const;

function writeIds(writer: ByteWriter, ids: readonly bigint[]): void {
  writer.varint(ids.length);
  for (const id of ids) writer.u64(id);
}

function readIds(reader: ByteReader): bigint[] {
  return reader.list(() => reader.u64());
}

function writeConf(writer: ByteWriter, conf: ConfState): void {
  for (const ids of [conf.voters, conf.votersOutgoing, conf.learners, conf.learnersNext, conf.witnesses])
    writeIds(writer, ids);
  writer.u8(conf.autoLeave ? 1 : 0);
}

function readConf(reader: ByteReader): ConfState {
  return {
    voters: readIds(reader),
    votersOutgoing: readIds(reader),
    learners: readIds(reader),
    learnersNext: readIds(reader),
    witnesses: readIds(reader),
    autoLeave: reader.u8() !== 0,
  };
}

export function writeSnapshotMeta(writer: ByteWriter, snapshot: SnapshotMeta): void {
  writer.varint(snapshot.index);
  writer.varint(snapshot.term);
  writeConf(writer, snapshot.conf);
}

export function readSnapshotMeta(reader: ByteReader): SnapshotMeta {
  return { index: reader.varint(), term: reader.varint(), conf: readConf(reader) };
}

/** Writes log entries without their indexes, which the reader derives from the first index. */
function writeEntries(writer: ByteWriter, entries: readonly Entry[]): void {
  writer.varint(entries.length);
  for (const { term, type, data } of entries) {
    writer.varint(term);
    writer.u8(entryTypes.indexOf(type));
    writer.bytes(data);
  }
}

function readEntries(reader: ByteReader, firstIndex: number): Entry[] {
  const count = reader.varint();
  const entries: Entry[] = [];
  for (let at = 0; at < count; at++)
    entries.push({
      index: firstIndex + at,
      term: reader.varint(),
      type: enumValueAt(entryTypes, reader.u8()),
      data: reader.bytes(),
    });
  return entries;
}

export function writeMessage(writer: ByteWriter, message: Message): void {
  writer.u8(messageTypes.indexOf(message.type));
  writer.u64(message.from);
  writer.u64(message.to);
  writer.varint(message.term);
  switch (message.type) {
    case "appendEntries":
      writer.varint(message.prevIndex);
      writer.varint(message.prevTerm);
      writer.varint(message.commit);
      writeEntries(writer, message.entries);
      break;
    case "appendEntriesResponse":
      writer.u8(message.reject ? 1 : 0);
      writer.varint(message.index);
      writer.varint(message.hintIndex);
      writer.varint(message.hintTerm);
      break;
    case "requestVote":
    case "requestPreVote":
      writer.varint(message.lastIndex);
      writer.varint(message.lastTerm);
      writer.u8(message.transfer ? 1 : 0);
      writer.varint(message.commit);
      writer.varint(message.commitTerm);
      break;
    case "requestVoteResponse":
    case "requestPreVoteResponse":
      writer.u8(message.reject ? 1 : 0);
      writer.varint(message.commit);
      writer.varint(message.commitTerm);
      break;
    case "heartbeat":
      writer.varint(message.commit);
      writer.varint(message.context);
      writer.u8(message.lease ? 1 : 0);
      break;
    case "heartbeatResponse":
    case "readIndex":
    case "recovery":
      writer.varint(message.context);
      break;
    case "recoveryResponse":
      writer.varint(message.context);
      writer.u64(message.vote);
      for (const field of [message.lastIndex, message.lastTerm, message.commit, message.commitTerm])
        writer.varint(field);
      writer.varint(message.match);
      writer.varint(message.matchTerm);
      // `pair` is true if the sender and the receiver are the only voters.
      writer.u8(message.pair ? 1 : 0);
      break;
    case "installSnapshot":
      writeSnapshotMeta(writer, message.snapshot);
      break;
    case "timeoutNow":
      break;
    case "propose":
      writer.varint(message.entries.length);
      for (const { type, data } of message.entries) {
        writer.u8(entryTypes.indexOf(type));
        writer.bytes(data);
      }
      break;
    case "readIndexResponse":
      writer.varint(message.context);
      writer.varint(message.index);
      break;
    case "witnessAppend":
      writer.varint(message.index);
      break;
  }
}

export function readMessage(reader: ByteReader): Message {
  const type = enumValueAt(messageTypes, reader.u8());
  const envelope = { from: reader.u64(), to: reader.u64(), term: reader.varint() };
  switch (type) {
    case "appendEntries": {
      const prevIndex = reader.varint();
      const head = { prevIndex, prevTerm: reader.varint(), commit: reader.varint() };
      return { ...envelope, type, ...head, entries: readEntries(reader, prevIndex + 1) };
    }
    case "appendEntriesResponse":
      return {
        ...envelope,
        type,
        reject: reader.u8() !== 0,
        index: reader.varint(),
        hintIndex: reader.varint(),
        hintTerm: reader.varint(),
      };
    case "requestVote":
    case "requestPreVote":
      return {
        ...envelope,
        type,
        lastIndex: reader.varint(),
        lastTerm: reader.varint(),
        transfer: reader.u8() !== 0,
        commit: reader.varint(),
        commitTerm: reader.varint(),
      };
    case "requestVoteResponse":
    case "requestPreVoteResponse":
      return { ...envelope, type, reject: reader.u8() !== 0, commit: reader.varint(), commitTerm: reader.varint() };
    case "heartbeat":
      return { ...envelope, type, commit: reader.varint(), context: reader.varint(), lease: reader.u8() !== 0 };
    case "heartbeatResponse":
    case "readIndex":
    case "recovery":
      return { ...envelope, type, context: reader.varint() };
    case "recoveryResponse":
      return {
        ...envelope,
        type,
        context: reader.varint(),
        vote: reader.u64(),
        lastIndex: reader.varint(),
        lastTerm: reader.varint(),
        commit: reader.varint(),
        commitTerm: reader.varint(),
        match: reader.varint(),
        matchTerm: reader.varint(),
        pair: reader.u8() !== 0,
      };
    case "installSnapshot":
      return { ...envelope, type, snapshot: readSnapshotMeta(reader) };
    case "timeoutNow":
      return { ...envelope, type };
    case "propose": {
      const entries = reader.list(() => ({
        type: enumValueAt(entryTypes, reader.u8()),
        data: reader.bytes(),
      }));
      return { ...envelope, type, entries };
    }
    case "readIndexResponse":
      return { ...envelope, type, context: reader.varint(), index: reader.varint() };
    case "witnessAppend":
      return { ...envelope, type, index: reader.varint() };
  }
}
