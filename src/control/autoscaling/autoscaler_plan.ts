import { rfc3339 } from "../../env/clock.ts";
import type {
  HorizontalPodAutoscaler,
  HorizontalPodAutoscalerCondition,
  HorizontalPodAutoscalerSpec,
  MetricStatus,
} from "../../kinds/autoscaling/autoscaler.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { milliValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { Proposal } from "./metric_proposal.ts";
import type { Tolerance } from "./pod_metric_replicas.ts";
import { limitReplicas, type ScalingHistory } from "./scaling_limits.ts";

/** The inputs of one scaling decision for a HorizontalPodAutoscaler. */
export interface AutoscalerInputs {
  readonly autoscaler: Observed<HorizontalPodAutoscaler>;
  /** The target's `spec.replicas` before this decision. */
  readonly currentReplicas: number;
  /**
   * The replica count that each metric proposes, in the order of the spec. Ignored if `decideWithoutMetrics` returns
   * a result.
   */
  readonly proposals: readonly Proposal[];
  /** Why the metrics were not queried: the target has no valid selector, or another autoscaler selects its pods too. */
  readonly problem?: AutoscalerProblem | undefined;
  readonly history: ScalingHistory;
  readonly nowMs: number;
}

export interface AutoscalerProblem {
  readonly reason: string;
  readonly message: string;
  /** The message for the ScalingActive condition. */
  readonly conditionMessage: string;
}

export interface AutoscalerEvent {
  readonly type: "Normal" | "Warning";
  readonly reason: string;
  readonly message: string;
}

export interface AutoscalerPlan {
  readonly conditions: HorizontalPodAutoscalerCondition[];
  /** The new replica count. Undefined if the metrics are unavailable, in which case the target is not scaled. */
  readonly replicas: number | undefined;
  /** Why the replica count changes. */
  readonly reason: string;
  /**
   * The highest replica count that any metric proposed, before limits were applied. It is recorded in the scaling
   * history. Undefined if the metrics were unavailable or not needed.
   */
  readonly proposedReplicas: number | undefined;
  readonly metrics: MetricStatus[] | undefined;
  readonly events: readonly AutoscalerEvent[];
}

/**
 * Decides the replica count in the cases that need no metrics: a user has scaled the target to zero, or the count is
 * outside the range from minReplicas to maxReplicas. Returns undefined in all other cases.
 */
export function decideWithoutMetrics(
  { spec, status }: Observed<HorizontalPodAutoscaler>,
  current: number,
): { readonly replicas: number; readonly reason: string } | undefined {
  const { minReplicas = 1, maxReplicas } = spec;
  // If a user scaled the target to zero, autoscaling is paused. If the autoscaler scaled it to zero, autoscaling
  // continues.
  if (current === 0 && !hasScaledToZeroCondition(status.conditions)) return { replicas: 0, reason: "" };
  if (current > maxReplicas)
    return { replicas: maxReplicas, reason: "Current number of replicas above Spec.MaxReplicas" };
  if (current < minReplicas)
    return { replicas: minReplicas, reason: "Current number of replicas below Spec.MinReplicas" };
  return undefined;
}

export function toleranceOf({ behavior }: DeepReadonly<HorizontalPodAutoscalerSpec>): Tolerance {
  const parseTolerance = (quantity: string | undefined) =>
    quantity === undefined ? 0.1 : milliValue(parseQuantity(quantity)) / 1000;
  return { up: parseTolerance(behavior?.scaleUp?.tolerance), down: parseTolerance(behavior?.scaleDown?.tolerance) };
}

export function planAutoscaler(inputs: AutoscalerInputs): AutoscalerPlan {
  const { autoscaler, currentReplicas, proposals, problem, history, nowMs } = inputs;
  const { spec } = autoscaler;
  const conditions = mutableCopy(autoscaler.status.conditions ?? []);
  const recordCondition = (
    type: string,
    status: "True" | "False",
    { reason, message }: { reason: string; message: string },
  ) => setCondition(conditions, { type, status, reason, message }, nowMs);
  recordCondition("AbleToScale", "True", {
    reason: "SucceededGetScale",
    message: "the HPA controller was able to get the target's current scale",
  });
  const events: AutoscalerEvent[] = [];
  const plan = { conditions, events, proposedReplicas: undefined, metrics: undefined };

  const decisionWithoutMetrics = decideWithoutMetrics(autoscaler, currentReplicas);
  if (decisionWithoutMetrics !== undefined) {
    const message = "scaling is disabled since the replica count of the target is zero";
    if (currentReplicas === 0 && decisionWithoutMetrics.replicas === 0)
      recordCondition("ScalingActive", "False", { reason: "ScalingDisabled", message });
    return { ...plan, ...decisionWithoutMetrics };
  }
  const failedPlan = (message: string): AutoscalerPlan => {
    events.push({ type: "Warning", reason: "FailedComputeMetricsReplicas", message });
    return { ...plan, replicas: undefined, reason: "", metrics: problem === undefined ? metricStatuses : undefined };
  };
  const metricStatuses = proposals.map((proposal) => ("failure" in proposal ? { type: "" } : proposal.status));
  if (problem !== undefined) {
    events.push({ type: "Warning", reason: problem.reason, message: problem.message });
    const reason = problem.reason === "SelectorRequired" ? "InvalidSelector" : problem.reason;
    recordCondition("ScalingActive", "False", { reason, message: problem.conditionMessage });
    return failedPlan(problem.message);
  }

  const failures = proposals.flatMap((proposal) => ("failure" in proposal ? [proposal.failure] : []));
  for (const { reason, message } of failures) events.push({ type: "Warning", reason, message });
  const validProposals = proposals.flatMap((proposal) => ("failure" in proposal ? [] : [proposal]));
  const [first, ...others] = validProposals;
  const highestProposal = others.reduce((a, b) => (b.replicas > (a?.replicas ?? 0) ? b : a), first);
  const [failure] = failures;
  // If a metric is unavailable, scaling up is allowed but scaling down is not.
  if (highestProposal === undefined || (failure !== undefined && highestProposal.replicas < currentReplicas)) {
    const { reason = "", message = "", summary = "" } = failure ?? {};
    const conditionMessage = `the HPA was unable to compute the replica count: ${message}`;
    recordCondition("ScalingActive", "False", { reason, message: conditionMessage });
    return failedPlan(
      `invalid metrics (${failures.length} invalid out of ${proposals.length}), first error is: ${summary}`,
    );
  }
  recordCondition("ScalingActive", "True", {
    reason: "ValidMetricFound",
    message: `the HPA was able to successfully calculate a replica count from ${highestProposal.name}`,
  });
  const { replicas, ableToScale, scalingLimited } = limitReplicas(
    spec,
    currentReplicas,
    highestProposal.replicas,
    history,
    nowMs,
  );
  recordCondition("AbleToScale", "True", ableToScale);
  recordCondition("ScalingLimited", scalingLimited.status, scalingLimited);
  const reason =
    highestProposal.replicas > currentReplicas
      ? `${highestProposal.name} above target`
      : highestProposal.replicas < currentReplicas
        ? "All metrics below target"
        : "";
  return { ...plan, replicas, reason, proposedReplicas: highestProposal.replicas, metrics: metricStatuses };
}

export function hasScaledToZeroCondition(conditions: DeepReadonly<HorizontalPodAutoscalerCondition[]> = []): boolean {
  return conditions.some(({ type, status }) => type === "ScaledToZero" && status === "True");
}

/** Sets the ScaledToZero condition to True if `replicas` is zero, and to False otherwise. */
export function updateScaledToZeroCondition(
  conditions: HorizontalPodAutoscalerCondition[],
  replicas: number,
  nowMs: number,
): void {
  const condition =
    replicas === 0
      ? { status: "True", reason: "ScaledToZero", message: "the HPA controller scaled the workload to zero" }
      : {
          status: "False",
          reason: "NotScaledToZero",
          message: "the HPA controller did not scale the workload to zero",
        };
  setCondition(conditions, { type: "ScaledToZero", ...condition }, nowMs);
}

export function setCondition(
  conditions: HorizontalPodAutoscalerCondition[],
  { type, status, reason, message }: HorizontalPodAutoscalerCondition,
  nowMs: number,
): void {
  const at = conditions.findIndex((condition) => condition.type === type);
  const before = conditions[at];
  const lastTransitionTime = before?.status === status ? before.lastTransitionTime : rfc3339(nowMs);
  conditions.splice(at < 0 ? conditions.length : at, 1, { type, status, reason, message, lastTransitionTime });
}
