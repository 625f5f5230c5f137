import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf, splitKey } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { type Node, nodeKind, type Taint } from "../../kinds/core/node.ts";
import { tolerates } from "../../kinds/core/pod/node_fit.ts";
import { podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { disruptPod } from "../disruption/disrupt_pod.ts";
import { isPodActive, isPodTerminal, type ObservedPod } from "../pod_state.ts";

/**
 * The taints that mark a node as lost. They evict pods only while another node is ready, because otherwise the pods
 * have nowhere to go.
 */
const nodeLostTaintKeys: ReadonlySet<string> = new Set([
  "node.kubernetes.io/unreachable",
  "node.kubernetes.io/not-ready",
]);

/**
 * How long the pod may stay on a node with this NoExecute taint, in milliseconds: 0 if it does not tolerate the taint,
 * and undefined if there is no limit. The first matching toleration applies.
 */
function toleratedMs(pod: ObservedPod, taint: DeepReadonly<Taint>): number | undefined {
  const matching = pod.spec.tolerations?.find((toleration) => tolerates([toleration], taint));
  if (matching === undefined) return 0;
  const { tolerationSeconds } = matching;
  return tolerationSeconds === undefined ? undefined : Math.max(0, Number(tolerationSeconds)) * 1000;
}

/**
 * Evicts pods that do not tolerate their node's NoExecute taints, or whose toleration has expired. The toleration
 * period starts when this controller has seen both the taint and the pod, so a controller restart resets it.
 */
export function runTaintEvictionController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { informers, clock } = context;
  const nodes = informers.of(nodeKind);
  const pods = informers.of(podKind);
  const byNode = "livingPodOfNode";
  pods.addIndex(byNode, (pod) => (pod.spec.nodeName && !isPodTerminal(pod) ? [pod.spec.nodeName] : []));
  const events = eventRecorder(context, "taint-eviction-controller");
  const queue = new WorkQueue(clock);
  /** When each NoExecute taint was first seen, by node name and then by taint. */
  const taintFirstSeenMs = new Map<string, Map<string, number>>();
  /** The pods that are waiting to be evicted, by UID. The value is when the pod was first seen on the tainted node. */
  const pendingEvictions = new Map<string, number>();
  const taintId = ({ key, value = "" }: DeepReadonly<Taint>) => `${key}=${value}`;

  const noExecuteTaints = (node: Observed<Node>) =>
    (node.spec.taints ?? []).filter(({ effect }) => effect === "NoExecute");
  const trackTaints = (node: Observed<Node>) => {
    const { name } = node.metadata;
    const previouslySeen = taintFirstSeenMs.get(name);
    const taints = noExecuteTaints(node);
    if (taints.length === 0 && previouslySeen === undefined) return;
    const firstSeenByTaint = new Map(
      taints.map((taint) => [taintId(taint), previouslySeen?.get(taintId(taint)) ?? clock.monotonicMs()]),
    );
    if (taints.length > 0) taintFirstSeenMs.set(name, firstSeenByTaint);
    else taintFirstSeenMs.delete(name);
    for (const pod of pods.byIndex(byNode, name)) queue.add(keyOf(pod));
  };
  nodes.on({ add: trackTaints, update: trackTaints, delete: (node) => taintFirstSeenMs.delete(node.metadata.name) });
  const enqueue = (pod: ObservedPod) => {
    if (pod.spec.nodeName && taintFirstSeenMs.has(pod.spec.nodeName)) queue.add(keyOf(pod));
  };
  pods.on({ add: enqueue, update: enqueue, delete: (pod) => pendingEvictions.delete(pod.metadata.uid) });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const { namespace, name } = splitKey(key);
    const pod = pods.get(namespace, name);
    const node = nodes.get(undefined, pod?.spec.nodeName ?? "");
    if (pod === undefined || node === undefined || !isPodActive(pod)) return {};
    const { uid } = pod.metadata;
    const nowMs = clock.monotonicMs();
    const podFirstSeenMs = pendingEvictions.get(uid) ?? nowMs;
    const isOtherNodeReady = nodes.list().some((other) => other !== node && isNodeReady(other));
    let waitMs: number | undefined;
    let isEvictionSuspended = false;
    for (const taint of noExecuteTaints(node)) {
      const allowedMs = toleratedMs(pod, taint);
      if (allowedMs === undefined) continue;
      if (nodeLostTaintKeys.has(taint.key) && !isOtherNodeReady) {
        isEvictionSuspended = true;
        continue;
      }
      const sinceMs = Math.max(podFirstSeenMs, taintFirstSeenMs.get(node.metadata.name)?.get(taintId(taint)) ?? nowMs);
      waitMs = Math.min(waitMs ?? Number.POSITIVE_INFINITY, sinceMs + allowedMs - nowMs);
    }
    if (waitMs === undefined && !isEvictionSuspended) {
      if (pendingEvictions.delete(uid))
        events.report(pod, "Normal", "TaintManagerEviction", `Cancelling deletion of Pod ${namespace}/${name}`);
      return {};
    }
    // The toleration starts again, so that the first node to return from a power cut does not evict the others' pods.
    pendingEvictions.set(uid, waitMs === undefined ? nowMs : podFirstSeenMs);
    if (waitMs === undefined) return { requeueAfterMs: 10_000 };
    if (waitMs > 0) return { requeueAfterMs: waitMs };
    await evict(pod);
    return {};
  };

  const evict = async (pod: ObservedPod) => {
    const { namespace, name } = pod.metadata;
    events.report(pod, "Normal", "TaintManagerEviction", `Marking for deletion Pod ${namespace}/${name}`);
    await disruptPod(context, pod, {
      reason: "DeletionByTaintManager",
      message: "Taint manager: deleting due to NoExecute taint",
    });
  };

  const synced = [nodes.synced, pods.synced];
  return runController({ ...context, name: "taint-eviction-controller", queue, synced, reconcile }, signal);
}
