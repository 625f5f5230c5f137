import { parseGoDurationMs } from "../../kinds/meta/timestamp.ts";
import type { ImageGcSettings } from "./image_gc.ts";
import { parseThresholds, type Threshold, type ThresholdFlags } from "./thresholds.ts";

export interface EvictionSettings {
  readonly thresholds: readonly Threshold[];
  /** How long a condition such as MemoryPressure stays True after the pressure has ended. */
  readonly pressureTransitionMs: number;
  /** The maximum grace period of a pod that is evicted at a soft threshold. */
  readonly maxGraceSeconds: number;
  readonly images: ImageGcSettings;
}

/** The Kubernetes kubelet's defaults. */
export const defaultThresholdFlags: ThresholdFlags = {
  hard: "memory.available<100Mi,nodefs.available<10%,nodefs.inodesFree<5%,imagefs.available<15%,imagefs.inodesFree<5%",
  soft: "",
  softGracePeriod: "",
  minimumReclaim: "",
};

export const defaultEvictionSettings: EvictionSettings = {
  thresholds: parseThresholds(defaultThresholdFlags),
  pressureTransitionMs: 300_000,
  maxGraceSeconds: 0,
  images: { highPercent: 85, lowPercent: 80, minAgeMs: 120_000, maxAgeMs: 0 },
};

/** Parses a Go duration. Returns undefined if it is invalid or negative. */
export function parseNonNegativeDurationMs(text: string): number | undefined {
  const ms = parseGoDurationMs(text);
  return ms === undefined || ms < 0 ? undefined : ms;
}
