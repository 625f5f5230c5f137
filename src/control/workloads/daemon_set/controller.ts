import { type ControllerOptions, runController } from "../../../client/controller.ts";
import { keyOf, splitKey } from "../../../client/object.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { controllerRevisionKind } from "../../../kinds/apps/controller_revision.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { type Node, nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { matchesSelector } from "../../../kinds/meta/label_selector.ts";
import { type ControlContext, eventRecorder } from "../../context.ts";
import { Expectations } from "../../expectations.ts";
import { jsonEqual } from "../../json_equal.ts";
import { enqueueOwnersOnChange } from "../../owner_events.ts";
import { applyOwnershipPlan, indexOwnershipCandidates, planOwnership } from "../../ownership.ts";
import { PodControl } from "../../pod_control.ts";
import type { ObservedPod } from "../../pod_state.ts";
import { BackOff } from "../back_off.ts";
import { applyRevisionStep, excessRevisions, planRevision, type Revision, revisionHashLabel } from "../revisions.ts";
import { daemonPod, type ObservedDaemonSet } from "./nodes.ts";
import { type DaemonSetPlan, planDaemonSet } from "./plan.ts";

/** Runs a DaemonSet's pod on each eligible node. The decisions are in plan.ts. */
export function runDaemonSetController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const sets = informers.of(daemonSetKind);
  const pods = informers.of(podKind);
  const nodes = informers.of(nodeKind);
  const revisions = informers.of(controllerRevisionKind);
  const podsFor = indexOwnershipCandidates(pods);
  const revisionsFor = indexOwnershipCandidates(revisions);
  const events = eventRecorder(context, "daemonset-controller");
  const queue = new WorkQueue(clock);
  const expectations = new Expectations(pods);
  const control = new PodControl(context, events, expectations);
  const replacementBackOff = new BackOff(1000, 15 * 60_000);

  enqueueOwnersOnChange({
    queue,
    kind: daemonSetKind,
    owners: sets,
    owned: pods,
    mayAdopt: (set, { metadata }) => matchesSelector(set.spec.selector, metadata.labels),
  });
  const enqueueAll = () => {
    for (const set of sets.list()) queue.add(keyOf(set));
  };
  const schedulingFieldsOf = ({ metadata, spec }: Observed<Node>) => [metadata.labels, spec.taints];
  nodes.on({
    add: enqueueAll,
    update: (node, old) => {
      if (!jsonEqual(schedulingFieldsOf(node), schedulingFieldsOf(old))) enqueueAll();
    },
    delete: enqueueAll,
  });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const { namespace, name } = splitKey(key);
    const set = sets.get(namespace, name);
    if (set === undefined) {
      control.forget(key);
      return;
    }
    // Check that the cache shows the pods that were just created. Otherwise they would look missing and be created
    // again.
    const isCacheCurrent = await control.areExpectationsSatisfied(key);
    const { selector, template } = set.spec;
    const podOwnership = planOwnership(set, selector, podsFor(set));
    const revisionOwnership = planOwnership(set, selector, revisionsFor(set));
    const didChangePods = await applyOwnershipPlan(client, daemonSetKind, set, podKind, podOwnership);
    const didChangeRevisions = await applyOwnershipPlan(
      client,
      daemonSetKind,
      set,
      controllerRevisionKind,
      revisionOwnership,
    );
    if (didChangePods || didChangeRevisions) return;
    if (!isCacheCurrent) return { requeueAfterMs: 1000 };
    const { revision, collisionCount } = await applyRevisionStep(
      client,
      { set, template, hashLabel: revisionHashLabel, collisionCount: set.status.collisionCount ?? 0 },
      planRevision(template, revisionOwnership.owned),
    );
    const hash = revision.metadata.labels?.[revisionHashLabel] ?? revision.metadata.name;
    const plan = planDaemonSet({
      set,
      nodes: nodes.list(),
      pods: podOwnership.owned,
      hash,
      collisionCount,
      isTerminating: ({ metadata }) =>
        metadata.deletionTimestamp !== undefined || expectations.isBeingDeleted(metadata.uid),
      nowMs: clock.now(),
    });
    const waitMs = await execute(set, plan, hash);
    await trimHistory(set, revision, revisionOwnership.owned, podOwnership.owned);
    const waits = [waitMs, plan.requeueAfterMs].filter((ms) => ms !== undefined);
    return { requeueAfterMs: waits.length > 0 ? Math.min(...waits) : undefined };
  };

  /**
   * Executes the plan, and writes the status even if a step fails. Returns the remaining back-off before the next
   * terminated pod may be replaced.
   */
  const execute = async (set: ObservedDaemonSet, plan: DaemonSetPlan, hash: string) => {
    let waitMs: number | undefined;
    try {
      const terminated: ObservedPod[] = [];
      for (const { pod, nodeName } of plan.replace) {
        const backoffKey = `${set.metadata.uid}/${set.metadata.generation}/${nodeName}`;
        const delayMs = replacementBackOff.remainingDelayMs(backoffKey, clock.monotonicMs());
        if (delayMs > 0) {
          waitMs = Math.min(waitMs ?? delayMs, delayMs);
          continue;
        }
        replacementBackOff.record(backoffKey, clock.monotonicMs());
        reportTerminated(set, pod, nodeName);
        terminated.push(pod);
      }
      await control.deleteAll(set, [...plan.remove, ...terminated]);
      const podsToCreate = plan.create.map((nodeName) => daemonPod(set, hash, nodeName));
      const { error } = await control.create(set, podsToCreate);
      if (error !== undefined) throw error;
    } finally {
      if (!jsonEqual(plan.status, set.status))
        await client.updateStatus(daemonSetKind, { ...mutableCopy(set), status: plan.status });
    }
    return waitMs;
  };

  const reportTerminated = (set: ObservedDaemonSet, { metadata, status }: ObservedPod, nodeName: string) => {
    const description = `daemon pod ${metadata.namespace}/${metadata.name} on node ${nodeName}, will try to`;
    if (status.phase === "Failed")
      events.report(set, "Warning", "FailedDaemonPod", `Found failed ${description} kill it`);
    else events.report(set, "Normal", "SucceededDaemonPod", `Found succeeded ${description} delete it`);
  };

  const trimHistory = async (
    set: ObservedDaemonSet,
    currentRevision: Revision,
    history: readonly Revision[],
    ownedPods: readonly ObservedPod[],
  ) => {
    const liveHashes = new Set(ownedPods.map(({ metadata }) => metadata.labels?.[revisionHashLabel]));
    const oldRevisions = history.filter(({ metadata }) => metadata.uid !== currentRevision.metadata.uid);
    const isLive = ({ metadata }: Revision) => liveHashes.has(metadata.labels?.[revisionHashLabel]);
    for (const { metadata } of excessRevisions(oldRevisions, set.spec.revisionHistoryLimit, isLive))
      await client.delete(controllerRevisionKind, metadata, { preconditions: { uid: metadata.uid } });
  };

  const synced = [sets.synced, pods.synced, nodes.synced, revisions.synced];
  return runController({ ...context, name: "daemonset-controller", queue, synced, workers: 2, reconcile }, signal);
}
