import { parseGoDurationMs } from "../../kinds/meta/timestamp.ts";
import type { ImageGcSettings } from "./image_gc.ts";
import { parseThresholds, type Threshold, type ThresholdFlags } from "./thresholds.ts";

export interface EvictionSettings {
  readonly thresholds: readonly Threshold[];
  /** How long a condition such as MemoryPressure stays True after the pressure has ended. */
  readonly pressureTransitionMs: number;
  /** The maximum grace period of a pod that is evicted at a soft threshold, if the owner has set one. */
  readonly maxGraceSeconds: number | undefined;
  readonly images: ImageGcSettings;
}

/** The Kubernetes kubelet's defaults. */
export const defaultThresholdFlags: ThresholdFlags = {
  hard: "memory.available<100Mi,nodefs.available<10%,nodefs.inodesFree<5%,imagefs.available<15%,imagefs.inodesFree<5%",
  soft: "",
  softGracePeriod: "",
  minimumReclaim: "",
};

const gibibyte = 2 ** 30;
/** The caps of the default percentages, which would otherwise call a 2 TB disk full with 300 GB free. */
export const maxDefaultThreshold = { bytes: 2 * gibibyte, inodes: 100_000 } as const;

/** Parses the threshold flags. Without `hard`, the capped defaults apply. Throws if a flag is invalid. */
export function thresholdsFromFlags(
  flags: Omit<ThresholdFlags, "hard"> & { readonly hard: string | undefined },
): Threshold[] {
  if (flags.hard !== undefined) return parseThresholds({ ...flags, hard: flags.hard });
  const defaults = parseThresholds({ ...flags, hard: defaultThresholdFlags.hard, soft: "" }).map((threshold) => {
    const { signal, minAvailable } = threshold;
    const maxQuantity = maxDefaultThreshold[signal.endsWith(".inodesFree") ? "inodes" : "bytes"];
    const capped = "percent" in minAvailable ? { ...minAvailable, maxQuantity } : minAvailable;
    return { ...threshold, minAvailable: capped, isDefault: true };
  });
  return [...defaults, ...parseThresholds({ ...flags, hard: "" })];
}

export const defaultEvictionSettings: EvictionSettings = {
  thresholds: thresholdsFromFlags({ ...defaultThresholdFlags, hard: undefined }),
  pressureTransitionMs: 60_000,
  maxGraceSeconds: undefined,
  images: {
    highPercent: 85,
    lowPercent: 80,
    maxFreeBytes: { atHigh: 10 * gibibyte, atLow: 15 * gibibyte },
    minAgeMs: 120_000,
    maxAgeMs: 0,
  },
};

/** Parses a Go duration. Returns undefined if it is invalid or negative. */
export function parseNonNegativeDurationMs(text: string): number | undefined {
  const ms = parseGoDurationMs(text);
  return ms === undefined || ms < 0 ? undefined : ms;
}
