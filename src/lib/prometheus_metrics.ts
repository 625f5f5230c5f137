/** Counters and histograms for Prometheus. */
import type { Labels, MetricFamily, Sample } from "./prometheus_text.ts";

interface Descriptor {
  readonly name: string;
  readonly help: string;
}

export class Counter {
  readonly #descriptor: Descriptor;
  readonly #counts = new Map<string, { readonly labels: Labels; value: number }>();

  constructor(name: string, help: string) {
    this.#descriptor = { name, help };
  }

  add(labels: Labels = {}, by = 1): void {
    const key = Object.values(labels).join("\n");
    const count = this.#counts.get(key);
    if (count === undefined) this.#counts.set(key, { labels, value: by });
    else count.value += by;
  }

  /** Deletes the series of objects that no longer exist, so that memory does not grow without bound. */
  deleteSeries(isGone: (labels: Labels) => boolean): void {
    for (const [key, { labels }] of this.#counts) if (isGone(labels)) this.#counts.delete(key);
  }

  family(): MetricFamily {
    return { ...this.#descriptor, type: "counter", samples: [...this.#counts.values()] };
  }
}

/** The default buckets of Kubernetes' histograms. */
const defaultBuckets: readonly number[] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

export class Histogram {
  readonly #descriptor: Descriptor;
  readonly #buckets: readonly number[];
  readonly #series = new Map<string, { readonly labels: Labels; readonly counts: number[]; sum: number }>();

  /** `buckets` are the upper bounds in seconds, in ascending order. */
  constructor(name: string, help: string, buckets: readonly number[] = defaultBuckets) {
    this.#descriptor = { name, help };
    this.#buckets = buckets;
  }

  observe(seconds: number, labels: Labels = {}): void {
    const key = Object.values(labels).join("\n");
    const series = this.#series.get(key) ?? { labels, counts: new Array(this.#buckets.length + 1).fill(0), sum: 0 };
    this.#series.set(key, series);
    const at = this.#buckets.findIndex((bound) => seconds <= bound);
    const bucket = at < 0 ? this.#buckets.length : at;
    series.counts[bucket] = (series.counts[bucket] ?? 0) + 1;
    series.sum += seconds;
  }

  family(): MetricFamily {
    const samples: Sample[] = [];
    for (const { labels, counts, sum } of this.#series.values()) {
      let total = 0;
      for (const [at, count] of counts.entries()) {
        total += count;
        const le = String(this.#buckets[at] ?? "+Inf");
        samples.push({ suffix: "_bucket", labels: { ...labels, le }, value: total });
      }
      samples.push({ suffix: "_sum", labels, value: sum }, { suffix: "_count", labels, value: total });
    }
    return { ...this.#descriptor, type: "histogram", samples };
  }
}
