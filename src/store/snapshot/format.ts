import { createHash, type Hash } from "node:crypto";
import { type ConfState, noConf } from "../../raft/types.ts";
import { ByteReader, ByteWriter, compareBytes } from "../bytes.ts";
import { crc32 } from "../checksum.ts";
import type { Member } from "../cluster.ts";
import { placeholderMember, readMember, writeMember } from "../membership/members.ts";
import { type Alarm, alarmKinds } from "../mvcc/alarms.ts";
import { retainedVersionsOf, Version } from "../mvcc/mvcc.ts";
import { corruptionAdvice } from "../recovery/corruption_advice.ts";
import { StoreError } from "../store.ts";

/*
 * The snapshot file format:
 *
 *   0   8 x  "WHERRYSN"
 *   8   u32  format version
 *   12  u64  member ID, or 0 in a backup
 *   20  u32  CRC-32 of bytes 0 to 20
 *   24  frames: u32 length, u32 CRC-32 of the length and payload (seeded with the frame number), payload
 *
 * The first frame holds all state except the keys. The next frames hold the MVCC versions of all keys, sorted by key
 * and then oldest first. The last frame (the trailer) holds the number of versions and the SHA-256 of all earlier
 * frames, and ends the file.
 *
 * The frames depend only on the replicated state, so snapshots of different members at the same index have identical
 * frames.
 */
export interface SnapshotState {
  readonly clusterId: bigint;
  /** The member that wrote the file, or 0n in a backup. */
  readonly memberId: bigint;
  /** The last log entry that the snapshot includes. */
  readonly index: number;
  readonly term: number;
  readonly conf: ConfState;
  readonly members: readonly Member[];
  readonly revision: number;
  readonly compactRevision: number;
  readonly leases: readonly { readonly id: bigint; readonly ttlSeconds: number; readonly remainingSeconds: number }[];
  readonly alarms: readonly Alarm[];
}

/** A snapshot that has been read and verified. */
export interface LoadedSnapshot {
  readonly state: SnapshotState;
  /** The stored versions of all keys, sorted by key and then oldest first. */
  readonly versions: readonly Version[];
  /** Size of the file. */
  readonly bytes: number;
  /** The hex SHA-256 of the frames, which identifies the content. Empty for format version 1. */
  readonly digest: string;
}

/**
 * The format version that this release writes. Version 2 added members, witnesses, alarms, the header checksum and the
 * digest. Version 1 is still readable.
 */
const formatVersion = 2;
const oldestFormatVersion = 1;
const magic = new Uint8Array([0x57, 0x48, 0x45, 0x52, 0x52, 0x59, 0x53, 0x4e]);
const snapshotHeaderBytes = 24;
const v1HeaderBytes = 12;
const frameHeaderBytes = 8;
const targetFrameBytes = 128 * 1024;
/**
 * The largest frame length accepted when reading, so that a corrupt length cannot exhaust memory. A valid frame exceeds
 * the target size by at most one value.
 */
const maxFrameBytes = 16 * 1024 * 1024;
const digestBytes = 32;

function encodeSnapshotHeader(memberId: bigint): Uint8Array {
  const writer = new ByteWriter(snapshotHeaderBytes);
  writer.raw(magic);
  writer.u32(formatVersion);
  writer.u64(memberId);
  writer.u32(crc32(writer.view()));
  return writer.copy();
}

/**
 * Encodes a snapshot in chunks of about 128 KiB, so that the caller can yield to the event loop between chunks.
 * `newestVersions` holds each key's newest version, in key order.
 */
export function* encodeSnapshot(state: SnapshotState, newestVersions: Iterable<Version>): Generator<Uint8Array, void> {
  yield encodeSnapshotHeader(state.memberId);
  const writer = new ByteWriter(targetFrameBytes + 4096);
  const hash = createHash("sha256");
  let frameNumber = 0;
  const beginFrame = () => {
    writer.reset();
    writer.fill(0, frameHeaderBytes);
  };
  const endFrame = (): Uint8Array => {
    const bytes = writer.copy();
    const view = new DataView(bytes.buffer);
    view.setUint32(0, bytes.length - frameHeaderBytes, true);
    view.setUint32(4, frameChecksum(frameNumber++, bytes), true);
    hash.update(bytes);
    return bytes;
  };
  beginFrame();
  writeState(writer, state);
  yield endFrame();
  let count = 0;
  beginFrame();
  for (const newestVersion of newestVersions) {
    let includeKey = true;
    for (const version of retainedVersionsOf(newestVersion, state.revision, state.compactRevision)) {
      writeVersion(writer, version, includeKey);
      count++;
      // If the frame is full, start a new frame. Its first version must include the key again, so that each frame can
      // be decoded independently.
      includeKey = writer.length >= targetFrameBytes;
      if (!includeKey) continue;
      yield endFrame();
      beginFrame();
    }
  }
  if (writer.length > frameHeaderBytes) yield endFrame();
  beginFrame();
  writer.varint(count);
  writer.raw(hash.copy().digest());
  yield endFrame();
}

/**
 * Decodes a snapshot incrementally, buffering about one frame. Corrupt input causes a StoreError with the code
 * "Corrupt", whose message contains `path` and the byte offset. With `versions: "verifyOnly"`, the decoder checks the
 * file without keeping the keys and values.
 */
export class SnapshotDecoder {
  readonly #path: string;
  readonly #keepVersions: boolean;
  readonly #hash: Hash = createHash("sha256");
  /** The bytes of an incomplete frame. */
  #partialFrame: Uint8Array = new Uint8Array(0);
  /** The file offset of `#partialFrame`. */
  #offset = 0;
  #formatVersion = 0;
  #memberId = 0n;
  #frameCount = 0;
  /**
   * The most recent complete frame. It is decoded only when another frame arrives or the input ends, because it may be
   * the trailer, which has a different layout.
   */
  #undecodedFrame: Uint8Array | undefined;
  #state: SnapshotState | undefined;
  #versionCount = 0;
  readonly #versions: Version[] = [];

  constructor(path: string, options: { readonly versions: "load" | "verifyOnly" } = { versions: "load" }) {
    this.#path = path;
    this.#keepVersions = options.versions === "load";
  }

  /** The contents of the first frame, or undefined until it has been decoded. */
  get state(): SnapshotState | undefined {
    return this.#state;
  }

  #corruptionError(offset: number, problem: string): StoreError {
    return new StoreError("Corrupt", `${this.#path} is damaged at byte ${offset}: ${problem}. ${corruptionAdvice}`);
  }

  push(bytes: Uint8Array): void {
    let data = bytes;
    if (this.#partialFrame.length > 0) {
      data = new Uint8Array(this.#partialFrame.length + bytes.length);
      data.set(this.#partialFrame);
      data.set(bytes, this.#partialFrame.length);
    }
    let at = this.#readHeader(data);
    while (this.#formatVersion > 0 && data.length - at >= frameHeaderBytes) {
      const view = new DataView(data.buffer, data.byteOffset + at, frameHeaderBytes);
      const length = view.getUint32(0, true);
      if (length > maxFrameBytes) throw this.#corruptionError(this.#offset, "a frame has an invalid length");
      if (data.length - at < frameHeaderBytes + length) break;
      const frame = data.subarray(at, at + frameHeaderBytes + length);
      if (frameChecksum(this.#frameCount, frame) !== view.getUint32(4, true))
        throw this.#corruptionError(this.#offset, "a frame has a wrong checksum");
      if (this.#undecodedFrame !== undefined) this.#decodeFrame(this.#undecodedFrame);
      this.#undecodedFrame = frame;
      this.#frameCount++;
      at += frame.length;
      this.#offset += frame.length;
    }
    // Copy, so that the caller can reuse its buffer.
    this.#partialFrame = data.slice(at);
    this.#undecodedFrame = this.#undecodedFrame?.slice();
  }

  /** Reads the file header and returns its length. Returns 0 if the header is incomplete or was already read. */
  #readHeader(data: Uint8Array): number {
    if (this.#formatVersion > 0 || data.length < v1HeaderBytes) return 0;
    if (magic.some((byte, at) => data[at] !== byte))
      throw this.#corruptionError(0, "it does not start with a snapshot header");
    const view = new DataView(data.buffer, data.byteOffset, data.byteLength);
    const version = view.getUint32(8, true);
    if (version < oldestFormatVersion || version > formatVersion)
      throw this.#corruptionError(
        8,
        `its format is version ${version}, but this release reads only up to version ${formatVersion}: use the release that wrote it`,
      );
    const length = version === 1 ? v1HeaderBytes : snapshotHeaderBytes;
    if (data.length < length) return 0;
    if (version > 1) {
      if (view.getUint32(20, true) !== crc32(data.subarray(0, 20)))
        throw this.#corruptionError(0, "its header has a wrong checksum");
      this.#memberId = view.getBigUint64(12, true);
    }
    this.#formatVersion = version;
    this.#offset = length;
    return length;
  }

  /** Decodes a frame other than the trailer. */
  #decodeFrame(frame: Uint8Array): void {
    this.#hash.update(frame);
    const reader = new ByteReader(frame, frameHeaderBytes);
    try {
      if (this.#state === undefined) this.#state = readState(reader, this.#formatVersion, this.#memberId);
      else if (this.#keepVersions) readVersions(reader, this.#versions);
    } catch (error) {
      throw this.#corruptionError(
        this.#offset - frame.length,
        `a frame cannot be read (${error instanceof Error ? error.message : String(error)})`,
      );
    }
  }

  /** Call this at the end of the input. Throws Corrupt unless the snapshot is complete. */
  finish(): LoadedSnapshot {
    const frame = this.#undecodedFrame;
    const state = this.#state;
    if (this.#partialFrame.length > 0 || frame === undefined || state === undefined)
      throw this.#corruptionError(this.#offset, "it is truncated, or a frame extends past the end of the file");
    const trailerOffset = this.#offset - frame.length;
    const reader = new ByteReader(frame, frameHeaderBytes);
    this.#versionCount = reader.varint();
    const fileSizeBytes = this.#offset;
    const digest = this.#hash.copy().digest();
    if (this.#formatVersion > 1) {
      const storedDigest = frame.subarray(frame.length - digestBytes);
      if (reader.remaining !== digestBytes || compareBytes(digest, storedDigest) !== 0)
        throw this.#corruptionError(
          trailerOffset,
          "its SHA-256 does not match its frames: frames are missing or were replaced",
        );
    }
    if (this.#keepVersions && this.#versionCount !== this.#versions.length)
      throw this.#corruptionError(
        trailerOffset,
        `it has ${this.#versions.length} versions, but ${this.#versionCount} were written`,
      );
    return {
      state,
      versions: this.#versions,
      bytes: fileSizeBytes,
      digest: this.#formatVersion > 1 ? digest.toString("hex") : "",
    };
  }
}

function frameChecksum(frameNumber: number, frame: Uint8Array): number {
  return crc32(frame.subarray(frameHeaderBytes), crc32(frame.subarray(0, 4), frameNumber));
}

function writeMemberIds(writer: ByteWriter, members: readonly bigint[]): void {
  writer.varint(members.length);
  for (const member of members) writer.u64(member);
}

function readMemberIds(reader: ByteReader): bigint[] {
  return reader.list(() => reader.u64());
}

function writeState(writer: ByteWriter, state: SnapshotState): void {
  writer.u64(state.clusterId);
  writer.varint(state.index);
  writer.varint(state.term);
  writeMemberIds(writer, state.conf.voters);
  writeMemberIds(writer, state.conf.votersOutgoing);
  writeMemberIds(writer, state.conf.learners);
  writeMemberIds(writer, state.conf.learnersNext);
  writeMemberIds(writer, state.conf.witnesses);
  writer.u8(state.conf.autoLeave ? 1 : 0);
  writer.varint(state.members.length);
  for (const member of state.members) writeMember(writer, member);
  writer.varint(state.revision);
  writer.varint(state.compactRevision);
  writer.varint(state.leases.length);
  for (const lease of state.leases) {
    writer.u64(lease.id);
    writer.varint(lease.ttlSeconds);
    writer.varint(lease.remainingSeconds);
  }
  writer.varint(state.alarms.length);
  for (const { alarm, member } of state.alarms) {
    writer.u8(alarmKinds.indexOf(alarm));
    writer.u64(member);
  }
}

function readConf(reader: ByteReader, fileFormatVersion: number): ConfState {
  const conf = {
    voters: readMemberIds(reader),
    votersOutgoing: readMemberIds(reader),
    learners: readMemberIds(reader),
  };
  if (fileFormatVersion < 2) return { ...noConf, ...conf };
  return {
    ...conf,
    learnersNext: readMemberIds(reader),
    witnesses: readMemberIds(reader),
    autoLeave: reader.u8() === 1,
  };
}

function readState(reader: ByteReader, fileFormatVersion: number, headerMemberId: bigint): SnapshotState {
  const clusterId = reader.u64();
  const memberId = fileFormatVersion < 2 ? reader.u64() : headerMemberId;
  const head = { clusterId, memberId, index: reader.varint(), term: reader.varint() };
  const conf = readConf(reader, fileFormatVersion);
  const members =
    fileFormatVersion < 2 ? conf.voters.map((id) => placeholderMember(id)) : reader.list(() => readMember(reader));
  return {
    ...head,
    conf,
    members,
    revision: reader.varint(),
    compactRevision: reader.varint(),
    leases: reader.list(() => ({
      id: reader.i64(),
      ttlSeconds: reader.varint(),
      remainingSeconds: reader.varint(),
    })),
    alarms: fileFormatVersion < 2 ? [] : reader.list(() => readAlarm(reader)),
  };
}

function readAlarm(reader: ByteReader): Alarm {
  const alarm = alarmKinds[reader.u8()];
  if (alarm === undefined) throw new RangeError("an alarm has a type that this release does not support");
  return { alarm, member: reader.u64() };
}

function writeVersion(writer: ByteWriter, version: Version, includeKey: boolean): void {
  writer.u8((includeKey ? 1 : 0) | (version.lease !== 0n ? 2 : 0));
  if (includeKey) writer.text(version.name);
  writer.varint(version.createRevision);
  writer.varint(version.modRevision);
  writer.varint(version.version);
  writer.varint(version.subRevision);
  if (version.lease !== 0n) writer.u64(version.lease);
  writer.bytes(version.value);
}

function readVersions(reader: ByteReader, into: Version[]): void {
  while (reader.remaining > 0) {
    const flags = reader.u8();
    const lastRead = into[into.length - 1];
    const key = flags & 1 ? reader.text() : lastRead?.name;
    if (key === undefined) throw new RangeError("a version has no key");
    const previous = lastRead?.name === key ? lastRead : undefined;
    const createRevision = reader.varint();
    const modRevision = reader.varint();
    const version = reader.varint();
    const subRevision = reader.varint();
    const lease = flags & 2 ? reader.i64() : 0n;
    const value = reader.bytes();
    into.push(
      new Version(previous?.name ?? key, value, createRevision, modRevision, version, lease, subRevision, previous),
    );
  }
}
