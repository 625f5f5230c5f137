/**
 * A volume's lineage lists the replication snapshots (type `Copy`) from which its current data descends. A snapshot in
 * the lineage is just an older state of the data. A snapshot outside the lineage may contain writes that exist nowhere
 * else.
 *
 * The lineage is stored on the same file system as the data, so restoring the disk from an older image rolls both back
 * together.
 */
import { z } from "zod";
import type { Pool } from "../pool/pool.ts";
import type { Copy } from "./snapshot_names.ts";

export const Lineage = z.object({
  /**
   * Each span is an unbroken series of snapshots in one epoch. A new epoch starts whenever the volume moves to another
   * node. The spans are sorted oldest first. `fromMs` and `toMs` are the timestamps in the names of the span's first
   * and last snapshots.
   */
  spans: z.array(z.object({ epoch: z.number(), fromMs: z.number(), toMs: z.number() })),
  /**
   * The time at which the data was restored from a backup onto a node that had no data. The restored data takes
   * precedence over every older snapshot.
   */
  restoredAtMs: z.number().optional(),
});
export type Lineage = z.infer<typeof Lineage>;

type SnapshotPosition = Pick<Copy, "epoch" | "takenAtMs">;
/**
 * The maximum number of spans to store. It is safe to drop older spans: their snapshots then count as outside the
 * lineage, and such snapshots are never deleted automatically.
 */
const maxSpans = 64;

export function descendsFrom({ spans }: Lineage, { epoch, takenAtMs }: SnapshotPosition): boolean {
  return spans.some((span) => span.epoch === epoch && span.fromMs <= takenAtMs && takenAtMs <= span.toMs);
}

/**
 * Returns the lineage with a new snapshot added. `previousMs` is the time of the caller's previous snapshot. If the
 * last span ends at that time, the span is extended. Otherwise, a new span starts.
 */
export function withSnapshot(lineage: Lineage, { epoch, takenAtMs }: SnapshotPosition, previousMs?: number): Lineage {
  const last = lineage.spans.at(-1);
  const spans =
    last?.epoch === epoch && last.toMs === previousMs
      ? [...lineage.spans.slice(0, -1), { ...last, toMs: takenAtMs }]
      : [...lineage.spans, { epoch, fromMs: takenAtMs, toMs: takenAtMs }];
  return { ...lineage, spans: spans.slice(-maxSpans) };
}

/** Returns the lineage of data that is cloned from the snapshot `source`. */
export function lineageAt(lineage: Lineage, source: SnapshotPosition): Lineage {
  const { epoch, takenAtMs } = source;
  if (!descendsFrom(lineage, source)) return withSnapshot({ spans: [] }, source);
  const earlier = lineage.spans.filter(
    (span) => span.epoch < epoch || (span.epoch === epoch && span.fromMs <= takenAtMs),
  );
  return {
    spans: earlier.map((span) => (span.epoch < epoch ? span : { ...span, toMs: Math.min(span.toMs, takenAtMs) })),
  };
}

/**
 * Reads the volume's lineage. The file may be unreadable, or missing because a version before 0.2.1 did not write it.
 * In that case, the result contains only `localSnapshots`, the snapshots that this node has.
 */
export async function readLineage(
  pool: Pool,
  volume: string,
  localSnapshots: readonly SnapshotPosition[],
): Promise<Lineage> {
  const text = await pool.readLineage(volume);
  try {
    return Lineage.parse(JSON.parse(text ?? ""));
  } catch {
    return { spans: localSnapshots.map(({ epoch, takenAtMs }) => ({ epoch, fromMs: takenAtMs, toMs: takenAtMs })) };
  }
}

export function writeLineage(pool: Pool, volume: string, lineage: Lineage): Promise<void> {
  return pool.writeLineage(volume, JSON.stringify(lineage));
}
