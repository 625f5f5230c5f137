import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf, splitKey } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { rfc3339 } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { HorizontalPodAutoscaler, HorizontalPodAutoscalerStatus } from "../../kinds/autoscaling/autoscaler.ts";
import { horizontalPodAutoscalerKind } from "../../kinds/autoscaling/horizontal_pod_autoscaler.ts";
import type { Scale } from "../../kinds/autoscaling/scale.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { type AnyKind, mutableCopy, type Observed } from "../../kinds/kind.ts";
import { matchesLabels, parseLabelSelector, SelectorError } from "../../kinds/meta/label_selector.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";
import type { ObservedPod } from "../pod_state.ts";
import {
  type AutoscalerProblem,
  decideWithoutMetrics,
  hasScaledToZeroCondition,
  planAutoscaler,
  setCondition,
  toleranceOf,
  updateScaledToZeroCondition,
} from "./autoscaler_plan.ts";
import { type Proposal, proposeByMetric } from "./metric_proposal.ts";
import { MetricsClient, type MetricsContext, noMatchMessage } from "./metrics.ts";
import { recordInHistory, type ScalingHistory } from "./scaling_limits.ts";

const syncPeriodMs = 15_000;

/**
 * Scales any resource with a scale subresource, including custom resources, to match its load. autoscaler_plan.ts makes
 * the decision; this loop fetches the metrics and applies the result.
 */
export function runAutoscalerController(
  context: ControlContext & Omit<MetricsContext, "client">,
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock, kinds } = context;
  const autoscalers = informers.of(horizontalPodAutoscalerKind);
  const pods = informers.of(podKind);
  const events = eventRecorder(context, "horizontal-pod-autoscaler");
  const queue = new WorkQueue(clock);
  const metrics = new MetricsClient(context);
  const histories = new Map<string, ScalingHistory>();
  /** The last known selector of each autoscaler's target. */
  const selectors = new Map<string, string>();

  const enqueue = (autoscaler: Observed<HorizontalPodAutoscaler>) => queue.add(keyOf(autoscaler));
  autoscalers.on({
    // Delay the first reconcile of a new autoscaler, because its target may not exist yet or have no metrics.
    add: (autoscaler) => {
      const ageMs = clock.now() - (timeMs(autoscaler.metadata.creationTimestamp) ?? 0);
      queue.addAfter(keyOf(autoscaler), Math.min(syncPeriodMs, syncPeriodMs - ageMs));
    },
    // Ignore status updates. Each reconcile can write the status, so reacting to them could cause a loop.
    update: (autoscaler, old) => {
      if (!jsonEqual(autoscaler.spec, old.spec) || autoscaler.metadata.uid !== old.metadata.uid) enqueue(autoscaler);
    },
    delete: enqueue,
  });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const autoscaler = autoscalers.byKey(key);
    if (autoscaler === undefined || autoscaler.metadata.deletionTimestamp !== undefined) {
      histories.delete(key);
      selectors.delete(key);
      return;
    }
    await sync(key, autoscaler);
    return { requeueAfterMs: syncPeriodMs };
  };

  const sync = async (key: string, observed: Observed<HorizontalPodAutoscaler>) => {
    let autoscaler = observed;
    const { spec, metadata } = autoscaler;
    const target = { namespace: metadata.namespace, name: spec.scaleTargetRef.name };
    let kind: AnyKind;
    let scale: DeepReadonly<Scale>;
    try {
      kind = targetKindOf(autoscaler);
      scale = await client.getScale(kind, target);
    } catch (error) {
      await reportGetScaleFailure(autoscaler, error);
      return;
    }
    const currentReplicas = scale.spec?.replicas ?? 0;
    const selector = scale.status?.selector ?? "";
    selectors.set(key, selector);
    const nowMs = clock.now();
    const history = histories.get(key) ?? { proposals: [{ atMs: nowMs, replicas: currentReplicas }], changes: [] };
    const canSkipMetrics = decideWithoutMetrics(autoscaler, currentReplicas) !== undefined;
    const { targetPods, problem } = canSkipMetrics ? { targetPods: [] } : findPods(metadata.namespace ?? "", selector);
    const proposals = canSkipMetrics || problem ? [] : await proposeReplicas(autoscaler, scale, targetPods);
    const plan = planAutoscaler({ autoscaler, currentReplicas, proposals, problem, history, nowMs });
    for (const { type, reason, message } of plan.events) events.report(autoscaler, type, reason, message);

    const { conditions, replicas = currentReplicas, reason } = plan;
    const shouldRescale = replicas !== currentReplicas;
    // If a user has scaled the target up from zero, set the ScaledToZero condition to False. This matters if the user
    // later pauses autoscaling by setting the replicas to zero. With a stale True condition, the autoscaler would
    // mistake that pause for its own scale-down, and would keep autoscaling.
    if (currentReplicas > 0 && replicas > 0 && hasScaledToZeroCondition(conditions))
      updateScaledToZeroCondition(conditions, currentReplicas, nowMs);
    if (shouldRescale && replicas === 0) {
      // Write the ScaledToZero condition before scaling. A target that is at zero without this condition looks paused
      // by a user, so it would never be scaled up again.
      updateScaledToZeroCondition(conditions, 0, nowMs);
      autoscaler = await writeStatus(autoscaler, {
        ...mutableCopy(autoscaler.status),
        conditions: mutableCopy(conditions),
      });
    }
    if (shouldRescale) {
      try {
        await client.scale(kind, target, replicas);
      } catch (error) {
        const errorText = describeError(error);
        events.report(
          autoscaler,
          "Warning",
          "FailedRescale",
          `New size: ${replicas}; reason: ${reason}; error: ${errorText}`,
        );
        const message = `the HPA controller was unable to update the target scale: ${errorText}`;
        setCondition(conditions, { type: "AbleToScale", status: "False", reason: "FailedUpdateScale", message }, nowMs);
        await writeStatus(autoscaler, { ...mutableCopy(autoscaler.status), currentReplicas, conditions });
        return;
      }
      const message = `the HPA controller was able to update the target scale to ${replicas}`;
      setCondition(conditions, { type: "AbleToScale", status: "True", reason: "SucceededRescale", message }, nowMs);
      updateScaledToZeroCondition(conditions, replicas, nowMs);
      events.report(autoscaler, "Normal", "SuccessfulRescale", `New size: ${replicas}; reason: ${reason}`);
    }
    histories.set(key, recordInHistory(history, nowMs, plan.proposedReplicas, replicas - currentReplicas));
    const { lastScaleTime, desiredReplicas } = autoscaler.status;
    await writeStatus(autoscaler, {
      ...(shouldRescale ? { lastScaleTime: rfc3339(nowMs) } : lastScaleTime === undefined ? {} : { lastScaleTime }),
      currentReplicas,
      desiredReplicas: plan.replicas ?? desiredReplicas,
      ...(plan.metrics === undefined ? {} : { currentMetrics: plan.metrics }),
      conditions,
    });
  };

  const targetKindOf = ({ spec }: Observed<HorizontalPodAutoscaler>): AnyKind => {
    const { apiVersion = "", kind } = spec.scaleTargetRef;
    const group = apiVersion.includes("/") ? apiVersion.slice(0, apiVersion.indexOf("/")) : "";
    const found =
      kinds.byKind(apiVersion, kind) ?? kinds.kinds.find((each) => each.kind === kind && each.group === group);
    if (found === undefined) throw new Error(noMatchMessage(kind, group));
    return found;
  };

  /**
   * Finds the target's pods. Returns a problem if the selector is invalid, or if another autoscaler also selects any of
   * those pods.
   */
  const findPods = (
    namespace: string,
    selector: string,
  ): { readonly targetPods: readonly ObservedPod[]; readonly problem?: AutoscalerProblem } => {
    const fail = (reason: string, message: string, conditionMessage = message) => ({
      targetPods: [],
      problem: { reason, message, conditionMessage },
    });
    if (selector === "")
      return fail("SelectorRequired", "selector is required", "the HPA target's scale is missing a selector");
    try {
      const requirements = parseLabelSelector(selector);
      const targetPods = pods.list(namespace).filter(({ metadata }) => matchesLabels(requirements, metadata.labels));
      const matchingAutoscalerKeys = [...selectors].flatMap(([key, other]) => {
        if (other === "" || splitKey(key).namespace !== namespace) return [];
        const otherRequirements = parseLabelSelector(other);
        return targetPods.some(({ metadata }) => matchesLabels(otherRequirements, metadata.labels)) ? [key] : [];
      });
      if (matchingAutoscalerKeys.length < 2) return { targetPods };
      const message = `pods by selector ${selector} are controlled by multiple HPAs: [${matchingAutoscalerKeys.sort().join(" ")}]`;
      return fail("AmbiguousSelector", message);
    } catch (error) {
      if (!(error instanceof SelectorError)) throw error;
      const message = `couldn't convert selector into a corresponding internal selector object: ${error.message}`;
      return fail("InvalidSelector", message);
    }
  };

  const proposeReplicas = (
    { spec, metadata }: Observed<HorizontalPodAutoscaler>,
    scale: DeepReadonly<Scale>,
    targetPods: readonly ObservedPod[],
  ): Promise<Proposal[]> => {
    const scaleTarget = {
      namespace: metadata.namespace ?? "",
      selector: scale.status?.selector ?? "",
      pods: targetPods,
      specReplicas: scale.spec?.replicas ?? 0,
      statusReplicas: scale.status?.replicas ?? 0,
      tolerance: toleranceOf(spec),
      nowMs: clock.now(),
    };
    return Promise.all((spec.metrics ?? []).map((metric) => proposeByMetric(metric, scaleTarget, metrics)));
  };

  const reportGetScaleFailure = async (autoscaler: Observed<HorizontalPodAutoscaler>, error: unknown) => {
    const errorText = describeError(error);
    events.report(autoscaler, "Warning", "FailedGetScale", errorText);
    const status = mutableCopy(autoscaler.status);
    const conditions = status.conditions ?? [];
    const message = `the HPA controller was unable to get the target's current scale: ${errorText}`;
    setCondition(conditions, { type: "AbleToScale", status: "False", reason: "FailedGetScale", message }, clock.now());
    await writeStatus(autoscaler, { ...status, conditions });
  };

  const writeStatus = async (autoscaler: Observed<HorizontalPodAutoscaler>, status: HorizontalPodAutoscalerStatus) => {
    const copy = mutableCopy(autoscaler);
    const { generation } = autoscaler.metadata;
    copy.status = generation === undefined ? status : { ...status, observedGeneration: generation };
    if (jsonEqual(copy.status, autoscaler.status)) return autoscaler;
    return await client.updateStatus(horizontalPodAutoscalerKind, copy);
  };

  const synced = [autoscalers.synced, pods.synced];
  return runController({ ...context, name: "horizontal-pod-autoscaler", queue, synced, workers: 5, reconcile }, signal);
}
