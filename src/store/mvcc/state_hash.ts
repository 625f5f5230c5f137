import { ByteWriter } from "../bytes.ts";
import { crc32 } from "../checksum.ts";
import type { StateHash } from "../cluster.ts";
import type { StatePoint } from "../replication/corruption_check.ts";
import { type FrozenView, retainedVersionsOf } from "./mvcc.ts";

/** The overhead of hashing one version, as an equivalent number of bytes. It counts towards `bytesPerSlice`. */
const overheadBytesPerVersion = 500;

/**
 * Hashes the versions of all keys up to `revision`, except those that a compaction to `compactRevision` discards.
 * Versions are hashed in key order, then oldest first. The result does not depend on how many compacted versions a
 * member has freed so far, or on whether the member started from a snapshot. Yields after hashing about `bytesPerSlice`
 * bytes.
 */
export function* hashFrozenView(
  frozen: FrozenView,
  { revision, compactRevision }: StatePoint,
  bytesPerSlice: number,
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
      if (bytesSinceYield >= bytesPerSlice) {
        bytesSinceYield = 0;
        yield;
      }
    }
    if (bytesSinceYield >= bytesPerSlice) {
      bytesSinceYield = 0;
      yield;
    }
  }
  return { hash, revision, compactRevision };
}
