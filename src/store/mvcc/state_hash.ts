import { ByteWriter } from "../bytes.ts";
import { crc32 } from "../checksum.ts";
import type { StateHash } from "../cluster.ts";
import type { StatePoint } from "../replication/corruption_check.ts";
import { chainOf, type Frozen } from "./mvcc.ts";

/** About what a version costs besides its bytes, in bytes. */
const versionCost = 500;

/**
 * The hash of every version up to `revision` that a compaction to `compactRevision` leaves, in the order of keys, each key's oldest
 * first. What a member has not yet freed, or never had because it began from a snapshot, plays no part. Gives way each time that it has
 * done work for about `bytesAtOnce`.
 */
export function* hashFrozen(
  frozen: Frozen,
  { revision, compactRevision }: StatePoint,
  bytesAtOnce: number,
): Generator<undefined, StateHash> {
  const writer = new ByteWriter(64 * 1024);
  let hash = 0;
  let done = 0;
  for (const head of frozen.heads()) {
    done += versionCost;
    for (const version of chainOf(head, revision, compactRevision)) {
      writer.reset();
      writer.text(version.name);
      writer.varint(version.createRevision);
      writer.varint(version.modRevision);
      writer.varint(version.version);
      writer.u64(version.lease);
      writer.varint(version.value.length);
      hash = crc32(writer.view(), hash);
      // As it is: a large one need not be copied.
      hash = crc32(version.value, hash);
      done += version.value.length + versionCost;
      if (done >= bytesAtOnce) {
        done = 0;
        yield;
      }
    }
    if (done >= bytesAtOnce) {
      done = 0;
      yield;
    }
  }
  return { hash, revision, compactRevision };
}
