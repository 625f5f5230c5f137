import { rfc3339 } from "../../env/clock.ts";
import { type DisruptionReason, disruptionTargetCondition } from "../../kinds/core/pod/disruption_target.ts";
import { podKind } from "../../kinds/core/pod.ts";
import type { DeleteOptions } from "../../kinds/meta/meta.ts";
import { isConflict, isNotFound } from "../../kinds/meta/status_error.ts";
import type { ControlContext } from "../context.ts";
import { isPodTerminal, type ObservedPod } from "../pod_state.ts";

export interface DisruptionCause {
  readonly reason: DisruptionReason;
  readonly message: string;
}

/**
 * Deletes the pod, after recording `cause` (if given) in the pod's DisruptionTarget condition. Does nothing if the pod
 * is gone or has been replaced by another of the same name.
 *
 * `markFailed` also sets the pod's phase to Failed before the deletion. Use it if no kubelet will report the pod's
 * final status.
 */
export async function disruptPod(
  { client, clock }: Pick<ControlContext, "client" | "clock">,
  pod: ObservedPod,
  cause: DisruptionCause | undefined,
  {
    markFailed = false,
    ...options
  }: Pick<DeleteOptions, "gracePeriodSeconds"> & { readonly markFailed?: boolean } = {},
): Promise<void> {
  const { uid, generation } = pod.metadata;
  const conditions = cause && [
    {
      ...disruptionTargetCondition(pod.status.conditions, cause.reason, cause.message, rfc3339(clock.now())),
      observedGeneration: generation,
    },
  ];
  const status = { ...(conditions ? { conditions } : {}), ...(markFailed ? { phase: "Failed" } : {}) };
  try {
    if (!isPodTerminal(pod))
      await client.patch(
        podKind,
        pod.metadata,
        "application/strategic-merge-patch+json",
        { metadata: { uid }, status },
        { subresource: "status" },
      );
    await client.delete(podKind, pod.metadata, { ...options, preconditions: { uid } });
  } catch (error) {
    if (!isNotFound(error) && !isConflict(error)) throw error;
  }
}
