import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf, splitKey } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { rfc3339 } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import type { LabelSelector } from "../../kinds/meta/meta.ts";
import { budgetSelectsPod, withDisruptionAllowed } from "../../kinds/policy/disruption.ts";
import { podDisruptionBudgetKind } from "../../kinds/policy/pod_disruption_budget.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";
import type { ObservedPod } from "../pod_state.ts";
import { type Budget, isRelativeToDesiredReplicas, planBudget } from "./budget_plan.ts";
import { workloadSize } from "./workload_size.ts";

/** How long to wait before retrying if a workload's replica count could not be read. */
const retryMs = 300_000;

/**
 * Maintains the number of allowed disruptions in each PodDisruptionBudget's status. The API server decrements that
 * number with each eviction (api/registry/subresources/eviction.ts). If the expected number of pods is unknown, no
 * disruption is allowed. The arithmetic is in budget_plan.ts.
 */
export function runDisruptionController(
  context: ControlContext & { readonly kinds: KindRegistry },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock, kinds } = context;
  const budgets = informers.of(podDisruptionBudgetKind);
  const pods = informers.of(podKind);
  const events = eventRecorder(context, "controllermanager");
  const queue = new WorkQueue(clock);
  /** The UIDs of pods that were already reported as matching several budgets. */
  const reportedOverlaps = new Set<string>();

  const enqueue = (budget: Budget) => queue.add(keyOf(budget));
  budgets.on({ add: enqueue, update: enqueue });
  const enqueueMatchingBudgets = (pod: ObservedPod) => {
    const { namespace, name, uid } = pod.metadata;
    const matchingBudgets = budgets.list(namespace).filter((budget) => budgetSelectsPod(budget, pod));
    for (const budget of matchingBudgets) enqueue(budget);
    if (matchingBudgets.length < 2 || reportedOverlaps.has(uid)) return;
    reportedOverlaps.add(uid);
    events.report(
      pod,
      "Warning",
      "MultiplePodDisruptionBudgets",
      `Pod "${namespace}"/"${name}" matches multiple PodDisruptionBudgets.  Chose "${matchingBudgets[0]?.metadata.name}" arbitrarily.`,
    );
  };
  pods.on({
    add: enqueueMatchingBudgets,
    update(pod, old) {
      if (!jsonEqual(pod.metadata.labels, old.metadata.labels)) enqueueMatchingBudgets(old);
      enqueueMatchingBudgets(pod);
    },
    delete(pod) {
      enqueueMatchingBudgets(pod);
      reportedOverlaps.delete(pod.metadata.uid);
    },
  });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const { namespace, name } = splitKey(key);
    const budget = budgets.get(namespace, name);
    if (budget === undefined) return;
    const protectedPods = pods.list(namespace).filter((pod) => budgetSelectsPod(budget, pod));
    if (protectedPods.length === 0) events.report(budget, "Normal", "NoPods", "No matching pods found");
    let desiredReplicas = 0;
    if (isRelativeToDesiredReplicas(budget)) {
      try {
        const size = await workloadSize(client, kinds, protectedPods);
        desiredReplicas = size.desiredReplicas;
        if (size.unmanagedPodNames.length > 0)
          events.report(budget, "Warning", "UnmanagedPods", unmanagedPodsMessage(budget));
      } catch (error) {
        const errorMessage = describeError(error);
        events.report(
          budget,
          "Warning",
          "CalculateExpectedPodCountFailed",
          `Failed to calculate the number of expected pods: ${errorMessage}`,
        );
        await writeStatus(
          budget,
          withDisruptionAllowed({ ...budget.status, disruptionsAllowed: 0 }, rfc3339(clock.now()), errorMessage),
        );
        return { requeueAfterMs: retryMs };
      }
    }
    const plan = planBudget(budget, protectedPods, desiredReplicas, clock.now());
    for (const pod of plan.notEvictedPods)
      events.report(
        pod,
        "Warning",
        "NotDeleted",
        `Pod was expected by PDB ${namespace}/${name} to be deleted but it wasn't`,
      );
    await writeStatus(budget, plan.status);
    return { requeueAfterMs: plan.requeueAfterMs };
  };

  const writeStatus = async (budget: Budget, status: Budget["status"]) => {
    if (jsonEqual(status, budget.status)) return;
    const copy = mutableCopy(budget);
    copy.status = mutableCopy(status);
    await client.updateStatus(podDisruptionBudgetKind, copy);
  };

  const synced = [budgets.synced, pods.synced];
  return runController({ ...context, name: "disruption-controller", queue, synced, reconcile }, signal);
}

function unmanagedPodsMessage({ spec }: Budget): string {
  return `Pods selected by this PodDisruptionBudget (selector: ${formatSelectorAsGo(spec.selector)}) were found to be unmanaged. As a result, the status of the PDB cannot be calculated correctly, which may result in undefined behavior. To account for these pods please set ".spec.minAvailable" field of the PDB to an integer value.`;
}

/** Formats a selector as Go prints it, so that the event matches Kubernetes' text when users search for it. */
function formatSelectorAsGo({ matchLabels = {}, matchExpressions = [] }: DeepReadonly<LabelSelector> = {}): string {
  const labels = Object.entries(matchLabels)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => `${key}: ${value},`);
  const expressions = matchExpressions.map(
    ({ key, operator, values = [] }) =>
      `LabelSelectorRequirement{Key:${key},Operator:${operator},Values:[${values.join(" ")}],},`,
  );
  return `&LabelSelector{MatchLabels:map[string]string{${labels.join("")}},MatchExpressions:[]LabelSelectorRequirement{${expressions.join("")}},}`;
}
