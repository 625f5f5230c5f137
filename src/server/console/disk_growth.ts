/** How fast a disk fills. Pure. */
import { dayMinutes } from "./day_counts.ts";

/** A shorter measurement gives no meaningful estimate. */
const minMinutes = 10;
/** In a shorter measurement, one image pull would dominate the slope. */
const settledMinutes = 120;

export class DiskGrowth {
  /** The available bytes, by minute. */
  readonly #available = new Map<number, number>();

  record(minute: number, availableBytes: number): void {
    this.#available.set(minute, availableBytes);
    for (const old of this.#available.keys()) {
      if (old > minute - dayMinutes) break;
      this.#available.delete(old);
    }
  }

  /**
   * The least-squares slope over the last day, so that a temporary file hardly counts. A short measurement yields the
   * lowest slope of its thirds, so that only sustained growth counts.
   */
  bytesPerDay(): number | undefined {
    const points = [...this.#available];
    if (points.length <= minMinutes) return undefined;
    if (points.length >= settledMinutes) return growthPerDay(points);
    const bound = (third: number) => Math.round((third * points.length) / 3);
    return Math.min(...[0, 1, 2].map((third) => growthPerDay(points.slice(bound(third), bound(third + 1)))));
  }
}

type Point = readonly [minute: number, availableBytes: number];

function growthPerDay(points: readonly Point[]): number {
  const mean = (of: (point: Point) => number) => points.reduce((sum, point) => sum + of(point), 0) / points.length;
  const [minute, bytes] = [mean(([at]) => at), mean(([, left]) => left)];
  const slope = mean(([at, left]) => (at - minute) * (bytes - left)) / mean(([at]) => (at - minute) ** 2);
  return Math.round(slope * dayMinutes);
}
