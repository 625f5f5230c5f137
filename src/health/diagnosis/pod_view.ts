import type { Event } from "../../kinds/core/event_versions.ts";
import type { ContainerStatus, Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { maxWaitToStartMs, sandboxChangedAt, waitingToStart } from "../../wherry_api/node/memory_short.ts";
import type { Termination } from "./exit_code.ts";
import type { Observation } from "./observation.ts";

export type ReadonlyContainerStatus = DeepReadonly<ContainerStatus>;

export function isReady({ status }: Observed<Pod>): boolean {
  return status.conditions?.some((condition) => condition.type === "Ready" && condition.status === "True") === true;
}

/** True if the pod has succeeded or is being deleted, so it is not expected to become ready. */
export function isSucceededOrDeleting({ status, metadata }: Observed<Pod>): boolean {
  return status.phase === "Succeeded" || metadata.deletionTimestamp !== undefined;
}

/**
 * True if the pod succeeded on its own, and was not deleted, evicted or shut down. In Wherry, this can also be true for
 * a Deployment's pod that runs a one-shot Compose service. In upstream Kubernetes, a Deployment's pods never complete.
 */
export function ranToCompletion({ status, metadata }: Observed<Pod>): boolean {
  const isDisrupted = status.conditions?.some((one) => one.type === "DisruptionTarget" && one.status === "True");
  return status.phase === "Succeeded" && !status.reason && !isDisrupted && metadata.deletionTimestamp === undefined;
}

/** True if the pod's node did not admit it. */
export function isRejected({ status }: Observed<Pod>): boolean {
  return status.phase === "Failed" && status.message?.startsWith("Pod was rejected") === true;
}

export const isRateLimitError = (pullError: string) => /toomanyrequests|too many requests|rate limit/i.test(pullError);

/** True if less than `graceMs` has passed since the timestamp `since`, so the object may still be starting. */
export function isWithinGracePeriod(since: string | undefined, nowMs: number, graceMs = 120_000): boolean {
  const sinceMs = timeMs(since);
  return sinceMs !== undefined && nowMs - sinceMs < graceMs;
}

export function containerStatusesOf({ status }: Observed<Pod>): readonly ReadonlyContainerStatus[] {
  return [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
}

/** Whether the pod waits for its turn after a reboot. That expires, because a lost node leaves its last status. */
export function isWaitingToStart(pod: Observed<Pod>, nowMs: number): boolean {
  if (!containerStatusesOf(pod).some(({ state }) => state?.waiting?.reason === waitingToStart.reason)) return false;
  return isWithinGracePeriod(sandboxChangedAt(pod), nowMs, maxWaitToStartMs + 60_000);
}

/** The container's last termination, if any. */
export function lastTermination({ state, lastState }: ReadonlyContainerStatus): Termination | undefined {
  return state?.terminated ?? lastState?.terminated;
}

/** True if the container exited with an error or is in a crash loop. */
export function hasCrashed(status: ReadonlyContainerStatus): boolean {
  const termination = lastTermination(status);
  return (
    termination !== undefined && (termination.exitCode !== 0 || status.state?.waiting?.reason === "CrashLoopBackOff")
  );
}

/** For this long after a restart, a container counts as failing even if it is ready. */
export const recentRestartMs = 10 * 60_000;

export function isContainerFailing(status: ReadonlyContainerStatus, nowMs: number): boolean {
  const endedMs = timeMs(status.lastState?.terminated?.finishedAt);
  const restartedRecently = status.restartCount > 0 && endedMs !== undefined && nowMs - endedMs < recentRestartMs;
  return restartedRecently || !(status.ready || status.state?.terminated?.exitCode === 0);
}

/**
 * Whether the container's last run ended together with the pod's sandbox, as in a reboot or a restart of Docker. That
 * is not a failure of the app.
 */
export function wasInterrupted({ status }: Observed<Pod>, container: ReadonlyContainerStatus): boolean {
  const termination = lastTermination(container);
  const sandbox = status.conditions?.find(({ type }) => type === "PodReadyToStartContainers");
  const endedMs = timeMs(termination?.finishedAt);
  const sandboxMs = timeMs(sandbox?.lastTransitionTime);
  if (termination === undefined || endedMs === undefined || sandboxMs === undefined) return false;
  // The condition gets its time when the status is written, and a new pod's first run may have failed by then.
  const ranBefore = (timeMs(termination.startedAt) ?? sandboxMs) < sandboxMs - 5000;
  // A container can outlast its sandbox while Docker stops.
  const lostSandbox = endedMs <= sandboxMs || container.state?.waiting?.reason === waitingToStart.reason;
  return status.phase !== "Failed" && termination.reason !== "OOMKilled" && ranBefore && lostSandbox;
}

function lastRunMsOf(status: ReadonlyContainerStatus): number {
  const { startedAt, finishedAt } = lastTermination(status) ?? {};
  return (timeMs(finishedAt) ?? Number.NaN) - (timeMs(startedAt) ?? Number.NaN);
}

/**
 * Whether the container's last run exited with 0, as a queue's worker does to be started afresh. One with a port must
 * have done some work, and a site must have run for as long as Docker expects of a start. A probe that stops a
 * container can cause 0 too.
 */
export function endsByDesign({ spec }: Observed<Pod>, status: ReadonlyContainerStatus, isSite = false): boolean {
  const container = spec.containers.find(({ name }) => name === status.name);
  const { exitCode, reason } = lastTermination(status) ?? {};
  const { failureThreshold = Number.POSITIVE_INFINITY, periodSeconds = 10 } = container?.startupProbe ?? {};
  const mayBeProbed = container?.livenessProbe || lastRunMsOf(status) >= (failureThreshold - 1) * periodSeconds * 1000;
  const isOwnExit = container !== undefined && !mayBeProbed;
  // A port that is only exposed shows in the probe.
  const probe = container?.startupProbe ?? container?.readinessProbe;
  const isWorker = !isSite && !container?.ports?.length && !probe?.tcpSocket && !probe?.httpGet;
  const hasRunEnough = isWorker || lastRunMsOf(status) >= (isSite ? 10_000 : 2000);
  return isOwnExit && exitCode === 0 && reason !== "OOMKilled" && hasRunEnough;
}

/** Whether the pod is not ready only because a container that ends by design is being started again. */
export function isBetweenRuns(pod: Observed<Pod>, nowMs: number): boolean {
  const unready = (pod.status.containerStatuses ?? []).filter(({ ready }) => !ready);
  const isRestarting = (status: ReadonlyContainerStatus) =>
    endsByDesign(pod, status) &&
    !/Err|Image/.test(status.state?.waiting?.reason ?? "") &&
    isWithinGracePeriod(
      lastTermination(status)?.finishedAt,
      nowMs,
      status.state?.waiting ? recentRestartMs : undefined,
    );
  const restarts = pod.status.phase === "Running" && unready.length > 0 && unready.every(isRestarting);
  return restarts && !unready.some((status) => wasInterrupted(pod, status));
}

/** A site's visitors get no answer between two runs, however the first has ended. */
export function isPodFailing(pod: Observed<Pod>, nowMs: number, isSite = false): boolean {
  const isFailing = (status: ReadonlyContainerStatus) =>
    isContainerFailing(status, nowMs) && !wasInterrupted(pod, status) && !endsByDesign(pod, status, isSite);
  return (!isReady(pod) && (isSite || !isBetweenRuns(pod, nowMs))) || containerStatusesOf(pod).some(isFailing);
}

/**
 * Whether the pod has been ready for a minute since a crash that was its first, or the first in an hour. A lack of
 * memory does not pass by itself.
 */
export function hasRecovered(pod: Observed<Pod>, nowMs: number): boolean {
  const isOver = (status: ReadonlyContainerStatus) =>
    (status.restartCount === 1 || lastRunMsOf(status) >= 3_600_000) &&
    lastTermination(status)?.reason !== "OOMKilled" &&
    !isWithinGracePeriod(status.state?.running?.startedAt, nowMs, 60_000);
  return isReady(pod) && containerStatusesOf(pod).every((one) => !isContainerFailing(one, nowMs) || isOver(one));
}

/** Whether a container has restarted repeatedly, and has not yet run for clearly longer than its last, short run. */
export function keepsCrashing(pod: Observed<Pod>, nowMs: number, isSite = false): boolean {
  return containerStatusesOf(pod).some((status) => {
    if (endsByDesign(pod, status, isSite)) return false;
    const lastRunMs = lastRunMsOf(status);
    const runningSince = status.state?.running?.startedAt;
    const isEarly = runningSince === undefined || isWithinGracePeriod(runningSince, nowMs, lastRunMs + 10_000);
    return status.restartCount >= 2 && lastRunMs < 120_000 && isEarly && !wasInterrupted(pod, status);
  });
}

export function lastSeenMs(event: Observed<Event>): number {
  const { series, lastTimestamp, eventTime, metadata } = event;
  return timeMs(series?.lastObservedTime ?? lastTimestamp ?? eventTime ?? metadata.creationTimestamp) ?? 0;
}

/** Whether a clock that was ahead has dated the event. It would otherwise pass for the newest one until that date. */
export const isFromFuture = (event: Observed<Event>, nowMs: number): boolean => lastSeenMs(event) - nowMs > 3_600_000;

/** The events about one object, the newest first. */
export function eventsOf(
  { events }: Pick<Observation, "events">,
  kind: string,
  name: string,
  ...reasons: readonly string[]
): Observed<Event>[] {
  return events
    .filter(({ involvedObject }) => involvedObject.kind === kind && involvedObject.name === name)
    .filter(({ reason }) => reasons.length === 0 || reasons.includes(reason ?? ""))
    .sort((a, b) => lastSeenMs(b) - lastSeenMs(a));
}

/**
 * When a node is lost, the node controller sets the pod's Ready condition to False, but leaves ContainersReady True.
 * The kubelet itself reports that combination only while a readiness gate is closed, and then gives that reason.
 */
export function isOnLostNode(pod: Observed<Pod>): boolean {
  const areContainersReady = pod.status.conditions?.some(
    ({ type, status }) => type === "ContainersReady" && status === "True",
  );
  const awaitsGate = pod.status.conditions?.some(({ reason }) => reason === "ReadinessGatesNotReady");
  return areContainersReady === true && !isReady(pod) && !awaitsGate;
}
