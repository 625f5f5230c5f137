import { keyOf } from "../../client/object.ts";
import { rfc3339 } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { isConflict, isNotFound } from "../../kinds/meta/status_error.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { disruptPod } from "../disruption/disrupt_pod.ts";
import { type ObservedPod, podCondition } from "../pod_state.ts";
import type { Reservation, SchedulerPlugin } from "./plugin.ts";
import type { Preemption } from "./preemption.ts";

export const schedulerName = "default-scheduler";

/** A reservation, with the name of the plugin that made it. */
export interface PluginReservation {
  readonly pluginName: SchedulerPlugin["name"];
  readonly reservation: Reservation;
}

/** Returns functions that apply scheduling decisions and report them. None of the functions throws. */
export function schedulingActions(context: ControlContext, signal: AbortSignal) {
  const { client, clock } = context;
  const log = context.log.with({ area: "scheduler" });
  const events = eventRecorder(context, schedulerName);

  /** Binds the pod, and returns whether that succeeded. On failure, the reservations are released. */
  const bind = async (
    pod: ObservedPod,
    nodeName: string,
    reservations: readonly PluginReservation[],
  ): Promise<boolean> => {
    const { namespace = "", name, uid } = pod.metadata;
    let errorPrefix = "";
    try {
      for (const { pluginName, reservation } of reservations) {
        errorPrefix = `running PreBind plugin "${pluginName}"`;
        await reservation.preBind?.(signal);
      }
      errorPrefix = "binding rejected";
      await client.bind({ namespace, name, uid }, nodeName);
      events.report(pod, "Normal", "Scheduled", `Successfully assigned ${namespace}/${name} to ${nodeName}`);
      return true;
    } catch (error) {
      for (const { reservation } of [...reservations].reverse()) reservation.release();
      if (isNotFound(error) || signal.aborted) return false;
      log.warn("cannot bind a pod to its node; retrying", {
        pod: keyOf(pod),
        node: nodeName,
        error: describeError(error),
      });
      events.report(pod, "Warning", "FailedScheduling", `${errorPrefix}: ${describeError(error)}`);
      return false;
    }
  };

  /** Writes the reason why the pod is unschedulable, and its nominated node, to the pod's status. */
  const reportUnschedulable = async (
    pod: ObservedPod,
    message: string,
    nominatedNodeName: string | undefined,
  ): Promise<void> => {
    events.report(pod, "Warning", "FailedScheduling", message);
    const oldCondition = podCondition(pod, "PodScheduled");
    const isRecorded =
      oldCondition?.status === "False" && oldCondition.reason === "Unschedulable" && oldCondition.message === message;
    if (isRecorded && (pod.status.nominatedNodeName || undefined) === nominatedNodeName) return;
    const condition = {
      type: "PodScheduled",
      status: "False",
      reason: "Unschedulable",
      message,
      observedGeneration: pod.metadata.generation,
      lastTransitionTime: (oldCondition?.status === "False" && oldCondition.lastTransitionTime) || rfc3339(clock.now()),
    };
    await patchStatus(pod, { conditions: [condition], nominatedNodeName: nominatedNodeName ?? null });
  };

  /** Clears the pod's nomination, because a higher-priority pod was nominated to the node. */
  const clearNomination = (pod: ObservedPod): Promise<void> => patchStatus(pod, { nominatedNodeName: null });

  const patchStatus = async (pod: ObservedPod, status: object): Promise<void> => {
    const { uid } = pod.metadata;
    const body = { metadata: { uid }, status };
    try {
      await client.patch(podKind, pod.metadata, "application/strategic-merge-patch+json", body, {
        subresource: "status",
      });
    } catch (error) {
      if (!isNotFound(error) && !isConflict(error) && !signal.aborted)
        log.warn("cannot update the status of an unscheduled pod", { pod: keyOf(pod), error: describeError(error) });
    }
  };

  /** Deletes the preemption victims. Returns whether all of them are now terminating. */
  const preempt = async (pod: ObservedPod, { nodeName, victims }: Preemption): Promise<boolean> => {
    const results = await Promise.allSettled(
      victims.map(async (victim) => {
        if (victim.metadata.deletionTimestamp !== undefined) return;
        await disruptPod(context, victim, {
          reason: "PreemptionByScheduler",
          message: `${schedulerName}: preempting to accommodate a higher priority pod`,
        });
        events.report(victim, "Normal", "Preempted", `Preempted by pod ${pod.metadata.uid} on node ${nodeName}`);
      }),
    );
    const failed = results.find((result) => result.status === "rejected");
    if (failed !== undefined && !signal.aborted)
      log.warn("cannot preempt a lower-priority pod; retrying", {
        pod: keyOf(pod),
        error: describeError(failed.reason),
      });
    return failed === undefined;
  };

  return { bind, reportUnschedulable, clearNomination, preempt };
}
