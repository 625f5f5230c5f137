import type { Client } from "../../client/client.ts";
import { syncedOrAborted } from "../../client/controller.ts";
import { Informers } from "../../client/informers.ts";
import { keyOf } from "../../client/object.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { podDisruptionBudgetKind } from "../../kinds/policy/pod_disruption_budget.ts";
import type { ControlContext } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";
import { isPodTerminal, type ObservedPod, podCondition } from "../pod_state.ts";
import { appLocality } from "./app_locality.ts";
import { ClusterState } from "./cluster_state.ts";
import { findFeasibleNodes, type Unschedulable } from "./filter.ts";
import { Nominations } from "./nominations.ts";
import { schedulerName, schedulingActions } from "./outcome.ts";
import type { ClusterChange, PluginFactory, SchedulerPlugin } from "./plugin.ts";
import { plugins as pluginFactories } from "./plugins.ts";
import { planPreemption, unschedulableMessage } from "./preemption.ts";
import { SchedulingQueue } from "./queue.ts";
import { bestNode } from "./score.ts";

/** Yield to the event loop after this many pods, because the same thread serves the API. */
const podsPerYield = 16;
const bindRetryMs = 1000;

export interface SchedulerOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

/** Runs the scheduler on dedicated informers until `signal` is aborted, and resolves when it has stopped. */
export async function startScheduler(options: SchedulerOptions, signal: AbortSignal): Promise<void> {
  const informers = new Informers(options);
  const running = runScheduler({ ...options, informers }, signal);
  informers.start(signal);
  await running;
  await informers.stopped();
}

/**
 * Schedules pending pods one at a time until `signal` is aborted. The filters are in plugins.ts, scoring in score.ts,
 * and preemption in preemption.ts. An unschedulable pod is retried when a plugin that rejected it finds that a cluster
 * change may have made it schedulable.
 */
export async function runScheduler(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { informers, clock } = context;
  const pods = informers.of(podKind);
  const nodes = informers.of(nodeKind);
  const namespaces = informers.of(namespaceKind);
  const budgets = informers.of(podDisruptionBudgetKind);
  const nearApp = appLocality(informers);
  const state = new ClusterState();
  const queue = new SchedulingQueue(clock);
  const nominations = new Nominations();
  const actions = schedulingActions(context, signal);
  /** The UIDs of pods that were assigned a node, but whose binding is not in the cache yet. */
  const assumed = new Set<string>();

  const createPlugin = (makePlugin: PluginFactory): SchedulerPlugin => {
    let name = "";
    const retry = (isAffected: (pod: ObservedPod) => boolean = () => true, { skipBackoff = false } = {}) =>
      queue.wake((key, rejectedBy) => {
        const pod = rejectedBy.has(name) ? pods.byKey(key) : undefined;
        return pod !== undefined && isAffected(pod);
      }, skipBackoff);
    const plugin = makePlugin({ ...context, retry });
    name = plugin.name;
    return plugin;
  };
  const plugins = pluginFactories.map(createPlugin);

  const onClusterChange = (change: ClusterChange) =>
    queue.wake((key, rejectedBy) => {
      const pod = pods.byKey(key);
      if (pod === undefined) return false;
      // If no plugin rejected the pod, it was unschedulable because the cluster had no nodes.
      if (rejectedBy.size === 0) return change.kind === "node";
      return plugins.some((plugin) => rejectedBy.has(plugin.name) && mayMakeSchedulable(plugin, pod, change));
    }, /* skipBackoff */ change.kind === "node");

  const trackPod = (pod: ObservedPod) => {
    const { uid } = pod.metadata;
    if (pod.spec.nodeName || isPodTerminal(pod)) assumed.delete(uid);
    if (!awaitsScheduling(pod)) queue.remove(keyOf(pod));
    else if (!assumed.has(uid)) queue.add(keyOf(pod), uid, pod.spec.priority ?? 0);
    const { nodeName } = pod.spec;
    if (nodeName && !isPodTerminal(pod)) state.setPod(pod, nodeName);
    else if (!assumed.has(uid)) state.removePod(uid);
    if (!awaitsScheduling(pod)) nominations.remove(uid);
  };
  const ifOccupyingNode = (pod: ObservedPod) => (pod.spec.nodeName && !isPodTerminal(pod) ? pod : undefined);
  pods.on({
    add: (pod) => {
      trackPod(pod);
      const { nominatedNodeName } = pod.status;
      if (awaitsScheduling(pod) && nominatedNodeName) nominations.set(pod, nominatedNodeName);
      if (ifOccupyingNode(pod)) onClusterChange({ kind: "pod", before: undefined, after: pod });
    },
    update: (pod, old) => {
      trackPod(pod);
      if (awaitsScheduling(pod) && !jsonEqual(pendingPodFields(pod), pendingPodFields(old)))
        queue.onPodChanged(keyOf(pod));
      const before = ifOccupyingNode(old);
      const after = ifOccupyingNode(pod);
      if (!jsonEqual(before && boundPodFields(before), after && boundPodFields(after)))
        onClusterChange({ kind: "pod", before, after });
    },
    delete: (pod) => {
      const { uid } = pod.metadata;
      const podThatFreedResources = ifOccupyingNode(pod) ?? nominations.remove(uid);
      assumed.delete(uid);
      state.removePod(uid);
      queue.remove(keyOf(pod));
      if (podThatFreedResources) onClusterChange({ kind: "pod", before: podThatFreedResources, after: undefined });
    },
  });
  nodes.on({
    add: (node) => {
      state.setNode(node);
      onClusterChange({ kind: "node", before: undefined, after: node });
    },
    update: (node, old) => {
      state.setNode(node);
      const relevantFields = ({ spec, status, metadata }: typeof node) => [
        spec,
        status.allocatable,
        metadata.labels,
        metadata.deletionTimestamp,
      ];
      if (!jsonEqual(relevantFields(node), relevantFields(old)))
        onClusterChange({ kind: "node", before: old, after: node });
    },
    delete: (node) => {
      state.removeNode(node.metadata.name);
      onClusterChange({ kind: "node", before: node, after: undefined });
    },
  });

  const assumeAndBind = async (pod: ObservedPod, nodeName: string) => {
    const { uid } = pod.metadata;
    assumed.add(uid);
    state.setPod(pod, nodeName);
    nominations.remove(uid);
    const reservations = plugins.flatMap((plugin) => {
      const reservation = plugin.reserve?.(pod, nodeName);
      return reservation ? [{ pluginName: plugin.name, reservation }] : [];
    });
    if (await actions.bind(pod, nodeName, reservations)) return;
    // The bind request failed, but the informer may have seen the pod get bound or deleted in the meantime. In that
    // case, the pod is no longer in `assumed`, and there is nothing to undo.
    if (!assumed.delete(uid)) return;
    state.removePod(uid);
    onClusterChange({ kind: "pod", before: pod, after: undefined });
    clock.schedule(bindRetryMs, () => {
      const latest = pods.byKey(keyOf(pod));
      if (latest !== undefined) trackPod(latest);
    });
  };

  const handleUnschedulable = async (pod: ObservedPod, rejection: Unschedulable) => {
    const previousNomination = nominations.nodeOf(pod);
    const plan =
      rejection.filterFailures.size > 0
        ? planPreemption(pod, rejection, {
            nodes: nominations.addToViews(state.views, pod),
            plugins,
            budgets: budgets.list(),
            nominatedNodeName: previousNomination,
          })
        : undefined;
    if (plan?.nodeName === undefined) {
      const nominatedNode = plan?.isWaitingForVictims ? previousNomination : undefined;
      if (nominatedNode === undefined) nominations.remove(pod.metadata.uid);
      await actions.reportUnschedulable(pod, unschedulableMessage(rejection, plan), nominatedNode);
      return;
    }
    const outrankedPods = nominations.outrankedBy(pod, plan.nodeName);
    nominations.set(pod, plan.nodeName);
    await Promise.all(
      outrankedPods.map((other) => {
        nominations.remove(other.metadata.uid);
        queue.onPodChanged(keyOf(other));
        return actions.clearNomination(other);
      }),
    );
    await actions.reportUnschedulable(pod, unschedulableMessage(rejection, plan), plan.nodeName);
    if (!(await actions.preempt(pod, plan))) queue.onPodChanged(keyOf(pod));
  };

  const close = () => queue.close();
  if (signal.aborted) close();
  else signal.addEventListener("abort", close, { once: true });
  await syncedOrAborted([informers.synced()], signal);
  const labelsOf = (namespace: string) => namespaces.get(undefined, namespace)?.metadata.labels;
  for (let attemptCount = 1; ; attemptCount++) {
    const key = await queue.next();
    if (key === undefined) return;
    const pod = pods.byKey(key);
    if (pod === undefined || !awaitsScheduling(pod) || assumed.has(pod.metadata.uid)) continue;
    const { views } = state;
    const { feasibleNodes, rejection } = findFeasibleNodes(pod, views, plugins, nominations.competingWith(pod));
    if (rejection) {
      queue.markUnschedulable(key, rejection.rejectedBy);
      void handleUnschedulable(pod, rejection);
    } else {
      const nominatedNode = nominations.nodeOf(pod);
      const best =
        feasibleNodes.find(({ node }) => node.metadata.name === nominatedNode) ??
        bestNode(pod, nearApp(pod, feasibleNodes, views), views, labelsOf);
      if (best) void assumeAndBind(pod, best.node.metadata.name);
    }
    if (attemptCount % podsPerYield === 0) await sleep(clock, 0, signal);
  }
}

function mayMakeSchedulable(plugin: SchedulerPlugin, pod: ObservedPod, change: ClusterChange): boolean {
  if (plugin.mayMakeSchedulable) return plugin.mayMakeSchedulable(pod, change);
  return change.kind === "node" || change.after === undefined;
}

/** The fields of a pending pod that affect where it can be scheduled. */
function pendingPodFields({ metadata, spec }: ObservedPod) {
  return [metadata.labels, spec];
}

/** The fields of a bound pod that can affect whether other pods are schedulable. */
function boundPodFields(pod: ObservedPod) {
  const { labels, generation, deletionTimestamp } = pod.metadata;
  return [labels, generation, deletionTimestamp, podCondition(pod, "PodResizePending")?.reason];
}

function awaitsScheduling(pod: ObservedPod): boolean {
  return (
    !pod.spec.nodeName &&
    !isPodTerminal(pod) &&
    pod.metadata.deletionTimestamp === undefined &&
    (pod.spec.schedulerName ?? schedulerName) === schedulerName &&
    (pod.spec.schedulingGates ?? []).length === 0
  );
}
