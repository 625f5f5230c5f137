import type { PodFailurePolicy, PodFailurePolicyOnExitCodesRequirement } from "../../../kinds/batch/job_spec.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import type { ObservedPod } from "../../pod_state.ts";

/** The effect of a failed pod on its Job, according to the Job's `podFailurePolicy`. */
export interface PodFailureEffect {
  /** Whether the failure counts towards `backoffLimit` and `backoffLimitPerIndex`. */
  readonly countsTowardsLimit: boolean;
  readonly failsIndex: boolean;
  /** If set, the failure fails the whole Job with this message. */
  readonly failJobMessage?: string;
}

/** Applies the first rule that matches the failed pod. */
export function matchFailurePolicy(
  policy: DeepReadonly<PodFailurePolicy> | undefined,
  pod: ObservedPod,
): PodFailureEffect {
  const { namespace, name } = pod.metadata;
  for (const [index, { action, onExitCodes, onPodConditions = [] }] of (policy?.rules ?? []).entries()) {
    const exit = onExitCodes && findMatchingContainerExit(onExitCodes, pod);
    const condition = pod.status.conditions?.find(({ type, status }) =>
      onPodConditions.some((pattern) => pattern.type === type && pattern.status === status),
    );
    if (exit === undefined && condition === undefined) continue;
    const cause = exit
      ? `Container ${exit.name} for pod ${namespace}/${name} failed with exit code ${exit.code}`
      : `Pod ${namespace}/${name} has condition ${condition?.type}`;
    return {
      countsTowardsLimit: action !== "Ignore",
      failsIndex: action === "FailIndex",
      ...(action === "FailJob" ? { failJobMessage: `${cause} matching FailJob rule at index ${index}` } : {}),
    };
  }
  return { countsTowardsLimit: true, failsIndex: false };
}

function findMatchingContainerExit(
  { containerName, operator, values }: DeepReadonly<PodFailurePolicyOnExitCodesRequirement>,
  { status }: ObservedPod,
): { readonly name: string; readonly code: number } | undefined {
  for (const { name, state } of [...(status.containerStatuses ?? []), ...(status.initContainerStatuses ?? [])]) {
    const code = state?.terminated?.exitCode ?? 0;
    if (code === 0 || (containerName !== undefined && containerName !== name)) continue;
    if (values.includes(code) === (operator === "In")) return { name, code };
  }
  return undefined;
}
