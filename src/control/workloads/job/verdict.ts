import type { Job } from "../../../kinds/batch/job.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import type { ObservedPod } from "../../pod_state.ts";
import type { JobVerdict } from "./conditions.ts";
import { matchFailurePolicy } from "./failure_policy.ts";
import { countCommonIndexes, countIndexes, parseIndexes } from "./index_ranges.ts";
import { hasFailed } from "./pod.ts";
import type { JobTally } from "./tally.ts";

/**
 * Decides whether the Job has succeeded or failed. Returns undefined if it should keep running. Failures are checked
 * before successes, in the same order as in Kubernetes.
 */
export function decideVerdict(
  job: Observed<Job>,
  pods: readonly ObservedPod[],
  tally: JobTally,
  nowMs: number,
): JobVerdict | undefined {
  const { spec } = job;
  const failure = (reason: string, message: string): JobVerdict => ({ succeeded: false, reason, message });
  for (const pod of spec.podFailurePolicy === undefined ? [] : pods) {
    const message = hasFailed(job, pod) ? matchFailurePolicy(spec.podFailurePolicy, pod).failJobMessage : undefined;
    if (message !== undefined) return failure("PodFailurePolicy", message);
  }
  if (tally.failed > backoffLimit(job) || hasTooManyRestarts(job, pods))
    return failure("BackoffLimitExceeded", "Job has reached the specified backoff limit");
  if ((msUntilDeadline(job, nowMs) ?? 1) <= 0)
    return failure("DeadlineExceeded", "Job was active longer than specified deadline");

  const completions = spec.completions ?? 0;
  const failedIndexCount = countIndexes(tally.failedIndexes ?? []);
  if (failedIndexCount > (spec.maxFailedIndexes ?? Number.POSITIVE_INFINITY))
    return failure("MaxFailedIndexesExceeded", "Job has exceeded the specified maximal number of failed indexes");
  if (failedIndexCount > 0 && failedIndexCount + tally.succeeded >= completions)
    return failure("FailedIndexes", "Job has failed indexes");

  const ruleIndex = matchingSuccessRuleIndex(job, tally);
  if (ruleIndex >= 0)
    return { succeeded: true, reason: "SuccessPolicy", message: `Matched rules at index ${ruleIndex}` };
  // If `completions` is not set, one success means that the work is done, but the other pods are allowed to finish.
  const isDone =
    spec.completions === undefined
      ? tally.succeeded > 0 && tally.active.length === 0
      : tally.succeeded >= spec.completions;
  return isDone
    ? { succeeded: true, reason: "CompletionsReached", message: "Reached expected number of succeeded pods" }
    : undefined;
}

/**
 * Milliseconds until `activeDeadlineSeconds` expires; negative if it has expired. Undefined if the Job has no deadline
 * or is suspended.
 */
export function msUntilDeadline({ spec, status }: Observed<Job>, nowMs: number): number | undefined {
  if (spec.activeDeadlineSeconds === undefined || spec.suspend === true) return undefined;
  return (timeMs(status.startTime) ?? nowMs) + Number(spec.activeDeadlineSeconds) * 1000 - nowMs;
}

function backoffLimit({ spec }: Observed<Job>): number {
  return spec.backoffLimit ?? 6;
}

/**
 * Whether the container restarts have reached `backoffLimit`. With restartPolicy OnFailure, a failed container is
 * restarted and its pod does not fail, so restarts are counted instead of failed pods.
 */
function hasTooManyRestarts(job: Observed<Job>, pods: readonly ObservedPod[]): boolean {
  if (job.spec.template.spec?.restartPolicy !== "OnFailure") return false;
  const restarts = pods
    .filter(({ status: { phase } }) => phase === "Running" || phase === "Pending")
    .flatMap(({ status }) => [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])])
    .reduce((sum, { restartCount }) => sum + restartCount, 0);
  return restarts > 0 && restarts >= backoffLimit(job);
}

/** The index of the first success policy rule that is met, or -1. */
function matchingSuccessRuleIndex({ spec }: Observed<Job>, { completedIndexes, succeeded }: JobTally): number {
  if (succeeded === 0) return -1;
  return (spec.successPolicy?.rules ?? []).findIndex(({ succeededIndexes, succeededCount }) => {
    if (succeededIndexes === undefined) return succeededCount !== undefined && succeeded >= succeededCount;
    const requiredIndexes = parseIndexes(succeededIndexes, spec.completions ?? 0);
    const succeededRequiredCount = countCommonIndexes(requiredIndexes, completedIndexes);
    return requiredIndexes.length > 0 && succeededRequiredCount >= (succeededCount ?? countIndexes(requiredIndexes));
  });
}
