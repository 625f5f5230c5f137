/** The rows of the series, and how they add up. */
import { z } from "zod";

/** Every value is a sum, so rows of several minutes, services and nodes can be added. An absent value is zero. */
export const Totals = z
  .object({
    requests: z.number(),
    clientErrors: z.number(),
    serverErrors: z.number(),
    /** The `serverErrors` that a scanner has caused. */
    scanErrors: z.number(),
    /** Only in the answer about recent requests: those that took half a second or more. */
    slowRequests: z.number(),
    /** The number of requests by `durationBucketOf`. */
    durations: z.record(z.string(), z.number()),
    restarts: z.number(),
    /** The number of minutes whose usage is in the next two values. */
    minutes: z.number(),
    cpuMillis: z.number(),
    memoryKib: z.number(),
  })
  .partial();
export type Totals = z.infer<typeof Totals>;

export const Row = z.object({
  namespace: z.string(),
  /** The label of the Compose project, or "". */
  app: z.string(),
  /** A Service for requests, and a workload for usage and restarts. */
  name: z.string(),
  /** The time of the earliest observation in the row. It separates an app from an earlier one with its name. */
  atMs: z.number(),
  totals: Totals,
});
export type Row = z.infer<typeof Row>;

export const minuteMs = 60_000;
export const hourMs = 3_600_000;
export const dayMs = 86_400_000;

const counts = [
  "requests",
  "clientErrors",
  "serverErrors",
  "scanErrors",
  "restarts",
  "minutes",
  "cpuMillis",
  "memoryKib",
] as const;

export function addTotals(sum: Totals, totals: Totals): Totals {
  for (const key of counts) if (totals[key]) sum[key] = (sum[key] ?? 0) + totals[key];
  for (const [bucket, count] of Object.entries(totals.durations ?? {})) {
    sum.durations ??= {};
    sum.durations[bucket] = (sum.durations[bucket] ?? 0) + count;
  }
  return sum;
}

/** Adds up rows, leaving one for each name and step. */
export class RowSums {
  readonly #stepMs: number;
  readonly #rows = new Map<string, Row>();

  constructor(stepMs: number) {
    this.#stepMs = stepMs;
  }

  get rows(): Row[] {
    return [...this.#rows.values()];
  }

  add(rows: Iterable<Row>): this {
    for (const row of rows) {
      const key = `${row.namespace} ${row.app} ${row.name} ${Math.floor(row.atMs / this.#stepMs)}`;
      const sum = this.#rows.get(key) ?? { ...row, totals: {} };
      sum.atMs = Math.min(sum.atMs, row.atMs);
      addTotals(sum.totals, row.totals);
      this.#rows.set(key, sum);
    }
    return this;
  }
}
