/**
 * Computes an app's health, its verdict. `wherry why`, `doctor`, `status`, alerts and the web console all use it.
 * See DESIGN.md. The functions here are pure.
 */

import type { Job } from "../../kinds/batch/job.ts";
import { podSummary } from "../../kinds/core/pod/summary.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { servesUnready } from "../../kinds/core/service/annotations.ts";
import type { Observed } from "../../kinds/kind.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { hasUnfinishedSetup, unfinishedSetupText } from "../../wherry_api/deploy/database_setup.ts";
import { gateRefusalOf, gateRefusalText } from "../../wherry_api/deploy/gate.ts";
import { isFailedCheck } from "../../wherry_api/networking/checks.ts";
import { waitingToStart } from "../../wherry_api/node/memory_short.ts";
import { missingMountReason } from "../../wherry_api/storage/missing_mount.ts";
import { checksOfApp, domainProblems, isSite } from "./causes/domain_causes.ts";
import { ingressProblems } from "./causes/ingress_causes.ts";
import { describeOverrun } from "./causes/release_command.ts";
import { serviceProblems } from "./causes/service_causes.ts";
import { awaitedPort, hasStartedWithin, portGraceMs } from "./closed_ports.ts";
import { closedRouteCauses } from "./closed_routes.ts";
import type { Cause, HealthState } from "./diagnosis.ts";
import { limitExitText } from "./memory_limit.ts";
import type { RolloutStatus } from "./observation.ts";
import {
  containerStatusesOf,
  hasCrashed,
  hasRecovered,
  isBetweenRuns,
  isContainerFailing,
  isOnLostNode,
  isPodFailing,
  isRateLimitError,
  isReady,
  isRejected,
  isSucceededOrDeleting,
  isWaitingToStart,
  isWithinGracePeriod,
  lastTermination,
  ranToCompletion,
  recentRestartMs,
  wasInterrupted,
} from "./pod_view.ts";
import type { ReachabilityInput, ReachabilityProblem } from "./reachability.ts";
import { stateText, type Terms } from "./terms.ts";

export interface HealthInput extends ReachabilityInput {
  /** The app's kind, such as "Deployment" or "Pod". */
  readonly kind: string;
  readonly createdAt?: string | undefined;
  /** The desired number of pods. If undefined, the number of existing pods is used. */
  readonly replicas: number | undefined;
  /** The app itself if it is a Job, or the Jobs of a CronJob. */
  readonly jobs?: readonly Observed<Job>[] | undefined;
  readonly rollout?: RolloutStatus | undefined;
  readonly isStoppedByDeploy?: boolean | undefined;
  /** Set by a deploy, for which a crash does not pass after a minute. */
  readonly countsEveryCrash?: boolean | undefined;
}

export const stoppedByDeployReason =
  "it was stopped for a deploy's one-shot step or a restore of files, and starts again when that has ended";

export interface Health {
  readonly state: HealthState;
  readonly ready: number;
  /** The desired number of ready pods. */
  readonly wanted: number;
  /**
   * Why the app is degraded, down, failed, or waiting to start. The text never quotes logs, probe output or
   * configuration, which may contain secrets.
   */
  readonly reason: string | undefined;
  /** The part of `reason` that names the fault, without the count of ready pods. */
  readonly fault?: string | undefined;
  /** True if the app is starting because a pod waits for its turn after a reboot. */
  readonly waitsForMemory?: true;
  /** The one of `reachabilityCauses` that is the reason. */
  readonly cause?: Cause | undefined;
  /** The app's pods, except for failed ones that a later pod or Job has superseded. */
  readonly pods: readonly Observed<Pod>[];
  /** The subset of `pods` that are failing rather than just starting. */
  readonly failingPods: readonly Observed<Pod>[];
  /** The problems that prevent clients from reaching the pods. */
  readonly reachabilityCauses: readonly Cause[];
  /** The state of an unfinished rollout. Undefined if all pods have the current template. */
  readonly rollout?: RolloutStatus | undefined;
}

export function appHealth(input: HealthInput): Health {
  const { kind, nowMs, replicas, rollout, terms } = input;
  const isBatch = kind === "Job" || kind === "CronJob" || (kind === "Pod" && input.pods.some(runsOnce));
  const lastJob = lastEndedJob(input.jobs ?? []);
  const active = input.pods.filter((pod) => !isSucceededOrDeleting(pod) && !hasFailed(pod));
  const hasVisitors = isSite(input);
  const ready = active.filter((pod) => isReady(pod) || (!hasVisitors && isBetweenRuns(pod, nowMs))).length;
  const completedCount = input.pods.filter(ranToCompletion).length;
  const wanted =
    isBatch || replicas === undefined
      ? Math.max(active.length, kind === "Pod" && input.pods.some(hasFailed) ? 1 : 0)
      : Math.max(0, replicas - completedCount);
  // A failed pod is superseded, and no longer affects the app's health, in these cases:
  // - Batch app: the latest finished Job succeeded, and it ended after the pod was created.
  // - App that wants no pods: always.
  // - Any other app: enough pods are ready, and the failure is not recent.
  const isSuperseded = (pod: Observed<Pod>) =>
    isBatch
      ? lastJob !== undefined && lastJob.failure === undefined && createdAtMs(pod) <= lastJob.endedMs
      : ready >= wanted && (wanted === 0 || nowMs - failedAtMs(pod) > recentRestartMs);
  const pods = input.pods.filter((pod) => !(hasFailed(pod) && isSuperseded(pod)));
  const answers = checksOfApp(input, input.domainChecks).some(({ result }) => result === "answered");
  const mayRecover = answers || !(hasVisitors || input.countsEveryCrash);
  const failingOrStartingPods = pods.filter(
    (pod) =>
      !isSucceededOrDeleting(pod) && isPodFailing(pod, nowMs, hasVisitors) && !(mayRecover && hasRecovered(pod, nowMs)),
  );
  const failingPods = failingOrStartingPods.filter((pod) => !isStarting(pod, input));
  const problems = reachabilityProblems({ ...input, pods });
  const reachabilityCauses = problems.map(({ cause }) => cause);
  const healthOf = (state: HealthState, reason?: string, cause?: Cause): Health => ({
    state,
    ready,
    wanted,
    reason,
    cause,
    pods,
    failingPods,
    reachabilityCauses,
    rollout,
  });

  const worstPod = failingPods.find((pod) => !hasFailed(pod)) ?? failingPods[0];
  const stallReason = rollout?.state === "stalled" ? rollout.reason : undefined;
  const failureDetail = worstPod === undefined ? stallReason : podProblem(worstPod, input);
  const podsReason = `${readinessText({ ready, wanted, rollout, failingPods }, terms)}${failureDetail === undefined ? "" : `: ${failureDetail}`}`;
  const overrun = describeOverrun(pods);
  if (lastJob?.failure !== undefined) return healthOf("failed", overrun ? `it ${overrun}` : lastJob.failure);
  if (isBatch && worstPod !== undefined)
    return healthOf(kind === "Pod" && hasFailed(worstPod) ? "failed" : "degraded", podProblem(worstPod, input));
  const jobWithoutPods = active.length === 0 && replicas !== 0 ? input.jobs?.find(hasNoPodYet) : undefined;
  if (jobWithoutPods !== undefined) {
    const isNew = isWithinGracePeriod(
      jobWithoutPods.status.startTime ?? jobWithoutPods.metadata.creationTimestamp,
      nowMs,
      firstPodGraceMs,
    );
    return { ...(isNew ? healthOf("starting") : healthOf("degraded", `its ${terms.pod}s are not created`)), wanted: 1 };
  }
  if (wanted === 0 && input.isStoppedByDeploy) return { ...healthOf("down", stoppedByDeployReason), wanted: 1 };
  if (wanted === 0) return healthOf(completedCount > 0 || lastJob !== undefined ? "completed" : "stopped");

  // Missing pods are expected for a short time: a new workload has none yet, and the Recreate strategy creates new pods
  // only after the old pods are gone.
  const awaitsPods =
    isWithinGracePeriod(input.createdAt, nowMs) ||
    input.pods.some(({ metadata }) => isWithinGracePeriod(metadata.deletionTimestamp, nowMs));
  const hasPodProblem =
    failureDetail !== undefined || (active.length < wanted && !awaitsPods && failingOrStartingPods.length === 0);
  // If the app is a single pod that has a controller (such as an operator), a failure counts as degraded rather than
  // down. The controller's other pods may still be serving.
  const isOperatorPod =
    kind === "Pod" && input.pods.some(({ metadata }) => metadata.ownerReferences?.some(isController));
  const isServing = ready > 0 || (input.services.some(servesUnready) && areUnreadyPodsServing(active, input));
  const withPodProblem = (state: HealthState) => ({ ...healthOf(state, podsReason), fault: failureDetail });
  if (hasPodProblem && !isServing) return withPodProblem(isOperatorPod ? "degraded" : "down");
  const outage = problems.find(({ impact }) => impact === "down");
  if (outage !== undefined) return healthOf("down", outage.cause.summary, outage.cause);
  if (active.some(hasUnfinishedSetup)) return healthOf("degraded", unfinishedSetupText);
  if (hasPodProblem) return withPodProblem("degraded");
  const partialOutage = problems.find(({ impact }) => impact === "degraded");
  if (partialOutage !== undefined) return healthOf("degraded", partialOutage.cause.summary, partialOutage.cause);
  const waitingStates = active.flatMap(containerStatusesOf).map(({ state }) => state?.waiting);
  const missingDisk = waitingStates.find((waiting) => waiting?.reason === missingMountReason);
  if (missingDisk !== undefined) return healthOf("starting", missingDisk.message);
  if (active.some((pod) => isWaitingToStart(pod, nowMs)))
    return { ...healthOf("starting", waitingToStart.message), waitsForMemory: true };
  return healthOf(ready < wanted || failingOrStartingPods.length > 0 || problems.length > 0 ? "starting" : "healthy");
}

/**
 * Returns a text such as "1 of 2 pods ready". During a rollout, the old pods may all be ready while a new pod fails. "2
 * of 2" would be misleading then, so the text reports the failing pod instead.
 */
export function readinessText(
  health: Pick<Health, "ready" | "wanted" | "rollout" | "failingPods">,
  terms: Terms,
): string {
  const { ready, wanted, rollout, failingPods } = health;
  const countsOldPods = rollout !== undefined && ready >= wanted && failingPods.length > 0;
  if (!countsOldPods) return `${ready} of ${wanted} ${terms.pod}s ready`;
  const isSlow = (pod: Observed<Pod>) =>
    pod.status.phase === "Running" &&
    !containerStatusesOf(pod).some(hasCrashed) &&
    gateRefusalOf(pod)?.reason !== "Failing";
  return failingPods.every(isSlow)
    ? "the new version is not ready yet"
    : `a ${terms.pod} is failing during the ${terms.rollout}`;
}

/** Judges pods that get traffic although they are not ready, as those of a Compose service do. */
function areUnreadyPodsServing(pods: readonly Observed<Pod>[], input: HealthInput): boolean {
  const running = pods.filter(({ status }) => status.containerStatuses?.every(({ state }) => state?.running));
  const domains = checksOfApp(input, input.domainChecks).filter(({ result }) => result !== "notChecked");
  if (domains.length > 0) return running.length > 0 && !domains.every(isFailedCheck);
  return running.some((pod) => awaitedPort(pod, input.portChecks) === undefined);
}

/** A failed check comes first and replaces the same conclusion from the objects, because it names the domain. */
function reachabilityProblems(input: ReachabilityInput): ReachabilityProblem[] {
  const closedRoutes = input.closedRoutes ?? [];
  const ofServices = serviceProblems(input);
  const ofDomains = domainProblems(input).filter(({ check }) => check?.cause !== "closed" || closedRoutes.length === 0);
  const isSamePort = ({ check }: ReachabilityProblem, { closedPort }: ReachabilityProblem) =>
    check?.cause === "connectionFailed" && closedPort !== undefined && check.port === closedPort;
  return [
    ...ofDomains.map((problem) => {
      const remedy = ofServices.find((other) => isSamePort(problem, other))?.cause.remedy;
      return remedy === undefined ? problem : { ...problem, cause: { ...problem.cause, remedy } };
    }),
    ...ofServices.filter((problem) => !ofDomains.some((other) => isSamePort(other, problem))),
    ...closedRouteCauses(closedRoutes).map((cause): ReachabilityProblem => ({ cause, impact: "down" })),
    ...ingressProblems(
      input,
      ofDomains.flatMap(({ check }) => check ?? []),
    ),
  ];
}

const isController = ({ controller }: { readonly controller?: boolean | undefined }) => controller === true;
const hasFailed = ({ status }: Observed<Pod>) => status.phase === "Failed";
const runsOnce = ({ spec }: Observed<Pod>) => spec.restartPolicy === "Never" || spec.restartPolicy === "OnFailure";
const createdAtMs = ({ metadata }: Observed<Pod> | Observed<Job>) => timeMs(metadata.creationTimestamp) ?? 0;

function failedAtMs(pod: Observed<Pod>): number {
  const changes = (pod.status.conditions ?? []).map(({ lastTransitionTime }) => timeMs(lastTransitionTime) ?? 0);
  return Math.max(createdAtMs(pod), ...changes);
}

/**
 * How long a container counts as starting while its startup probe has not passed. The probe's own failure threshold is
 * not used, because it may be very large.
 */
const startupGraceMs = 10 * 60_000;

/** Long enough for a terminating pod to free its place. */
const unschedulableGraceMs = 45_000;

/** A pod that waits for its volumes does not count, because provisioning can be slow. */
const fitsNoNode = ({ status, metadata }: Observed<Pod>, nowMs: number) =>
  !isWithinGracePeriod(metadata.creationTimestamp, nowMs, unschedulableGraceMs) &&
  status.conditions?.some(({ reason, message = "" }) => reason === "Unschedulable" && !/volume/i.test(message)) ===
    true;

function isStarting(pod: Observed<Pod>, { nowMs, portChecks }: HealthInput): boolean {
  if (isWaitingToStart(pod, nowMs)) return true;
  const statuses = containerStatusesOf(pod);
  const hasError = statuses.some(
    (one) =>
      !wasInterrupted(pod, one) && (hasCrashed(one) || /BackOff|Err|Invalid/.test(one.state?.waiting?.reason ?? "")),
  );
  if (hasFailed(pod) || hasError || fitsNoNode(pod, nowMs)) return false;
  const awaited = awaitedPort(pod, portChecks);
  if (awaited?.isAdded) return hasStartedWithin([pod], portGraceMs(awaited.check), nowMs);
  if (isWithinGracePeriod(pod.metadata.creationTimestamp, nowMs)) return true;
  const sandboxSince = pod.status.conditions?.find(
    ({ type }) => type === "PodReadyToStartContainers",
  )?.lastTransitionTime;
  return statuses.some((status) => {
    const { state, started, restartCount } = status;
    const startedAt = wasInterrupted(pod, status)
      ? (state?.running?.startedAt ?? sandboxSince)
      : restartCount === 0
        ? state?.running?.startedAt
        : undefined;
    return isWithinGracePeriod(startedAt, nowMs, started === false && state?.running ? startupGraceMs : undefined);
  });
}

export function evictionText(terms: Terms, message = "", nodeName?: string): string {
  const node = nodeName === undefined ? `its ${terms.node}` : `${terms.node} ${nodeName}`;
  const resource = /low on resource: ([\w-]+)/.exec(message)?.[1];
  if (resource === undefined)
    return `a ${terms.pod} was evicted${/limit/.test(message) ? " because it exceeded its storage limit" : ""}`;
  return resource === "ephemeral-storage" || resource === "inodes"
    ? `a ${terms.pod} was evicted because the disk of ${node} was nearly full`
    : `a ${terms.pod} was evicted because ${node} was low on ${resource}`;
}

function podProblem(pod: Observed<Pod>, { nowMs, portChecks, terms }: HealthInput): string {
  if (isRejected(pod)) return `the ${terms.node} rejected the ${terms.pod} (${pod.status.reason})`;
  if (pod.status.reason === "Evicted") return evictionText(terms, pod.status.message, pod.spec.nodeName);
  const statuses = containerStatusesOf(pod);
  if (statuses.some(({ state }) => isRateLimitError(state?.waiting?.message ?? "")))
    return "the registry is rate-limiting image pulls";
  const { status } = podSummary(pod);
  const [atLimit] = statuses.flatMap((one) => (isContainerFailing(one, nowMs) && limitExitText(pod, one)) || []);
  if (atLimit !== undefined) return atLimit;
  const restarted = statuses.find(
    (one) =>
      !wasInterrupted(pod, one) && isWithinGracePeriod(one.lastState?.terminated?.finishedAt, nowMs, recentRestartMs),
  );
  const wasKilled = restarted !== undefined && lastTermination(restarted)?.reason === "OOMKilled";
  if (terms.isForOwner && wasKilled) return stateText(terms, "OOMKilled");
  const exitCode = restarted && lastTermination(restarted)?.exitCode;
  const verb = exitCode === 0 ? "exited" : "crashed";
  const exit = exitCode === undefined ? "" : ` (it ${verb} with exit code ${exitCode})`;
  if (terms.isForOwner && exit !== "" && /(CrashLoopBackOff|^Error|^Completed)$/.test(status))
    return `it ${/BackOff$/.test(status) ? "keeps exiting" : `has ${verb}`} (exit code ${exitCode})`;
  if (status !== "Running") return `${stateText(terms, status)}${exit}`;
  if (isReady(pod)) return `a container restarted recently${exit}`;
  const refusal = gateRefusalOf(pod);
  if (refusal !== undefined) return gateRefusalText(refusal);
  if (isOnLostNode(pod)) return `its ${terms.node} ${pod.spec.nodeName} is not responding`;
  return (exit === "" ? awaitedPort(pod, portChecks)?.text : undefined) ?? `running, but not ready${exit}`;
}

const firstPodGraceMs = 60_000;

/**
 * Whether the Job should have a pod but has none. This is how pods that the API server rejects are detected, because
 * the Job's conditions do not report such rejections.
 */
function hasNoPodYet({ spec, status }: Observed<Job>): boolean {
  const expectsNoPods = spec.suspend === true || spec.parallelism === 0 || spec.managedBy !== undefined;
  const hasEnded = status.conditions?.some(({ status }) => status === "True");
  return !expectsNoPods && !hasEnded && !status.active && !status.succeeded && !status.failed;
}

/**
 * Returns the end time and any failure of the newest finished Job. Only that Job counts, because a successful run
 * supersedes earlier failures.
 */
function lastEndedJob(jobs: readonly Observed<Job>[]) {
  for (const job of jobs.toSorted((a, b) => createdAtMs(b) - createdAtMs(a))) {
    const end = job.status.conditions?.find(
      ({ type, status }) => status === "True" && (type === "Failed" || type === "Complete"),
    );
    if (end === undefined) continue;
    const attempts = (job.status.failed ?? 0) > 1 ? ` ${job.status.failed} times` : "";
    const message = end.reason === "BackoffLimitExceeded" ? `its command exited with an error${attempts}` : end.message;
    return {
      endedMs: timeMs(end.lastTransitionTime) ?? Number.POSITIVE_INFINITY,
      failure: end.type === "Failed" ? message || end.reason || "cause unknown" : undefined,
    };
  }
  return undefined;
}
