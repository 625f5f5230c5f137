import type { Clock } from "../../env/clock.ts";

export interface CompactionPolicy {
  /** History older than this is compacted. 0 means no age limit. */
  readonly maxAgeMs: number;
  /** The approximate maximum number of revisions to retain. 0 means no limit. */
  readonly maxRevisions: number;
}

/** The default policy. It retains five minutes of history, as the Kubernetes API server does with etcd. */
export const defaultCompaction: CompactionPolicy = { maxAgeMs: 300_000, maxRevisions: 10_000 };

/**
 * A compaction is small if it would remove less than 1% of `maxRevisions`. A small compaction runs only if the previous
 * compaction was at least `maxAgeMs * smallCompactionDelayFactor` ago, which is one hour by default.
 */
const smallCompactionDelayFactor = 12;

/**
 * Decides when to compact. The store calls it after writes instead of on a timer, so that an idle store writes nothing.
 */
export class AutoCompaction {
  readonly #clock: Clock;
  readonly #policy: CompactionPolicy;
  /** Samples of the current revision over time, about ten per `maxAgeMs`. */
  readonly #samples: { readonly atMs: number; readonly revision: number }[] = [];

  /** When `dueRevision` last returned a revision. */
  #lastCompactionMs = Number.NEGATIVE_INFINITY;

  /**
   * The time and revision of the previous `dueRevision` call. No samples are taken while the store is idle. So the
   * first call after an idle period adds this value to `#samples`, to record when the last write before that period
   * happened.
   */
  #previousCall: { readonly atMs: number; readonly revision: number } | undefined;

  constructor(clock: Clock, policy: CompactionPolicy) {
    this.#clock = clock;
    this.#policy = policy;
  }

  /** Returns the revision to compact to, or undefined if no compaction is due. */
  dueRevision(revision: number, compactRevision: number): number | undefined {
    const { maxAgeMs, maxRevisions } = this.#policy;
    let target = 0;
    // Allow 10% of slack, so that a busy store does not compact after every write.
    if (maxRevisions > 0 && revision - compactRevision > maxRevisions * 1.1) target = revision - maxRevisions;
    if (maxAgeMs > 0) {
      const now = this.#clock.monotonicMs();
      const sampleIntervalMs = maxAgeMs / 10;
      if (this.#previousCall !== undefined && now - this.#previousCall.atMs >= sampleIntervalMs)
        this.#samples.push(this.#previousCall);
      const newest = this.#samples[this.#samples.length - 1];
      if (newest === undefined || now - newest.atMs >= sampleIntervalMs) this.#samples.push({ atMs: now, revision });
      this.#previousCall = { atMs: now, revision };
      while (this.#samples.length > 1 && now - (this.#samples[1]?.atMs ?? now) >= maxAgeMs) this.#samples.shift();
      const oldest = this.#samples[0];
      if (oldest !== undefined && now - oldest.atMs >= maxAgeMs) target = Math.max(target, oldest.revision);
    }
    if (target <= compactRevision || target > revision) return undefined;
    const now = this.#clock.monotonicMs();
    // Postpone small compactions. Otherwise they would account for most of an idle cluster's writes.
    if (
      target - compactRevision < maxRevisions / 100 &&
      now - this.#lastCompactionMs < maxAgeMs * smallCompactionDelayFactor
    )
      return undefined;
    this.#lastCompactionMs = now;
    return target;
  }
}
