import { ByteWriter } from "../bytes.ts";
import { crc32 } from "../checksum.ts";
import type { StateHash } from "../cluster.ts";
import type { StatePoint } from "../replication/corruption_check.ts";
import { type FrozenView, retainedVersionsOf } from "./mvcc.ts";

/**
 * The fixed cost of hashing one version, expressed as an equivalent number of bytes. It counts towards `bytesPerYield`,
 * so that hashing many tiny values still yields regularly.
 */
const overheadBytesPerVersion = 500;

/**
 * Hashes the versions of all keys up to `revision`, in key order and then oldest first. Skips the versions that a
 * compaction to `compactRevision` discards, even if this member has not freed them yet. Members with the same data
 * therefore get the same hash, including a member that started from a snapshot. Yields after hashing about
 * `bytesPerYield` bytes.
 */
export function* hashFrozenView(
  frozen: FrozenView,
  { revision, compactRevision }: StatePoint,
  bytesPerYield: number,
): Generator<undefined, StateHash> {
  const writer = new ByteWriter(64 * 1024);
  let hash = 0;
  let bytesSinceYield = 0;
  for (const head of frozen.heads()) {
    bytesSinceYield += overheadBytesPerVersion;
    for (const version of retainedVersionsOf(head, revision, compactRevision)) {
      writer.reset();
      writer.text(version.name);
      writer.varint(version.createRevision);
      writer.varint(version.modRevision);
      writer.varint(version.version);
      writer.u64(version.lease);
      writer.varint(version.value.length);
      hash = crc32(writer.view(), hash);
      // Hash the value in place, to avoid copying large values.
      hash = crc32(version.value, hash);
      bytesSinceYield += version.value.length + overheadBytesPerVersion;
      if (bytesSinceYield >= bytesPerYield) {
        bytesSinceYield = 0;
        yield;
      }
    }
    if (bytesSinceYield >= bytesPerYield) {
      bytesSinceYield = 0;
      yield;
    }
  }
  return { hash, revision, compactRevision };
}
