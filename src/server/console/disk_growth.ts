/** Estimates how fast a disk fills. It does no I/O. */
import { minutesPerDay } from "./day_counts.ts";

/** An estimate needs more than this many samples. There is one sample per minute. */
const minSamples = 10;
/**
 * The minimum number of samples for fitting one line through all samples. With fewer samples, one image pull would
 * dominate the slope.
 */
const minSamplesForSingleFit = 120;

export class DiskGrowth {
  /** The available bytes, by minute. */
  readonly #available = new Map<number, number>();

  record(minute: number, availableBytes: number): void {
    this.#available.set(minute, availableBytes);
    for (const recordedMinute of this.#available.keys()) {
      if (recordedMinute > minute - minutesPerDay) break;
      this.#available.delete(recordedMinute);
    }
  }

  /**
   * Estimates the daily growth in disk usage. It uses the least-squares slope of the last day's samples, so that a
   * temporary file has little effect. With less than two hours of samples, it computes a slope for each third of the
   * samples and returns the lowest. This way, a single spike is not reported as growth.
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
  const meanMinute = mean(([minute]) => minute);
  const meanBytes = mean(([, available]) => available);
  const slope =
    mean(([minute, available]) => (minute - meanMinute) * (meanBytes - available)) /
    mean(([minute]) => (minute - meanMinute) ** 2);
  return Math.round(slope * minutesPerDay);
}
