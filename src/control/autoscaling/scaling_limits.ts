import type { HorizontalPodAutoscalerSpec, HPAScalingRules } from "../../kinds/autoscaling/autoscaler.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";

/**
 * An autoscaler's recent proposals (recommended replica counts) and scaling actions. The history is kept only in
 * memory, so a new leader starts a new history from the current replica count.
 */
export interface ScalingHistory {
  readonly proposals: readonly { readonly atMs: number; readonly replicas: number }[];
  /** Each scaling action. `replicaDelta` is the number of replicas added, and is negative for a scale-down. */
  readonly changes: readonly { readonly atMs: number; readonly replicaDelta: number }[];
}

export interface LimitResult {
  readonly replicas: number;
  /**
   * The reason and message for the AbleToScale condition. They say whether a stabilization window changed the proposal.
   */
  readonly ableToScale: Explanation;
  /** The ScalingLimited condition, which says whether a replica bound or a rate limit changed the proposal. */
  readonly scalingLimited: Explanation & { readonly status: "True" | "False" };
}

interface Explanation {
  readonly reason: string;
  readonly message: string;
}

/** The default stabilization window, in seconds. */
const defaultWindowSeconds = 300;
/** The maximum stabilization window, in seconds. Older history is dropped. */
const maxWindowSeconds = 3600;

const readyForNewScale = { reason: "ReadyForNewScale", message: "recommended size matches current size" };
const inRange = {
  status: "False",
  reason: "DesiredWithinRange",
  message: "the desired count is within the acceptable range",
} as const;
const limitedBy = (reason: string, message: string) => ({ status: "True", reason, message }) as const;
const tooManyReplicas = limitedBy(
  "TooManyReplicas",
  "the desired replica count is more than the maximum replica count",
);
const tooFewReplicas = limitedBy("TooFewReplicas", "the desired replica count is less than the minimum replica count");
const scaleUpLimit = limitedBy(
  "ScaleUpLimit",
  "the desired replica count is increasing faster than the maximum scale rate",
);
const scaleDownLimit = limitedBy(
  "ScaleDownLimit",
  "the desired replica count is decreasing faster than the maximum scale rate",
);
const scaleUpStabilized = {
  reason: "ScaleUpStabilized",
  message: "recent recommendations were lower than current one, applying the lowest recent recommendation",
};
const scaleDownStabilized = {
  reason: "ScaleDownStabilized",
  message: "recent recommendations were higher than current one, applying the highest recent recommendation",
};

/** Applies the autoscaler's stabilization windows, rate limits and replica bounds to the proposed count. */
export function limitReplicas(
  { behavior, minReplicas = 1, maxReplicas }: DeepReadonly<HorizontalPodAutoscalerSpec>,
  current: number,
  proposed: number,
  { proposals, changes }: ScalingHistory,
  nowMs: number,
): LimitResult {
  const proposalsWithin = (seconds: number) =>
    proposals.filter(({ atMs }) => atMs > nowMs - seconds * 1000).map(({ replicas }) => replicas);
  const { scaleUp, scaleDown } = behavior ?? {};
  if (scaleUp === undefined || scaleDown === undefined) {
    const replicas = Math.max(proposed, ...proposalsWithin(defaultWindowSeconds));
    const rateBound = Math.max(2 * current, 4);
    return {
      ...clampReplicas(
        replicas,
        minReplicas,
        Math.min(maxReplicas, rateBound),
        tooFewReplicas,
        maxReplicas > rateBound ? scaleUpLimit : tooManyReplicas,
      ),
      ableToScale: replicas === proposed ? readyForNewScale : scaleDownStabilized,
    };
  }
  const lowerBound = Math.min(proposed, ...proposalsWithin(scaleUp.stabilizationWindowSeconds ?? 0));
  const upperBound = Math.max(
    proposed,
    ...proposalsWithin(scaleDown.stabilizationWindowSeconds ?? defaultWindowSeconds),
  );
  const replicas = Math.min(Math.max(current, lowerBound), upperBound);
  const ableToScale =
    replicas === proposed ? readyForNewScale : proposed >= current ? scaleUpStabilized : scaleDownStabilized;
  const netChangeWithin = (seconds: number) =>
    changes
      .filter(({ atMs }) => atMs > nowMs - seconds * 1000)
      .reduce((sum, { replicaDelta }) => sum + replicaDelta, 0);
  if (replicas > current) {
    const rateBound = Math.max(current, rateLimitedReplicas(scaleUp, current, netChangeWithin, 1));
    const reason = maxReplicas > rateBound ? scaleUpLimit : tooManyReplicas;
    return { ...clampReplicas(replicas, 0, Math.min(maxReplicas, rateBound), tooFewReplicas, reason), ableToScale };
  }
  if (replicas < current) {
    const rateBound = Math.min(current, rateLimitedReplicas(scaleDown, current, netChangeWithin, -1));
    const reason = minReplicas < rateBound ? scaleDownLimit : tooFewReplicas;
    return {
      ...clampReplicas(replicas, Math.max(minReplicas, rateBound), current, reason, tooManyReplicas),
      ableToScale,
    };
  }
  return { replicas, scalingLimited: inRange, ableToScale };
}

function clampReplicas(
  replicas: number,
  low: number,
  high: number,
  reasonIfBelow: LimitResult["scalingLimited"],
  reasonIfAbove: LimitResult["scalingLimited"],
): Pick<LimitResult, "replicas" | "scalingLimited"> {
  if (replicas < low) return { replicas: low, scalingLimited: reasonIfBelow };
  return replicas > high ? { replicas: high, scalingLimited: reasonIfAbove } : { replicas, scalingLimited: inRange };
}

/**
 * Returns the replica count after the largest change that the scaling policies allow now. `direction` is 1 for up and
 * -1 for down.
 */
function rateLimitedReplicas(
  { selectPolicy, policies = [] }: DeepReadonly<HPAScalingRules>,
  current: number,
  netChangeWithin: (seconds: number) => number,
  direction: 1 | -1,
): number {
  if (selectPolicy === "Disabled") return current;
  const limits = policies.map(({ type, value, periodSeconds }) => {
    const replicasAtPeriodStart = current - netChangeWithin(periodSeconds);
    if (type === "Pods") return replicasAtPeriodStart + direction * value;
    const limit = replicasAtPeriodStart * (1 + (direction * value) / 100);
    // Round up when scaling up, because a small replica count could otherwise never grow.
    return direction > 0 ? Math.ceil(limit) : Math.trunc(limit);
  });
  // "Min" selects the smallest change, in either direction.
  const picksLargestChange = selectPolicy !== "Min";
  return direction > 0 === picksLargestChange ? Math.max(...limits) : Math.min(...limits);
}

/** Records a proposal and the resulting change of the replica count, which may be 0. */
export function recordInHistory(
  { proposals, changes }: ScalingHistory,
  nowMs: number,
  proposal: number | undefined,
  change: number,
): ScalingHistory {
  const isRecent = ({ atMs }: { readonly atMs: number }) => atMs > nowMs - maxWindowSeconds * 1000;
  return {
    proposals: [
      ...proposals.filter(isRecent),
      ...(proposal === undefined ? [] : [{ atMs: nowMs, replicas: proposal }]),
    ],
    changes: [...changes.filter(isRecent), ...(change === 0 ? [] : [{ atMs: nowMs, replicaDelta: change }])],
  };
}
