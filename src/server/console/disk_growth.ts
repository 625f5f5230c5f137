/** Estimates how fast a disk fills. It does no I/O. */
import { dayMinutes } from "./day_counts.ts";

/** An estimate needs more than this many samples. There is one sample per minute. */
const minSamples = 10;
/**
 * The number of samples needed for a single linear regression over all of them. With fewer samples, one image pull
 * would dominate the slope.
 */
const minSamplesForSingleFit = 120;

export class DiskGrowth {
  /** The available bytes, by minute. */
  readonly #available = new Map<number, number>();

  record(minute: number, availableBytes: number): void {
    this.#available.set(minute, availableBytes);
    for (const recordedMinute of this.#available.keys()) {
      if (recordedMinute > minute - dayMinutes) break;
      this.#available.delete(recordedMinute);
    }
  }

  /**
   * Returns the disk's growth as the least-squares slope over the last day, so that a temporary file has little effect.
   * In the first two hours, splits the samples into thirds and returns the lowest slope, so that only sustained growth
   * is reported.
   */
  bytesPerDay(): number | undefined {
    const points = [...this.#available];
    if (points.length <= minSamples) return undefined;
    if (points.length >= minSamplesForSingleFit) return growthPerDay(points);
    const startOfThird = (third: number) => Math.round((third * points.length) / 3);
    return Math.min(
      ...[0, 1, 2].map((third) => growthPerDay(points.slice(startOfThird(third), startOfThird(third + 1)))),
    );
  }
}

type Point = readonly [minute: number, availableBytes: number];

function growthPerDay(points: readonly Point[]): number {
  const mean = (getValue: (point: Point) => number) =>
    points.reduce((sum, point) => sum + getValue(point), 0) / points.length;
  const [meanMinute, meanBytes] = [mean(([minute]) => minute), mean(([, available]) => available)];
  const slope =
    mean(([minute, available]) => (minute - meanMinute) * (meanBytes - available)) /
    mean(([minute]) => (minute - meanMinute) ** 2);
  return Math.round(slope * dayMinutes);
}
