import { milliValue, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { isPodReady, type ObservedPod, podCondition } from "../pod_state.ts";
import { podRequests } from "../scheduler/requests.ts";

/** One metric of one pod. */
export interface Reading {
  /** The value in milli-units. */
  readonly milli: number;
  readonly atMs: number;
  /** The length of the sampling window. */
  readonly windowMs: number;
}

/** The readings of one metric, keyed by pod name. */
export type Readings = ReadonlyMap<string, Reading>;

/** How far the metric may deviate from the target without scaling, as a fraction of the target. */
export interface Tolerance {
  readonly up: number;
  readonly down: number;
}

export interface PerPodMetricTarget {
  /** The resource name, such as "cpu". Absent for custom metrics. */
  readonly resource?: string;
  /** The target per pod: a value in milli-units, or a percentage of its requests. */
  readonly average: { readonly milli: number } | { readonly percent: number };
  /** If set, only this container's usage and requests are used. */
  readonly container?: string;
  readonly tolerance: Tolerance;
}

export interface ReplicaCalculation {
  readonly replicas: number;
  /** The average per pod, in milli-units. */
  readonly averageMilli: number;
  /** The utilization, as a percentage of the requests. */
  readonly percent?: number;
}

/** The CPU initialization period, during which a starting pod's CPU usage is not representative. */
const cpuInitializationMs = 300_000;
const initialReadinessDelayMs = 30_000;

/**
 * Returns the replica count that would bring the average usage per pod to its target. Unready pods and pods without
 * metrics are counted conservatively, so that they can only make the change smaller:
 * - When scaling up, both count as idle.
 * - When scaling down, pods without metrics count as fully loaded.
 * Throws with Kubernetes' message if there are no usable metrics.
 */
export function replicasForPodMetrics(
  target: PerPodMetricTarget,
  currentReplicas: number,
  pods: readonly ObservedPod[],
  readings: Readings,
  nowMs: number,
): ReplicaCalculation {
  if (pods.length === 0) throw new Error("no pods returned by selector while calculating replica count");
  const usageByPod = new Map([...readings].map(([name, { milli }]) => [name, milli]));
  const { readyCount, unready, missing, ignored } = groupPods(target, pods, readings, nowMs);
  for (const { metadata } of [...ignored, ...unready]) usageByPod.delete(metadata.name);
  if (usageByPod.size === 0) throw new Error("did not receive metrics for targeted pods (pods might be unready)");
  const requests = "percent" in target.average ? requestsOf(target, pods) : undefined;
  const { ratio, ...measured } = compareWithTarget(target, usageByPod, requests);

  const podsAssumedIdle = ratio > 1 ? unready : [];
  const result = (replicas: number): ReplicaCalculation => ({ replicas, ...measured });
  if (podsAssumedIdle.length === 0 && missing.length === 0)
    return result(isWithinTolerance(target.tolerance, ratio) ? currentReplicas : Math.ceil(ratio * readyCount));

  for (const { metadata } of missing) {
    if (ratio < 1) usageByPod.set(metadata.name, usageAtFullLoad(target, requests?.get(metadata.name) ?? 0));
    else if (ratio > 1) usageByPod.set(metadata.name, 0);
  }
  for (const { metadata } of podsAssumedIdle) usageByPod.set(metadata.name, 0);
  const { ratio: adjustedRatio } = compareWithTarget(target, usageByPod, requests);
  const changesDirection = (ratio < 1 && adjustedRatio > 1) || (ratio > 1 && adjustedRatio < 1);
  if (isWithinTolerance(target.tolerance, adjustedRatio) || changesDirection) return result(currentReplicas);
  const replicas = Math.ceil(adjustedRatio * usageByPod.size);
  return result(
    (adjustedRatio < 1 && replicas > currentReplicas) || (adjustedRatio > 1 && replicas < currentReplicas)
      ? currentReplicas
      : replicas,
  );
}

export function isWithinTolerance({ up, down }: Tolerance, ratio: number): boolean {
  return 1 - down <= ratio && ratio <= 1 + up;
}

/** The replica count for an object or external metric: the number of ready pods times the ratio of value to target. */
export function replicasByRatio(
  ratio: number,
  currentReplicas: number,
  pods: readonly ObservedPod[],
  tolerance: Tolerance,
): number {
  if (currentReplicas === 0) return Math.ceil(ratio);
  if (isWithinTolerance(tolerance, ratio)) return currentReplicas;
  if (pods.length === 0)
    throw new Error("unable to calculate ready pods: no pods returned by selector while calculating replica count");
  return Math.ceil(ratio * pods.filter((pod) => pod.status.phase === "Running" && isPodReady(pod)).length);
}

function groupPods({ resource }: PerPodMetricTarget, pods: readonly ObservedPod[], readings: Readings, nowMs: number) {
  const unready: ObservedPod[] = [];
  const missing: ObservedPod[] = [];
  const ignored: ObservedPod[] = [];
  let readyCount = 0;
  for (const pod of pods) {
    const reading = readings.get(pod.metadata.name);
    if (pod.metadata.deletionTimestamp !== undefined || pod.status.phase === "Failed") ignored.push(pod);
    else if (pod.status.phase === "Pending") unready.push(pod);
    else if (reading === undefined) missing.push(pod);
    else if (resource === "cpu" && isStarting(pod, reading, nowMs)) unready.push(pod);
    else readyCount++;
  }
  return { readyCount, unready, missing, ignored };
}

function isStarting(pod: ObservedPod, { atMs, windowMs }: Reading, nowMs: number): boolean {
  const condition = podCondition(pod, "Ready");
  const startMs = timeMs(pod.status.startTime);
  if (condition === undefined || startMs === undefined) return true;
  const readyTransitionMs = timeMs(condition.lastTransitionTime) ?? 0;
  const isUnready = condition.status === "False";
  if (startMs + cpuInitializationMs > nowMs) return isUnready || atMs < readyTransitionMs + windowMs;
  // After the initialization period, a pod counts as starting only if it was never ready. That is assumed if its Ready
  // condition has been False since shortly after the pod started.
  return isUnready && startMs + initialReadinessDelayMs > readyTransitionMs;
}

function compareWithTarget(
  { average }: PerPodMetricTarget,
  usageByPod: ReadonlyMap<string, number>,
  requests: ReadonlyMap<string, number> | undefined,
): { readonly ratio: number; readonly averageMilli: number; readonly percent?: number } {
  const countedPods = [...usageByPod].filter(([name]) => requests === undefined || requests.has(name));
  const total = countedPods.reduce((sum, [, milli]) => sum + milli, 0);
  const averageMilli = Math.trunc(total / countedPods.length);
  if ("milli" in average) return { ratio: averageMilli / average.milli, averageMilli };
  const totalRequested = countedPods.reduce((sum, [name]) => sum + (requests?.get(name) ?? 0), 0);
  if (totalRequested === 0) throw new Error("no metrics returned matched known pods");
  const percent = Math.trunc((total * 100) / totalRequested);
  return { ratio: percent / average.percent, averageMilli, percent };
}

function usageAtFullLoad({ average }: PerPodMetricTarget, requested: number): number {
  return "milli" in average ? average.milli : Math.trunc((requested * Math.max(100, average.percent)) / 100);
}

/** The requests in milli-units, by pod name. */
function requestsOf(
  { resource = "", container }: PerPodMetricTarget,
  pods: readonly ObservedPod[],
): Map<string, number> {
  const requests = new Map<string, number>();
  for (const pod of pods) {
    const { name } = pod.metadata;
    const { containers, initContainers = [], resources } = pod.spec;
    if (container === undefined && Object.keys(resources?.requests ?? {}).length > 0) {
      const amount = podRequests(pod).get(resource);
      if (amount === undefined) throw new Error(`missing pod-level request for ${resource} in Pod ${name}`);
      requests.set(name, resource === "cpu" ? amount : amount * 1000);
      continue;
    }
    const longRunning = [...containers, ...initContainers.filter(({ restartPolicy }) => restartPolicy === "Always")];
    const selectedContainers = longRunning.filter((each) => container === undefined || each.name === container);
    if (selectedContainers.length === 0) throw new Error(`container ${container} not found in Pod ${name}`);
    let sum = 0;
    for (const each of selectedContainers) {
      const request = tryParseQuantity(each.resources?.requests?.[resource] ?? "");
      if (request === undefined)
        throw new Error(`missing request for ${resource} in container ${each.name} of Pod ${name}`);
      sum += milliValue(request);
    }
    requests.set(name, sum);
  }
  return requests;
}
