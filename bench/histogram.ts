/** A latency histogram with buckets about 3% wide, so that a million samples fit in one line of JSON. */
export class Histogram {
  /** The number of samples in each bucket. Samples are added in milliseconds and bucketed in microseconds. */
  readonly counts: Float64Array;

  constructor(counts?: readonly number[]) {
    this.counts = new Float64Array(bucketCount);
    counts?.forEach((count, at) => {
      this.counts[at] = count;
    });
  }

  add(ms: number): void {
    const bucket = bucketOf(ms * 1000);
    this.counts[bucket] = (this.counts[bucket] ?? 0) + 1;
  }

  merge(other: Histogram): void {
    other.counts.forEach((count, at) => {
      this.counts[at] = (this.counts[at] ?? 0) + count;
    });
  }

  get total(): number {
    return this.counts.reduce((sum, count) => sum + count, 0);
  }

  /** Returns milliseconds, or NaN if there are no samples. */
  quantile(q: number): number {
    let left = Math.ceil(this.total * q);
    if (left === 0) return Number.NaN;
    for (let at = 0; at < bucketCount; at++) {
      left -= this.counts[at] ?? 0;
      if (left <= 0) return middleOf(at) / 1000;
    }
    return Number.NaN;
  }

  toJSON(): number[] {
    return [...this.counts];
  }
}

/** The number of buckets per power of two. */
const steps = 32;
const bucketCount = 32 * steps;

function bucketOf(micros: number): number {
  return Math.max(0, Math.min(bucketCount - 1, Math.floor(Math.log2(Math.max(1, micros)) * steps)));
}

function middleOf(bucket: number): number {
  return 2 ** ((bucket + 0.5) / steps);
}
