import { syncedOrAborted } from "../../client/controller.ts";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { imagePullLabel } from "../../wherry_api/deploy/compose_label.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import type { ControlContext } from "../context.ts";
import { type DisruptionCause, disruptPod } from "../disruption/disrupt_pod.ts";
import { isPodTerminal, type ObservedPod } from "../pod_state.ts";

const intervalMs = 20_000;
/** How long a Node must be absent before its pods are deleted. The delay allows the node to register again. */
const missingNodeGraceMs = 40_000;
/**
 * The ages at which an image pull pod counts as abandoned (see `isAbandonedPull`). The longer TTL applies while the pod
 * is still pulling.
 */
const idlePullPodTtlMs = 40_000;
const activePullPodTtlMs = 20 * 60_000;
/** Long enough for `wherry why` and the alerts to report the eviction. */
const replacedPodTtlMs = 10 * 60_000;
const maxTerminatedPods = 12_500;
const outOfServiceTaint = "node.kubernetes.io/out-of-service";
const nodeGoneCause: DisruptionCause = { reason: "DeletionByPodGC", message: "PodGC: node no longer exists" };

export interface GarbagePod {
  readonly pod: ObservedPod;
  /** True if the pod's node no longer exists. The pod then gets a DisruptionTarget condition before it is deleted. */
  readonly isNodeGone: boolean;
}

export interface NodeStateLookup {
  /** Whether the Node no longer exists. */
  isGone(nodeName: string): boolean;
  /** Whether the node is not ready and has the out-of-service taint, which declares that its host is shut down. */
  isOutOfService(nodeName: string): boolean;
}

/**
 * Selects the pods to force-delete: pods of deleted nodes, terminating pods that are unscheduled or on an
 * out-of-service node, and terminated pods in excess of `maxRetained`.
 */
export function planPodGarbage(
  pods: readonly ObservedPod[],
  nodes: NodeStateLookup,
  maxRetained = maxTerminatedPods,
): GarbagePod[] {
  const garbage = new Map<ObservedPod, GarbagePod>();
  for (const pod of pods) {
    const { nodeName } = pod.spec;
    const isTerminating = pod.metadata.deletionTimestamp !== undefined;
    if (nodeName && nodes.isGone(nodeName)) garbage.set(pod, { pod, isNodeGone: true });
    else if (isTerminating && (!nodeName || nodes.isOutOfService(nodeName)))
      garbage.set(pod, { pod, isNodeGone: false });
  }
  const terminated = pods.filter(isPodTerminal);
  const deletionOrder = ({ status, metadata }: ObservedPod) =>
    `${status.reason === "Evicted" ? 0 : 1} ${metadata.creationTimestamp} ${metadata.name}`;
  const inDeletionOrder =
    terminated.length > maxRetained
      ? [...terminated].sort((a, b) => (deletionOrder(a) < deletionOrder(b) ? -1 : 1))
      : [];
  for (const pod of inDeletionOrder.slice(0, terminated.length - maxRetained))
    if (!garbage.has(pod)) garbage.set(pod, { pod, isNodeGone: false });
  return [...garbage.values()];
}

/**
 * Whether the pod is a leftover image pull pod. Wherry creates such pods to pull images before it deploys an
 * application, and normally deletes them as soon as they finish. They are left behind if the deployment is interrupted.
 */
function isAbandonedPull(pod: ObservedPod, nowMs: number): boolean {
  const { labels, creationTimestamp = "" } = pod.metadata;
  if (labels?.[imagePullLabel] === undefined) return false;
  const ageMs = nowMs - Date.parse(creationTimestamp);
  const isDone = pod.status.containerStatuses?.every(({ state }) => state?.waiting?.reason !== "ContainerCreating");
  return ageMs > (isPodTerminal(pod) || isDone || !pod.spec.nodeName ? idlePullPodTtlMs : activePullPodTtlMs);
}

/**
 * Whether the node evicted or shut down the pod a while ago, and a controller that never deletes failed pods has
 * replaced it.
 */
export function isReplacedPod({ metadata, status }: ObservedPod, nowMs: number): boolean {
  if (status.phase !== "Failed" || !["Evicted", "Terminated", "NodeShutdown"].includes(status.reason ?? ""))
    return false;
  const kind = metadata.ownerReferences?.find(({ controller }) => controller)?.kind;
  const times = [metadata.creationTimestamp, ...(status.conditions ?? []).map((one) => one.lastTransitionTime)];
  const failedAtMs = Math.max(...times.map((time) => timeMs(time) ?? 0));
  return (kind === "ReplicaSet" || kind === "ReplicationController") && nowMs - failedAtMs > replacedPodTtlMs;
}

/** Deletes garbage pods, replaced pods and abandoned image pull pods every 20 s. */
export async function runPodGarbageCollector(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { informers, clock } = context;
  const log = context.log.with({ area: "pod-garbage-collector" });
  const pods = informers.of(podKind);
  const nodes = informers.of(nodeKind);
  const goneSince = new Map<string, number>();
  await syncedOrAborted([pods.synced, nodes.synced], signal);
  while (!signal.aborted) {
    await sleep(clock, intervalMs, signal);
    const now = clock.monotonicMs();
    const missingNodes = new Set(pods.list().flatMap(({ spec }) => spec.nodeName || []));
    for (const { metadata } of nodes.list()) missingNodes.delete(metadata.name);
    for (const name of goneSince.keys()) if (!missingNodes.has(name)) goneSince.delete(name);
    for (const name of missingNodes) if (!goneSince.has(name)) goneSince.set(name, now);
    const nodeState: NodeStateLookup = {
      isGone: (name) => now - (goneSince.get(name) ?? now) >= missingNodeGraceMs,
      isOutOfService(name) {
        const node = nodes.get(undefined, name);
        return !isNodeReady(node) && node?.spec.taints?.some(({ key }) => key === outOfServiceTaint) === true;
      },
    };
    const leftovers = pods.list().filter((pod) => isAbandonedPull(pod, clock.now()) || isReplacedPod(pod, clock.now()));
    for (const { pod, isNodeGone } of [
      ...planPodGarbage(pods.list(), nodeState),
      ...leftovers.map((pod) => ({ pod, isNodeGone: false })),
    ]) {
      if (signal.aborted) return;
      try {
        await disruptPod(context, pod, isNodeGone ? nodeGoneCause : undefined, {
          gracePeriodSeconds: 0,
          markFailed: true,
        });
      } catch (error) {
        if (!signal.aborted)
          log.warn("cannot delete a pod of a lost node", { pod: pod.metadata.name, error: describeError(error) });
      }
    }
  }
}
