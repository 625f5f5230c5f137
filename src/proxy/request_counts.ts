/** The requests that the proxy counts for the apps' series (health/series/DESIGN.md). */

/** The requests to one Service, within one minute of the wall clock. */
export interface RequestCounts {
  readonly namespace: string;
  /** The label of the Compose project, or "". */
  readonly app: string;
  /** The Service, or "" for a route without a backend, such as a redirect. */
  readonly name: string;
  /** When the first of the requests ended. */
  readonly atMs: number;
  requests: number;
  clientErrors: number;
  serverErrors: number;
  /** The `serverErrors` that a scanner has caused. */
  scanErrors?: number;
  /** The number of requests by `durationBucketOf`. */
  readonly durations: Record<number, number>;
}

/** Each bucket is 19% wider than the one before. Stored series depend on these two values. */
const bucketsPerDoubling = 4;
const shortestMs = 0.1;

export const durationBucketOf = (durationMs: number): number =>
  durationMs <= shortestMs ? 0 : Math.round(bucketsPerDoubling * Math.log2(durationMs / shortestMs));

/** Returns the duration within which `fraction` of the requests ended, or null if there were none. */
export function percentileMs(durations: Readonly<Record<number, number>>, fraction: number): number | null {
  // Integer keys are listed in ascending order.
  const buckets = Object.entries(durations);
  let remaining = fraction * buckets.reduce((sum, [, count]) => sum + count, 0);
  for (const [bucket, count] of buckets) {
    remaining -= count;
    if (remaining <= 0) return Number((shortestMs * 2 ** (Number(bucket) / bucketsPerDoubling)).toPrecision(2));
  }
  return null;
}
