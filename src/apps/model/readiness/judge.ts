/**
 * The one judge of how far a workload's current version has come. Every wait of a deploy, a rollback, a Git source and
 * the Compose commands is a condition on its result.
 */

import { describeOverrun } from "../../../health/diagnosis/causes/release_command.ts";
import { hasProblem } from "../../../health/diagnosis/diagnosis.ts";
import { limitExitText } from "../../../health/diagnosis/memory_limit.ts";
import {
  containerStatusesOf,
  endsByDesign,
  hasCrashed,
  isBetweenRuns,
  isOnLostNode,
  isReady,
  isRejected,
  lastTermination,
  wasInterrupted,
} from "../../../health/diagnosis/pod_view.ts";
import { stateText, termsFor } from "../../../health/diagnosis/terms.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { fieldOf } from "../../../lib/record.ts";
import { mustKeepRunning } from "../../../wherry_api/deploy/built_images.ts";
import { hasCompleted } from "../../../wherry_api/deploy/compose_settings.ts";
import { gateRefusalOf, gateRefusalText } from "../../../wherry_api/deploy/gate.ts";
import { describeLive } from "../../../wherry_api/deploy/service_description.ts";
import type { FailureCode } from "../objects/failure_code.ts";
import { conditionsOf, phaseOf } from "../objects/fields.ts";
import { isStopped } from "../objects/stopped.ts";
import { hasJobFailed, isConditionTrue, isStatusCurrent, replicaCountsOf } from "../objects/workload_status.ts";
import { containersOf } from "../objects/workloads.ts";
import { newVolumePath, oldVolumePath } from "../record/database_container.ts";
import { probeAdvice } from "./baseline.ts";
import type { LiveWorkload } from "./workloads.ts";

export interface Readiness {
  /**
   * - "started": the containers of a pod have started, even if they have exited since.
   * - "ready": all pods have the current version, and are ready.
   * - "idle": no pod is expected, because the workload is stopped, paused or a CronJob.
   */
  readonly stage: "pending" | "started" | "ready" | "completed" | "idle";
  /** Terminating pods do not count, because they get no new connections. */
  readonly hasOldPods: boolean;
  /** Whether at least one pod of the current version is available. */
  readonly hasReadyPod: boolean;
  /** Why the containers cannot start. The text may quote a registry or the container runtime. */
  readonly obstacle?:
    | {
        readonly code: FailureCode;
        readonly problem: string;
        readonly mayBeTransient?: boolean;
        readonly isNodeLost?: true;
      }
    | undefined;
  readonly failure?: Failure | undefined;
  /** Why a new pod gets no traffic. It is lasting if the pod has had the grace period, and does not seem to start. */
  readonly refusal?: Readonly<{ message: string; brief: string; isLasting: boolean; mayBeSlow: boolean }> | undefined;
  /** When a pod last became ready, or a crashed container was last restarted. 0 if that is not known. */
  readonly stableSinceMs: number;
}

export interface Failure {
  /** Quotes no logs or settings. */
  readonly message: string;
  /** When the failure was last present: now, unless the container has been restarted since. */
  readonly atMs: number;
  /** "final" is not retried. "stalled" needs a change. "exited" and "broken" may pass while the app starts. */
  readonly type: "final" | "stalled" | "exited" | "broken";
  readonly exitCode?: number | undefined;
  /** For a crash, when it happened. */
  readonly crashedAtMs?: number | undefined;
}

/** How long a new version may crash, because a service often exits a few times until its database is up. */
export const startupGraceMs = 45_000;
/** How long a container must run after a crash, before the crash no longer counts. */
const stableAfterCrashMs = 30_000;
const startFailureReasons = /^(ImagePullBackOff|ErrImageNeverPull|InvalidImageName|CreateContainer(Config)?Error)$/;

/** Whether the failure counts for a version that was applied at `appliedAtMs`. */
export const hasFailed = ({ type, atMs }: Failure, appliedAtMs: number): boolean =>
  type === "final" || type === "stalled" || atMs >= appliedAtMs + startupGraceMs;

export function readinessOf(workload: LiveWorkload, nowMs: number): Readiness {
  const { ref, object, currentPods = [] } = workload;
  const hasReplicas = ref.apiVersion === "apps/v1";
  const { total, updated, available } = replicaCountsOf(object, ref.kind);
  const hasOldPods = hasReplicas && (!isStatusCurrent(object) || total > updated);
  const stage = stageOf(workload, hasOldPods, nowMs);
  const stableTimes = currentPods.flatMap((pod) =>
    isRecycled(pod)
      ? pod.status.startTime
      : [
          pod.status.conditions?.find(({ type }) => type === "Ready")?.lastTransitionTime,
          ...containerStatusesOf(pod).flatMap((status) => (hasCrashed(status) ? status.state?.running?.startedAt : [])),
        ],
  );
  return {
    stage,
    hasOldPods,
    // If more pods are available than there are old ones, at least one of them is new.
    hasReadyPod: hasReplicas
      ? isStatusCurrent(object) && available > total - updated
      : Number(fieldOf(object, "status", "ready")) > 0,
    obstacle: stage === "idle" || stage === "completed" ? undefined : obstacleOf(workload),
    failure: stage === "idle" ? undefined : failureOf(workload, nowMs),
    refusal: currentPods.flatMap((pod) => refusalOf(pod, nowMs) ?? [])[0],
    stableSinceMs: Math.max(0, ...stableTimes.map((time) => pastTimeMs(time, nowMs))),
  };
}

/** Why a workload does not serve, as a code. */
export function faultOf(workload: LiveWorkload, nowMs: number): FailureCode {
  const { obstacle, failure, refusal } = readinessOf(workload, nowMs);
  const statuses = (workload.currentPods ?? []).flatMap(containerStatusesOf);
  if (obstacle !== undefined) return obstacle.code;
  if (statuses.some((one) => lastTermination(one)?.reason === "OOMKilled")) return "OutOfMemory";
  if (failure?.type === "final") return "JobFailed";
  if (failure?.exitCode !== undefined || statuses.some(hasCrashed)) return "Crash";
  if (refusal !== undefined) return "WorseAnswer";
  if (statuses.some(({ state, ready }) => state?.running && !ready)) return "FailingProbe";
  return failure?.type === "stalled" ? "RolloutStalled" : "NotReady";
}

function refusalOf(pod: Observed<Pod>, nowMs: number): Readiness["refusal"] {
  const refusal = gateRefusalOf(pod);
  if (refusal === undefined) return undefined;
  const readyAt = pod.status.conditions?.find(({ type }) => type === "ContainersReady")?.lastTransitionTime;
  const isLasting = refusal.reason === "Failing" && nowMs - pastTimeMs(readyAt, nowMs) >= startupGraceMs;
  const brief = refusal.message.replace(probeAdvice, "");
  return { message: gateRefusalText(refusal), brief, isLasting, mayBeSlow: refusal.reason !== "Failing" };
}

/** Returns 0 for a time in the future, so that a node whose clock is ahead cannot prolong a wait. */
function pastTimeMs(time: string | undefined, nowMs: number): number {
  const ms = timeMs(time) ?? 0;
  return ms > nowMs + 5000 ? 0 : ms;
}

/** Whether the pod has restarted, and only because its containers end by design. */
function isRecycled(pod: Observed<Pod>): boolean {
  const hasPort = pod.spec.containers.some(({ ports }) => ports?.length);
  const ended = containerStatusesOf(pod).filter((status) => status.lastState?.terminated || hasCrashed(status));
  return (
    ended.length > 0 && ended.every((status) => endsByDesign(pod, status, hasPort) && !wasInterrupted(pod, status))
  );
}

const hasStarted = (pod: Observed<Pod>) =>
  containerStatusesOf(pod).length > 0 &&
  containerStatusesOf(pod).every(({ state, lastState }) => !state?.waiting || lastState?.terminated);

function stageOf(
  { ref, object, rollout, currentPods }: LiveWorkload,
  hasOldPods: boolean,
  nowMs: number,
): Readiness["stage"] {
  const hasReplicas = ref.apiVersion === "apps/v1";
  const { desired, available } = replicaCountsOf(object, ref.kind);
  const wantsNoPods = hasReplicas ? desired === 0 && !hasOldPods : fieldOf(object, "spec", "completions") === 0;
  const isPaused = rollout?.state === "held" || fieldOf(object, "spec", "paused") === true;
  if (isConditionTrue(object, "Complete") || phaseOf(object) === "Succeeded") return "completed";
  if (ref.kind === "CronJob" || isStopped(object) || wantsNoPods || isPaused) return "idle";
  if (currentPods === undefined) return !hasReplicas || (!hasOldPods && available >= desired) ? "ready" : "pending";
  const pods = currentPods.filter((pod) => !isRejected(pod) && !isOnLostNode(pod));
  const isRolledOut = rollout === undefined && pods.length > 0;
  if (isRolledOut && hasReplicas && pods.every(hasCompleted)) return "completed";
  const isUp = (pod: Observed<Pod>) => isReady(pod) || (isRecycled(pod) && isBetweenRuns(pod, nowMs));
  const readyCount = pods.filter((pod) => isUp(pod) || pod.status.phase === "Succeeded").length;
  const replacedCount = Number(fieldOf(object, "spec", "updateStrategy", "rollingUpdate", "partition") ?? 0);
  const wanted = hasReplicas ? desired - replacedCount : 1;
  if (rollout === undefined && readyCount >= wanted) return "ready";
  return pods.some(hasStarted) ? "started" : "pending";
}

function obstacleOf({ object, health, currentPods = [] }: LiveWorkload): Readiness["obstacle"] {
  const terms = termsFor(object.metadata?.labels);
  const creationFailure = conditionsOf(object).find((one) => one.type === "ReplicaFailure" && one.status === "True");
  if (creationFailure !== undefined && isStatusCurrent(object))
    return {
      code: "NotAdmitted",
      problem: String(creationFailure.message ?? "it cannot be created"),
      mayBeTransient: true,
    };
  const admitted = currentPods.filter((pod) => !isRejected(pod));
  if (admitted.length === 0 && currentPods.length > 0)
    return { code: "PodRejected", problem: currentPods.at(-1)?.status.message ?? "" };
  for (const pod of admitted) {
    const unschedulable = pod.status.conditions?.find(({ reason }) => reason === "Unschedulable")?.message;
    if (unschedulable !== undefined)
      return {
        code: "Unschedulable",
        problem: `its ${terms.pod} cannot be scheduled: ${unschedulable}`,
        mayBeTransient: true,
      };
    for (const status of containerStatusesOf(pod)) {
      const { reason = "", message = reason } = status.state?.waiting ?? {};
      const mayBeTransient = reason.startsWith("Create");
      // The kubelet repeats the reason in its message, as Kubernetes' does.
      const problem = message.replace("ErrImagePull", (code) => stateText(terms, code));
      if (startFailureReasons.test(reason))
        return { code: mayBeTransient ? "CannotStart" : "WrongImage", problem, mayBeTransient };
      const exit = status.state?.running ? undefined : lastTermination(status);
      if (/^(StartError|ContainerCannotRun)$/.test(exit?.reason ?? ""))
        return { code: "CannotStart", problem: exit?.message ?? "" };
    }
  }
  // An old pod on a lost node counts too, because the new pod is not created while the old one may still be running.
  const lost = (admitted.length > 0 ? admitted : (health?.pods ?? [])).find(isOnLostNode);
  return lost && admitted.every(isOnLostNode)
    ? {
        code: "NodeLost",
        problem: `its ${terms.node} ${lost.spec.nodeName} is not responding`,
        mayBeTransient: true,
        isNodeLost: true,
      }
    : undefined;
}

function failureOf(
  { ref, object, rollout, health, currentPods = [] }: LiveWorkload,
  nowMs: number,
): Failure | undefined {
  if (health?.state === "failed" || hasJobFailed(object))
    return {
      type: "final",
      message: health?.reason ?? "it has failed",
      ...lastFailedRun(object, currentPods),
      atMs: nowMs,
    };
  if (ref.kind === "Deployment" && currentPods.some(hasCompleted) && isServer(object)) {
    const message = 'it has a port, but has exited with 0. If it is a one-shot step, set restart: "no"';
    return { type: "exited", exitCode: 0, message, atMs: nowMs };
  }
  const crash = lastCrash(
    currentPods.filter((pod) => !isRecycled(pod)),
    nowMs,
  );
  if (rollout?.state === "stalled")
    return { type: "stalled", message: crash?.message ?? rollout.reason, crashedAtMs: crash?.crashedAtMs, atMs: nowMs };
  if (crash !== undefined) return crash;
  const isStuck = currentPods.some((pod) => !isReady(pod) && pod.status.phase === "Pending" && !mayBeSlow(pod));
  const lacksPods = health !== undefined && health.ready < health.wanted && !currentPods.some(mayBeSlow);
  return health !== undefined && hasProblem(health.state) && (isStuck || lacksPods)
    ? { type: "broken", message: health.reason ?? "", atMs: nowMs }
    : undefined;
}

/**
 * Whether a pod that is not ready may only need more time, which the caller's time limit decides. Its containers run,
 * or wait without an error, for example for a download or an init container.
 */
function mayBeSlow(pod: Observed<Pod>): boolean {
  const { phase, containerStatuses } = pod.status;
  if (containerStatuses?.every(({ state }) => state?.running)) return true;
  const waits = containerStatusesOf(pod).flatMap(({ state }) => state?.waiting ?? []);
  const isOnItsWay = waits.every(({ reason }) => reason === "ContainerCreating" || reason === "PodInitializing");
  return phase === "Pending" && waits.length > 0 && isOnItsWay;
}

/** The status of a Job that has used up its attempts does not say how they ended. */
function lastFailedRun(job: LiveWorkload["object"], pods: readonly Observed<Pod>[]) {
  if (!conditionsOf(job).some((one) => one.reason === "BackoffLimitExceeded")) return {};
  const exits = pods.flatMap((pod) =>
    containerStatusesOf(pod).flatMap((status) => {
      const exit = lastTermination(status);
      return exit ? { ...exit, atLimit: exit.reason === "OOMKilled" ? limitExitText(pod, status) : undefined } : [];
    }),
  );
  const last = exits
    .filter(({ exitCode }) => exitCode)
    .toSorted((a, b) => (timeMs(b.finishedAt) ?? 0) - (timeMs(a.finishedAt) ?? 0))[0];
  if (last === undefined || describeOverrun(pods) !== undefined) return {};
  const { exitCode } = last;
  const cause = last.atLimit ?? causeOfExit(last);
  return { exitCode, message: `it failed with exit code ${exitCode}${cause ? `, because ${cause}` : ""}` };
}

/** The causes that leave nothing in the container's log. */
function causeOfExit(exit: ReturnType<typeof lastTermination>): string | undefined {
  if (exit?.reason === "ContainerCannotRun") return `Docker cannot start it: ${exit.message}`;
  return exit?.reason === "OOMKilled" ? "it ran out of memory" : undefined;
}

const isServer = (object: LiveWorkload["object"]) =>
  containersOf(object).some(({ ports }) => ports?.length) ||
  mustKeepRunning(fieldOf(object, "spec", "minReadySeconds"), containersOf(object));

/** A pod that has ended does not count, because its controller replaces it or reports the failure. */
function lastCrash(pods: readonly Observed<Pod>[], nowMs: number): Failure | undefined {
  const statuses = pods.flatMap((pod) =>
    /^(Succeeded|Failed)$/.test(pod.status.phase ?? "")
      ? []
      : containerStatusesOf(pod).flatMap((status) =>
          hasCrashed(status) && !wasInterrupted(pod, status) ? { pod, status } : [],
        ),
  );
  const crashes = statuses.flatMap(({ pod, status }): Failure[] => {
    const { exitCode, finishedAt } = lastTermination(status) ?? {};
    const running = status.state?.running;
    if (running && nowMs - pastTimeMs(running.startedAt, nowMs) >= stableAfterCrashMs) return [];
    const cause = limitExitText(pod, status) ?? causeOfExit(lastTermination(status)) ?? `exit code ${exitCode}`;
    const message = `it ${status.restartCount > 1 ? "keeps crashing" : "has crashed"} (${cause})${mountAdvice(pod, status.name)}`;
    const crashedAtMs = pastTimeMs(finishedAt, nowMs);
    return [{ type: "exited", exitCode, message, crashedAtMs, atMs: running ? crashedAtMs : nowMs }];
  });
  return crashes.toSorted((a, b) => b.atMs - a.atMs)[0];
}

/** Most tutorials still have the path that the official image refuses since version 18. */
function mountAdvice(pod: Observed<Pod>, name: string): string {
  const container = pod.spec.containers.find((one) => one.name === name);
  const { isServer, major = 0 } = container ? describeLive(pod, container) : {};
  const hasOldMount = container?.volumeMounts?.some(({ mountPath }) => mountPath.replace(/\/$/, "") === oldVolumePath);
  if (!isServer || major < 18 || !hasOldMount || container?.env?.some((one) => one.name === "PGDATA")) return "";
  return `. PostgreSQL ${major} refuses a mount at ${oldVolumePath}: change that path to ${newVolumePath}`;
}
