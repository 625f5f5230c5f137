import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { rfc3339 } from "../../env/clock.ts";
import { leaseKind } from "../../kinds/coordination/lease.ts";
import { type Node, type NodeCondition, nodeKind, type Taint } from "../../kinds/core/node.ts";
import { controlPlaneLabel } from "../../kinds/core/node_labels.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { isConflict, isNotFound } from "../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { admitsPodsSuffix } from "../../wherry_api/node/pressure.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";
import { isPodReady } from "../pod_state.ts";

/** A node is considered unreachable if its Lease has not been renewed for this long. */
const leaseGraceMs = 50_000;
/**
 * The grace period for a disconnected server (a control plane node) whose host still responds. This usually means that
 * the Wherry process is restarting while its pods keep running.
 */
const serverGraceMs = 7_000;
/**
 * The grace period for an agent (a worker node) that is not connected to any server. It is long enough for the agent to
 * restart, or for the server of a single-server cluster to restart.
 */
const agentGraceMs = 20_000;
const agentPollMs = 5000;
const leasePollMs = 10_000;
/**
 * How often to check that a server is reachable. The interval is short, because Service traffic goes to a failed
 * server's pods until the failure is detected.
 */
const serverPollMs = 250;
const lostServerPollMs = 1000;
const leaseNamespace = "kube-node-lease";
const heartbeatConditions = ["Ready", "MemoryPressure", "DiskPressure", "PIDPressure"];

const notReadyTaintKey = "node.kubernetes.io/not-ready";
const unreachableTaintKey = "node.kubernetes.io/unreachable";
const unschedulableTaintKey = "node.kubernetes.io/unschedulable";
const taintKeyByCondition: Readonly<Record<string, string>> = {
  MemoryPressure: "node.kubernetes.io/memory-pressure",
  DiskPressure: "node.kubernetes.io/disk-pressure",
  PIDPressure: "node.kubernetes.io/pid-pressure",
  NetworkUnavailable: "node.kubernetes.io/network-unavailable",
};
const managedTaintKeys: ReadonlySet<string> = new Set([
  notReadyTaintKey,
  unreachableTaintKey,
  unschedulableTaintKey,
  ...Object.values(taintKeyByCondition),
]);

const conditionOf = (node: Observed<Node>, type: string) => node.status.conditions?.find((each) => each.type === type);

/**
 * Returns the taints that the node should have, given its conditions and spec. Taints that this controller does not
 * manage are preserved.
 */
export function desiredTaints(node: Observed<Node>, nowMs: number): DeepReadonly<Taint>[] {
  const existing = node.spec.taints ?? [];
  const desired: Taint[] = [];
  const add = (key: string, ...effects: string[]) => {
    for (const effect of effects) {
      const existingTaint = existing.find((taint) => taint.key === key && taint.effect === effect);
      desired.push(mutableCopy(existingTaint ?? { key, effect, timeAdded: rfc3339(nowMs) }));
    }
  };
  const ready = conditionOf(node, "Ready")?.status;
  if (ready === "Unknown") add(unreachableTaintKey, "NoSchedule", "NoExecute");
  else if (ready !== "True") add(notReadyTaintKey, "NoSchedule", "NoExecute");
  if (node.spec.unschedulable) add(unschedulableTaintKey, "NoSchedule");
  for (const [type, key] of Object.entries(taintKeyByCondition)) {
    const { status, message } = conditionOf(node, type) ?? {};
    if (status === "True") add(key, message?.endsWith(admitsPodsSuffix) ? "PreferNoSchedule" : "NoSchedule");
  }
  return [...existing.filter(({ key }) => !managedTaintKeys.has(key)), ...desired];
}

/** The conditions of a node that has stopped sending heartbeats. */
export function unknownConditions(node: Observed<Node>, nowMs: number): DeepReadonly<NodeCondition>[] {
  const now = rfc3339(nowMs);
  const others = (node.status.conditions ?? []).filter(({ type }) => !heartbeatConditions.includes(type));
  const unknown = heartbeatConditions.map((type): DeepReadonly<NodeCondition> => {
    const current = conditionOf(node, type);
    if (current?.status === "Unknown") return current;
    const [reason, message] =
      current === undefined
        ? ["NodeStatusNeverUpdated", "Kubelet never posted node status."]
        : ["NodeStatusUnknown", "Kubelet stopped posting node status."];
    const heartbeat = current?.lastHeartbeatTime ?? node.metadata.creationTimestamp;
    return { type, status: "Unknown", reason, message, lastHeartbeatTime: heartbeat, lastTransitionTime: now };
  });
  return [...others, ...unknown];
}

/**
 * Monitors node health. If a node stops renewing its Lease, its conditions become Unknown and its pods are marked not
 * ready, which removes them from endpoints. The node's taints are kept in sync with its conditions. Heartbeats are
 * timed with this process's clock, so clock skew on a node cannot make it appear lost. Evictions are in
 * taint_eviction.ts.
 */
export function runNodeLifecycleController(
  context: ControlContext & {
    /** Whether the leader has a connection to the named server. Returns undefined if the node is not a server. */
    readonly isServerReachable?: ((nodeName: string) => boolean | undefined) | undefined;
    /** Whether the node is one of the cluster's servers, connected or not. */
    readonly isServer?: ((nodeName: string) => boolean) | undefined;
    /** Whether the named agent is connected to any server. Returns undefined if the node is not an agent. */
    readonly isAgentConnected?: ((nodeName: string) => boolean | undefined) | undefined;
    /**
     * The node name of the leader, where this controller runs. That node is exempt from the frequent reachability
     * checks.
     */
    readonly leaderName?: string | undefined;
    /**
     * Whether connections to this address time out. Returns false if a connection is refused, because that shows that
     * the host is still up.
     */
    readonly isHostUnresponsive?: ((address: string) => Promise<boolean>) | undefined;
  },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock, isServerReachable = () => undefined, isHostUnresponsive } = context;
  const nodes = informers.of(nodeKind);
  const pods = informers.of(podKind);
  const nodeIndexName = "everyPodOfNode";
  pods.addIndex(nodeIndexName, (pod) => (pod.spec.nodeName ? [pod.spec.nodeName] : []));
  const events = eventRecorder(context, "node-controller");
  const queue = new WorkQueue(clock);
  /** The monotonic time of each node's last heartbeat. */
  const lastHeartbeatMs = new Map<string, number>();
  const lastRenewTimes = new Map<string, string>();
  /** The servers that were removed from the cluster. Their Node objects remain until a user deletes them. */
  const removedServers = new Set<string>();
  const recordHeartbeat = (name: string) => lastHeartbeatMs.set(name, clock.monotonicMs());

  nodes.on({
    add: (node) => {
      if (!lastHeartbeatMs.has(node.metadata.name)) recordHeartbeat(node.metadata.name);
      queue.add(keyOf(node));
    },
    update: (node, old) => {
      const heartbeatTimeOf = (each: Observed<Node>) => conditionOf(each, "Ready")?.lastHeartbeatTime;
      if (heartbeatTimeOf(node) !== heartbeatTimeOf(old)) recordHeartbeat(node.metadata.name);
      queue.add(keyOf(node));
    },
    delete: (node) => {
      lastHeartbeatMs.delete(node.metadata.name);
      lastRenewTimes.delete(node.metadata.name);
      removedServers.delete(node.metadata.name);
    },
  });
  /** Leases must be polled, because the API server keeps renewals in memory and sends no watch events for them. */
  const pollLease = async (name: string) => {
    try {
      const { spec } = await client.get(leaseKind, { namespace: leaseNamespace, name });
      if (spec.renewTime !== lastRenewTimes.get(name)) recordHeartbeat(name);
      if (spec.renewTime !== undefined) lastRenewTimes.set(name, spec.renewTime);
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
  };

  const reconcile: ControllerOptions["reconcile"] = async (name) => {
    let node = nodes.get(undefined, name);
    if (node === undefined) return;
    const agentConnected = context.isAgentConnected?.(name);
    const serverReachable = agentConnected === undefined ? isServerReachable(name) : undefined;
    if (agentConnected ?? serverReachable) recordHeartbeat(name);
    else if (agentConnected === undefined) await pollLease(name);
    const hasControlPlaneLabel = node.metadata.labels?.[controlPlaneLabel] !== undefined;
    // Detect a server that was removed from the cluster: its Node still has the control plane label, but it is no
    // longer known as a server or an agent. The first branch handles all other nodes.
    if (
      !hasControlPlaneLabel ||
      context.isServer?.(name) !== false ||
      (agentConnected ?? serverReachable) !== undefined
    )
      removedServers.delete(name);
    else if (!removedServers.has(name)) {
      // A removed server cannot renew its Lease, so skip the grace period.
      removedServers.add(name);
      lastHeartbeatMs.set(name, Number.NEGATIVE_INFINITY);
    }
    const msSinceHeartbeat = clock.monotonicMs() - (lastHeartbeatMs.get(name) ?? 0);
    const address = node.status.addresses?.find(({ type }) => type === "InternalIP")?.address;
    const isHostDown = async () => address !== undefined && (await isHostUnresponsive?.(address)) === true;
    const graceMs = agentConnected === undefined ? leaseGraceMs : agentGraceMs;
    const isLost =
      serverReachable === false
        ? msSinceHeartbeat >= serverGraceMs || (await isHostDown())
        : msSinceHeartbeat >= graceMs;
    if (isLost) {
      const conditions = unknownConditions(node, clock.now());
      if (!jsonEqual(conditions, node.status.conditions ?? [])) {
        const wasReady = conditionOf(node, "Ready")?.status === "True";
        const copy = mutableCopy(node);
        copy.status.conditions = mutableCopy(conditions);
        node = await client.updateStatus(nodeKind, copy);
        if (wasReady) events.report(node, "Normal", "NodeNotReady", `Node ${name} status is now: NodeNotReady`);
      }
    }
    const taints = desiredTaints(node, clock.now());
    if (!jsonEqual(taints, node.spec.taints ?? [])) {
      const { uid, resourceVersion } = node.metadata;
      const body = { metadata: { uid, resourceVersion }, spec: { taints: taints.length > 0 ? taints : null } };
      await client.patch(nodeKind, { name }, "application/merge-patch+json", body);
    }
    // Mark the pods as not ready only if Ready is Unknown. A kubelet that reports NotReady is still running, and
    // updates its pods' readiness itself.
    if (conditionOf(node, "Ready")?.status === "Unknown") await markPodsNotReady(name);
    if (agentConnected !== undefined) return { requeueAfterMs: agentPollMs };
    if (serverReachable === undefined || name === context.leaderName) return { requeueAfterMs: leasePollMs };
    return { requeueAfterMs: isLost ? lostServerPollMs : serverPollMs };
  };

  const markPodsNotReady = async (nodeName: string) => {
    for (const pod of pods.byIndex(nodeIndexName, nodeName)) {
      if (!isPodReady(pod)) continue;
      const copy = mutableCopy(pod);
      for (const condition of copy.status.conditions ?? []) {
        if (condition.type !== "Ready") continue;
        condition.status = "False";
        condition.lastTransitionTime = rfc3339(clock.now());
      }
      try {
        await client.updateStatus(podKind, copy);
        events.report(pod, "Warning", "NodeNotReady", "Node is not ready");
      } catch (error) {
        if (!isNotFound(error) && !isConflict(error)) throw error;
      }
    }
  };

  const synced = [nodes.synced, pods.synced];
  return runController({ ...context, name: "node-lifecycle-controller", queue, synced, reconcile }, signal);
}
