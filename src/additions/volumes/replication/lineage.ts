/**
 * Which copies a volume's data descends from. The lineage is stored in the pool, so it goes back in time with the data
 * if an older disk returns.
 */
import { z } from "zod";
import type { Pool } from "../pool/pool.ts";
import type { Copy } from "./snapshot_names.ts";

export const Lineage = z.object({
  /** Unbroken series of rounds, oldest first. The times are those in the names of the snapshots. */
  spans: z.array(z.object({ epoch: z.number(), fromMs: z.number(), toMs: z.number() })),
  /** When a restore put the data into an empty pool. The restored data takes precedence over every older copy. */
  restoredAtMs: z.number().optional(),
});
export type Lineage = z.infer<typeof Lineage>;

type Point = Pick<Copy, "epoch" | "takenAtMs">;
/** Older spans are dropped. A copy from a dropped span then has unknown ancestry, so it is kept rather than deleted. */
const maxSpans = 64;

export function descendsFrom({ spans }: Lineage, { epoch, takenAtMs }: Point): boolean {
  return spans.some((span) => span.epoch === epoch && span.fromMs <= takenAtMs && takenAtMs <= span.toMs);
}

/**
 * Returns the lineage with a new snapshot. It extends the last span if that ends at `previousMs`, the time of the
 * caller's previous snapshot, and otherwise starts a new span.
 */
export function extended(lineage: Lineage, { epoch, takenAtMs }: Point, previousMs?: number): Lineage {
  const last = lineage.spans.at(-1);
  const spans =
    last?.epoch === epoch && last.toMs === previousMs
      ? [...lineage.spans.slice(0, -1), { ...last, toMs: takenAtMs }]
      : [...lineage.spans, { epoch, fromMs: takenAtMs, toMs: takenAtMs }];
  return { ...lineage, spans: spans.slice(-maxSpans) };
}

/** The lineage of a clone of `source`. */
export function lineageAt(lineage: Lineage, source: Point): Lineage {
  const { epoch, takenAtMs } = source;
  if (!descendsFrom(lineage, source)) return extended({ spans: [] }, source);
  const earlier = lineage.spans.filter(
    (span) => span.epoch < epoch || (span.epoch === epoch && span.fromMs <= takenAtMs),
  );
  return {
    spans: earlier.map((span) => (span.epoch < epoch ? span : { ...span, toMs: Math.min(span.toMs, takenAtMs) })),
  };
}

/**
 * Reads the volume's lineage. If the file is unreadable or missing, as in an earlier release's pool, only the node's
 * own `copies` count as ancestors.
 */
export async function readLineage(pool: Pool, volume: string, copies: readonly Point[]): Promise<Lineage> {
  const text = await pool.readLineage(volume);
  try {
    return Lineage.parse(JSON.parse(text ?? ""));
  } catch {
    return { spans: copies.map(({ epoch, takenAtMs }) => ({ epoch, fromMs: takenAtMs, toMs: takenAtMs })) };
  }
}

export function writeLineage(pool: Pool, volume: string, lineage: Lineage): Promise<void> {
  return pool.writeLineage(volume, JSON.stringify(lineage));
}
