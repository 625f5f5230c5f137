import type { Clock } from "../../env/clock.ts";

/** The buckets of etcd_disk_wal_fsync_duration_seconds: powers of two from 1 ms to 8.192 s. */
const boundsMs = Array.from({ length: 14 }, (_, at) => 2 ** at);

/**
 * Measures the latency of WAL syncs, for metrics and for detecting a slow disk. This class only records the values, and
 * does not act on them.
 */
export class SyncMetrics {
  readonly #clock: Clock;
  readonly #bucketCounts: number[] = [...boundsMs, 0].map(() => 0);
  #startedMs: number | undefined;
  count = 0;
  /** The total size of the synced records. It excludes the zeros that are written to preallocate new WAL segments. */
  bytes = 0;
  totalMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  recordStart(): void {
    this.#startedMs = this.#clock.monotonicMs();
  }

  recordEnd(bytes: number): void {
    const durationMs = this.inFlightMs;
    this.#startedMs = undefined;
    this.count++;
    this.bytes += bytes;
    this.totalMs += durationMs;
    const bucket = boundsMs.findIndex((bound) => durationMs <= bound);
    const at = bucket < 0 ? boundsMs.length : bucket;
    this.#bucketCounts[at] = (this.#bucketCounts[at] ?? 0) + 1;
  }

  /** How long the current sync has been running, or 0 if there is none. */
  get inFlightMs(): number {
    return this.#startedMs === undefined ? 0 : this.#clock.monotonicMs() - this.#startedMs;
  }

  /** Cumulative counts, as in a Prometheus histogram. The last bucket is +Inf. */
  buckets(): { readonly upperBoundMs: number; readonly count: number }[] {
    let count = 0;
    return [...boundsMs, Number.POSITIVE_INFINITY].map((upperBoundMs, at) => {
      count += this.#bucketCounts[at] ?? 0;
      return { upperBoundMs, count };
    });
  }
}
