/** Summarizes a pod's status as `kubectl get pods` does. */
import type { ObjectMeta } from "../../meta/meta.ts";
import { timeMs } from "../../meta/timestamp.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { Container } from "./container.ts";
import type { PodSpec } from "./spec.ts";
import type { ContainerState, ContainerStatus, PodStatus } from "./status.ts";

/** The parts of a Pod that its table row needs. Every Observed<Pod> satisfies this type. */
export interface PodView {
  readonly metadata: DeepReadonly<ObjectMeta>;
  readonly spec: DeepReadonly<PodSpec>;
  readonly status: DeepReadonly<PodStatus>;
}

/** The values of the STATUS, READY and RESTARTS columns of `kubectl get pods`. */
export interface PodSummary {
  /** The STATUS column, such as "Running", "Init:0/1", "CrashLoopBackOff" or "Terminating". */
  readonly status: string;
  readonly ready: number;
  readonly total: number;
  readonly restarts: number;
  /** The time of the latest container restart, taken from `lastState.terminated.finishedAt`. */
  readonly lastRestart: string | undefined;
}

type Status = DeepReadonly<ContainerStatus>;

class RestartCounter {
  count = 0;
  last: string | undefined;

  add(status: Status): void {
    this.count += status.restartCount;
    const finishedAt = status.lastState?.terminated?.finishedAt;
    if (finishedAt !== undefined && (timeMs(finishedAt) ?? 0) > (timeMs(this.last) ?? 0)) this.last = finishedAt;
  }
}

function isSidecar(container: DeepReadonly<Container> | undefined): boolean {
  return container?.restartPolicy === "Always";
}

export function podSummary(pod: PodView): PodSummary {
  const { spec, status } = pod;
  const initContainers = spec.initContainers ?? [];
  const statuses = status.containerStatuses ?? [];
  let reason = status.reason || status.phase || "";
  if (
    status.conditions?.some(
      ({ type, reason: conditionReason }) => type === "PodScheduled" && conditionReason === "SchedulingGated",
    )
  )
    reason = "SchedulingGated";
  const total = spec.containers.length + initContainers.filter(isSidecar).length;
  let ready = 0;

  const restartsDuringInit = new RestartCounter();
  const restartsAfterInit = new RestartCounter();
  let isInitializing = false;
  for (const [index, containerStatus] of (status.initContainerStatuses ?? []).entries()) {
    restartsDuringInit.add(containerStatus);
    const isSidecarContainer = isSidecar(initContainers.find(({ name }) => name === containerStatus.name));
    if (isSidecarContainer) restartsAfterInit.add(containerStatus);
    const { terminated, waiting } = containerStatus.state ?? {};
    if (terminated?.exitCode === 0) continue;
    if (isSidecarContainer && containerStatus.started === true) {
      if (containerStatus.ready) ready++;
      continue;
    }
    isInitializing = true;
    if (terminated !== undefined) reason = `Init:${terminated.reason || exitText(terminated)}`;
    else if (waiting?.reason && waiting.reason !== "PodInitializing") reason = `Init:${waiting.reason}`;
    else reason = `Init:${index}/${initContainers.length}`;
    break;
  }

  const hasInitializedCondition = hasCondition(status, "Initialized");
  if (!isInitializing || hasInitializedCondition) {
    let hasRunningContainer = false;
    for (const containerStatus of [...statuses].reverse()) {
      restartsAfterInit.add(containerStatus);
      const { terminated, waiting, running: runningState } = containerStatus.state ?? {};
      if (waiting?.reason) reason = waiting.reason;
      else if (terminated !== undefined) reason = terminated.reason || exitText(terminated);
      else if (containerStatus.ready && runningState !== undefined) {
        hasRunningContainer = true;
        ready++;
      }
    }
    // Do not show "Completed" if one container has completed but another is still running.
    if (reason === "Completed" && hasRunningContainer) reason = hasCondition(status, "Ready") ? "Running" : "NotReady";
  }

  if (pod.metadata.deletionTimestamp !== undefined) {
    if (status.reason === "NodeLost") reason = "Unknown";
    else if (status.phase !== "Succeeded" && status.phase !== "Failed") reason = "Terminating";
  }
  const { count, last } = !isInitializing || hasInitializedCondition ? restartsAfterInit : restartsDuringInit;
  return { status: reason, ready, total, restarts: count, lastRestart: last };
}

function exitText({ signal, exitCode }: DeepReadonly<NonNullable<ContainerState["terminated"]>>): string {
  return signal ? `Signal:${signal}` : `ExitCode:${exitCode}`;
}

export function hasCondition(status: DeepReadonly<PodStatus>, type: string): boolean {
  return status.conditions?.some((condition) => condition.type === type && condition.status === "True") === true;
}
