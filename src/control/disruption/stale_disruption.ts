import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { rfc3339 } from "../../env/clock.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import type { ControlContext } from "../context.ts";
import { isPodActive, type ObservedPod, podCondition } from "../pod_state.ts";

const staleAfterMs = 120_000;

/**
 * Returns the time until the pod's DisruptionTarget condition becomes stale, or undefined if the condition never needs
 * clearing. A condition set by a kubelet is never cleared, because the kubelet terminates the pod itself and may take a
 * long time.
 */
function msUntilStale(pod: ObservedPod, nowMs: number): number | undefined {
  const { status, reason, lastTransitionTime } = podCondition(pod, "DisruptionTarget") ?? {};
  if (status !== "True" || reason === "TerminationByKubelet" || !isPodActive(pod)) return undefined;
  return Math.max(0, (timeMs(lastTransitionTime) ?? 0) + staleAfterMs - nowMs);
}

/**
 * Clears stale DisruptionTarget conditions. If a pod still exists two minutes after the condition was set, its eviction
 * must have failed or been interrupted.
 */
export function runStaleDisruptionController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const pods = informers.of(podKind);
  const queue = new WorkQueue(clock);
  const enqueue = (pod: ObservedPod) => {
    const waitMs = msUntilStale(pod, clock.now());
    if (waitMs !== undefined) queue.addAfter(keyOf(pod), waitMs);
  };
  pods.on({ add: enqueue, update: enqueue });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const pod = pods.byKey(key);
    const waitMs = pod && msUntilStale(pod, clock.now());
    if (pod === undefined || waitMs === undefined) return {};
    if (waitMs > 0) return { requeueAfterMs: waitMs };
    const copy = mutableCopy(pod);
    const type = "DisruptionTarget";
    const others = (copy.status.conditions ?? []).filter((condition) => condition.type !== type);
    copy.status.conditions = [...others, { type, status: "False", lastTransitionTime: rfc3339(clock.now()) }];
    await client.updateStatus(podKind, copy);
    return {};
  };
  return runController(
    { ...context, name: "stale-disruption-controller", queue, synced: [pods.synced], reconcile },
    signal,
  );
}
