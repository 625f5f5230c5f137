import { type Disk, DiskError, type DiskFile } from "../../env/disk.ts";
import { emptyWitnessRecord, type WitnessRecord } from "../../raft/raft.ts";
import { ByteReader, ByteWriter } from "../bytes.ts";
import { crc32 } from "../checksum.ts";
import { StoreError } from "../store.ts";

/*
 * Stores a witness's record (its Raft state) in a file. A witness is a voter without data. The file holds two copies of
 * the record in separate blocks, which are overwritten in place. Nothing is allocated or renamed, so an update takes
 * two small writes and one fdatasync.
 *
 * The layout, by byte offset:
 * - 0 (u32): magic
 * - 4 (u8): format version
 * - 5 (u64): cluster ID
 * - 13 (u64): member ID
 * - 21 (u64): sequence number, incremented by each update
 * - 29 (u64): term
 * - 37 (u64): vote
 * - 45 (u64): term of the last log entry that the witness acknowledged
 * - 53 (u64): index of that entry
 * - 61 (u32): CRC-32 of the preceding bytes
 * - 4096: the second copy
 *
 * A device writes 512-byte sectors atomically (wal/format.ts), so a power failure during an update leaves each copy
 * either old or new. Either is safe to use, because that update was not acknowledged yet. If one copy is corrupt, the
 * other is used. If both are corrupt, the record is lost.
 */
const magic = 0x5457_4857;
const formatVersion = 1;
const copyBytes = 65;
export const secondCopyOffset = 4096;
const witnessFileBytes = 2 * secondCopyOffset;

/** Identifies the witness to which a record belongs. */
export interface WitnessIdentity {
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

interface RecordCopy extends WitnessIdentity {
  readonly sequence: number;
  readonly record: WitnessRecord;
}

export const witnessFilePath = (directory: string) => `${directory}/record`;

function encodeCopy({ clusterId, memberId, sequence, record }: RecordCopy): Uint8Array {
  const writer = new ByteWriter(copyBytes);
  writer.u32(magic);
  writer.u8(formatVersion);
  writer.u64(clusterId);
  writer.u64(memberId);
  writer.u64(BigInt(sequence));
  writer.u64(BigInt(record.term));
  writer.u64(record.vote);
  writer.u64(BigInt(record.lastTerm));
  writer.u64(BigInt(record.lastIndex));
  writer.u32(crc32(writer.view()));
  return writer.copy();
}

/** Returns undefined if the copy is corrupt. */
function decodeCopy(bytes: Uint8Array): RecordCopy | undefined {
  if (bytes.length < copyBytes) return undefined;
  const reader = new ByteReader(bytes);
  const storedMagic = reader.u32();
  const version = reader.u8();
  const clusterId = reader.u64();
  const memberId = reader.u64();
  const sequence = Number(reader.u64());
  const term = Number(reader.u64());
  const vote = reader.u64();
  const lastTerm = Number(reader.u64());
  const lastIndex = Number(reader.u64());
  if (reader.u32() !== crc32(bytes.subarray(0, copyBytes - 4)) || storedMagic !== magic) return undefined;
  if (version !== formatVersion)
    throw new StoreError(
      "InvalidArgument",
      `The witness's record has format version ${version}, but this release writes version ${formatVersion}: run the release that wrote it`,
    );
  return { clusterId, memberId, sequence, record: { term, vote, lastTerm, lastIndex } };
}

function encodeBoth(copy: RecordCopy): Uint8Array {
  const bytes = new Uint8Array(witnessFileBytes);
  const encoded = encodeCopy(copy);
  bytes.set(encoded, 0);
  bytes.set(encoded, secondCopyOffset);
  return bytes;
}

/**
 * A witness's record, in a file that only this process writes. After a failed write or sync, the contents on disk are
 * unknown, so every call throws until the file is reopened.
 */
export class WitnessFile {
  readonly identity: WitnessIdentity;
  /** Whether one copy was corrupt when the file was opened, and has been rewritten. */
  readonly repaired: boolean;
  readonly #file: DiskFile;
  #copy: RecordCopy;
  #lastOperation: Promise<unknown> = Promise.resolve();
  #failure: unknown;

  private constructor(file: DiskFile, copy: RecordCopy, repaired: boolean) {
    this.#file = file;
    this.#copy = copy;
    this.repaired = repaired;
    this.identity = { clusterId: copy.clusterId, memberId: copy.memberId };
  }

  /** Creates an empty record for a new member ID, replacing any existing record. */
  static async create(disk: Disk, directory: string, identity: WitnessIdentity): Promise<WitnessFile> {
    const copy: RecordCopy = { ...identity, sequence: 0, record: emptyWitnessRecord };
    await disk.writeFileAtomic(witnessFilePath(directory), encodeBoth(copy));
    return WitnessFile.open(disk, directory);
  }

  /** Opens an existing record. Throws Corrupt if no copy is intact. The witness must then rejoin with a new ID. */
  static async open(disk: Disk, directory: string): Promise<WitnessFile> {
    const path = witnessFilePath(directory);
    const lostRecordError = (reason: string, cause?: unknown) =>
      new StoreError("Corrupt", `The witness's record ${path} is lost: ${reason}`, { cause });
    let file: DiskFile;
    try {
      file = await disk.open(path);
    } catch (error) {
      if (error instanceof DiskError && error.code === "ENOENT") throw lostRecordError("there is no such file", error);
      throw error;
    }
    try {
      const copies: (RecordCopy | undefined)[] = [];
      for (const offset of [0, secondCopyOffset]) copies.push(decodeCopy(await file.read(offset, copyBytes)));
      const [newest] = copies.flatMap((copy) => copy ?? []).sort((a, b) => b.sequence - a.sequence);
      if (newest === undefined) throw lostRecordError("both copies are corrupt");
      const witnessFile = new WitnessFile(file, newest, copies.includes(undefined));
      // Rewrite the record, because the previous process may not have synced it, and one copy may be corrupt.
      await witnessFile.#write(newest);
      return witnessFile;
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** The newest durable record. */
  get record(): WitnessRecord {
    return this.#copy.record;
  }

  read(): Promise<{ readonly record: WitnessRecord; readonly version: number }> {
    return this.#enqueue(async () => ({ record: this.#copy.record, version: this.#copy.sequence }));
  }

  swap(expectedVersion: number, record: WitnessRecord): Promise<boolean> {
    return this.#enqueue(async () => {
      if (this.#copy.sequence !== expectedVersion) return false;
      await this.#write({ ...this.identity, sequence: expectedVersion + 1, record });
      return true;
    });
  }

  #enqueue<T>(step: () => Promise<T>): Promise<T> {
    const result = this.#lastOperation.then(() => {
      if (this.#failure !== undefined) throw this.#failure;
      return step();
    });
    this.#lastOperation = result.catch(() => undefined);
    return result;
  }

  async #write(copy: RecordCopy): Promise<void> {
    try {
      const bytes = encodeCopy(copy);
      await this.#file.write(0, bytes);
      await this.#file.write(secondCopyOffset, bytes);
      await this.#file.sync();
    } catch (cause) {
      this.#failure = new StoreError("Unavailable", "The witness's record cannot be written", { cause });
      throw this.#failure;
    }
    this.#copy = copy;
  }

  async close(): Promise<void> {
    await this.#lastOperation;
    await this.#file.close();
  }
}
