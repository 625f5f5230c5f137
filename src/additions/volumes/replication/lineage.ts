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
  /** When a restore put the data into an empty pool. A person has chosen it over every copy that is older. */
  restoredAtMs: z.number().optional(),
});
export type Lineage = z.infer<typeof Lineage>;

type Point = Pick<Copy, "epoch" | "takenAtMs">;
/** A copy from a span that has been forgotten is kept, as any other whose ancestry is unknown. */
const maxSpans = 64;

export function descendsFrom({ spans }: Lineage, { epoch, takenAtMs }: Point): boolean {
  return spans.some((span) => span.epoch === epoch && span.fromMs <= takenAtMs && takenAtMs <= span.toMs);
}

/** Adds a snapshot. The last span grows only if it ends with `previous`, the caller's own previous snapshot. */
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

/** Without a readable file, as in the pool of an earlier release, only the node's own `copies` are known ancestors. */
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
