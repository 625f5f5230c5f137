/**
 * Evaluates the eviction thresholds against the available resources, to determine the Node's pressure conditions and
 * which resource to reclaim. Pure: the state is passed in and returned.
 */
import { absoluteAmount, type Observation, type Observations, type Signal, type Threshold } from "./thresholds.ts";

export type PressureCondition = "MemoryPressure" | "DiskPressure" | "PIDPressure";
/** The pod resource that an eviction signal corresponds to. */
export type StarvedResource = "memory" | "ephemeral-storage" | "inodes" | "pids";

const signalEffects: Readonly<Record<Signal, readonly [PressureCondition, StarvedResource]>> = {
  "memory.available": ["MemoryPressure", "memory"],
  "nodefs.available": ["DiskPressure", "ephemeral-storage"],
  "nodefs.inodesFree": ["DiskPressure", "inodes"],
  "imagefs.available": ["DiskPressure", "ephemeral-storage"],
  "imagefs.inodesFree": ["DiskPressure", "inodes"],
  "pid.available": ["PIDPressure", "pids"],
};

export const conditionOf = (signal: Signal) => signalEffects[signal][0];
export const resourceOf = (signal: Signal) => signalEffects[signal][1];

/**
 * Whether the condition keeps new pods off the node. With the default thresholds it does not, because an app that is
 * restarted or deployed may have no other node.
 */
export const blocksNewPods = (condition: PressureCondition, thresholds: readonly Threshold[]): boolean =>
  thresholds.some(({ signal, isDefault }) => !isDefault && conditionOf(signal) === condition);

export interface Shortage {
  readonly threshold: Threshold;
  readonly observation: Observation;
}

export interface PressureState {
  /** For each threshold that is currently met, the monotonic time at which it was first met. */
  readonly metSinceMs: ReadonlyMap<Threshold, number>;
  /**
   * The thresholds that have been met for at least their grace period. Such a threshold clears only when the available
   * amount has recovered to `minAvailable` plus `minimumReclaim`.
   */
  readonly pastGracePeriod: ReadonlySet<Threshold>;
  /** When each condition was last true. */
  readonly lastTrueMs: ReadonlyMap<PressureCondition, number>;
}

export const noPressure: PressureState = { metSinceMs: new Map(), pastGracePeriod: new Set(), lastTrueMs: new Map() };

export interface Assessment {
  readonly state: PressureState;
  /** A condition stays set for the transition period after it was last true, so that it does not flap. */
  readonly conditions: readonly PressureCondition[];
  /** The thresholds whose grace period has expired, the most urgent first. */
  readonly shortages: readonly Shortage[];
}

export function isMet(
  { minAvailable, minimumReclaim }: Threshold,
  { available, capacity }: Observation,
  isPastGracePeriod = false,
): boolean {
  const extraReclaim = isPastGracePeriod && minimumReclaim !== undefined ? absoluteAmount(minimumReclaim, capacity) : 0;
  return available < absoluteAmount(minAvailable, capacity) + extraReclaim;
}

export function assessPressure(
  thresholds: readonly Threshold[],
  observations: Observations,
  previous: PressureState,
  nowMs: number,
  transitionPeriodMs: number,
): Assessment {
  const metThresholds = thresholds.filter((threshold) => {
    const observation = observations[threshold.signal];
    return observation !== undefined && isMet(threshold, observation, previous.pastGracePeriod.has(threshold));
  });
  const metSinceMs = new Map(
    metThresholds.map((threshold) => [threshold, previous.metSinceMs.get(threshold) ?? nowMs]),
  );
  const pastGracePeriod = metThresholds.filter(
    (threshold) => nowMs - (metSinceMs.get(threshold) ?? nowMs) >= threshold.graceMs,
  );
  const lastTrueMs = new Map(previous.lastTrueMs);
  for (const { signal } of metThresholds) lastTrueMs.set(conditionOf(signal), nowMs);
  for (const [condition, seenMs] of lastTrueMs) if (nowMs - seenMs > transitionPeriodMs) lastTrueMs.delete(condition);
  // Memory comes first, because reclaiming anything else needs memory.
  const shortages = pastGracePeriod
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .flatMap((threshold) => {
      const observation = observations[threshold.signal];
      return observation === undefined ? [] : [{ threshold, observation }];
    });
  return {
    state: { metSinceMs, pastGracePeriod: new Set(pastGracePeriod), lastTrueMs },
    conditions: [...lastTrueMs.keys()],
    shortages,
  };
}

/**
 * A lower rank is more urgent. The order is: hard memory thresholds, soft memory thresholds, other hard thresholds,
 * other soft thresholds.
 */
function rankOf({ signal, graceMs }: Threshold): number {
  return (signal === "memory.available" ? 0 : 2) + (graceMs === 0 ? 0 : 1);
}
