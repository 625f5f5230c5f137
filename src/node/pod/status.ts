/** Computes a pod's status from its observed containers. Pure. The messages match Kubernetes'. */

import { rfc3339 } from "../../env/clock.ts";
import type { ResourceRequirements } from "../../kinds/core/pod/container.ts";
import type { ContainerState, ContainerStatus, PodCondition, PodStatus } from "../../kinds/core/pod/status.ts";
import { sameValue } from "../../kinds/machinery/equality.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { copyJson, equalJson, type Fields } from "../../lib/json/fields.ts";
import { type DatabaseSetup, databaseSetupCondition } from "../../wherry_api/deploy/database_setup.ts";
import { imagePortsCondition } from "../../wherry_api/deploy/image_ports.ts";
import { postgresImagesCondition } from "../../wherry_api/deploy/postgres_image.ts";
import { appliedSettings, reportedSettings } from "../container/applied_settings.ts";
import { imagePortsMessage } from "../container/compose.ts";
import type { AnyContainer } from "../container/environment.ts";
import { lostReason } from "../container/removed_containers.ts";
import type { ObservedContainer } from "../container/runtime.ts";
import {
  completionOf,
  ephemeralContainers,
  instancesOf,
  isInitialised,
  isSidecar,
  type PlanInput,
  runningSandbox,
  shouldRestart,
} from "./actions.ts";
import type { ResourceGrant, Resources } from "./resize.ts";

export interface WaitingState {
  readonly reason: string;
  readonly message?: string;
}

export interface StatusInput extends Omit<PlanInput, "backOffMs"> {
  /** Why the container's last start attempt did not succeed, such as ImagePullBackOff. */
  waitingState(name: string): WaitingState | undefined;
  /** The back-off delay of an exited container in milliseconds, or undefined if it is not in back-off. */
  crashLoopDelayMs(name: string): number | undefined;
  /** The text that the container wrote to its terminationMessagePath. */
  terminationMessage(containerId: string): string | undefined;
  /**
   * Why a resize has not been applied: it does not fit on the node (`pending`), or Docker rejected it (`errorMessage`).
   */
  readonly resize: {
    readonly pending: ResourceGrant["pending"] | undefined;
    readonly errorMessage: string | undefined;
  };
  readonly postgresImages?: string | undefined;
  readonly databaseSetup?: DatabaseSetup | undefined;
  readonly podIp: string | undefined;
  readonly nodeIp: string;
  /** True if the pod is terminating or has terminated. Its containers are then not restarted. */
  readonly isTerminating: boolean;
  /** True once a deleted pod has been stopped: none of its containers runs, and none is being started. */
  readonly hasStopped?: boolean;
  readonly failure?: PodFailure;
}

/** Describes why the kubelet itself decided to fail a pod, for example to evict it. */
export interface PodFailure {
  readonly reason: string;
  readonly message: string;
  /** True if admission rejected the pod, so it never started. */
  readonly isRejection?: boolean;
  /** True if the pod gets the DisruptionTarget condition. */
  readonly isDisruption?: boolean;
  /** Overrides the pod's grace period. */
  readonly graceSeconds?: number;
}

const containerId = (container: ObservedContainer) => `docker://${container.id}`;

function terminatedStateOf(container: ObservedContainer, message: string | undefined): ContainerState {
  const code = container.exitCode ?? 0;
  // A `lost` container was removed while it was running, so its exit was never observed.
  const reason = container.lost
    ? lostReason
    : container.error
      ? "ContainerCannotRun"
      : container.oomKilled
        ? "OOMKilled"
        : code === 0
          ? "Completed"
          : "Error";
  const text = message || container.error;
  return {
    terminated: {
      exitCode: code,
      reason,
      ...(text ? { message: text } : {}),
      startedAt: rfc3339(container.startedAtMs ?? container.createdAtMs),
      finishedAt: rfc3339(container.finishedAtMs ?? container.createdAtMs),
      containerID: containerId(container),
    },
  };
}

function copyRequirements({ limits, requests }: Resources = {}): ResourceRequirements {
  return { ...(limits ? { limits: { ...limits } } : {}), ...(requests ? { requests: { ...requests } } : {}) };
}

/** Returns the mounts, user, image digest and stop signal of the container's latest instance. */
function settingsOf(
  { pod }: StatusInput,
  container: AnyContainer,
  latest: ObservedContainer | undefined,
): Partial<ContainerStatus> {
  const applied = latest && (appliedSettings(latest) ?? reportedSettings(pod.status, containerId(latest)));
  const volumeMounts = (container.volumeMounts ?? []).map(({ name, mountPath, readOnly, recursiveReadOnly }) => {
    const isRecursive = latest
      ? applied?.recursiveReadOnly.some((path) => path === mountPath || path === `/${mountPath}`)
      : recursiveReadOnly === "Enabled";
    return {
      name,
      mountPath,
      ...(readOnly ? { readOnly, recursiveReadOnly: isRecursive ? "Enabled" : "Disabled" } : {}),
    };
  });
  const { user, imageDigest } = applied ?? {};
  const stopSignal = latest && container.lifecycle?.stopSignal;
  return {
    ...(imageDigest ? { imageID: imageDigest } : {}),
    ...(volumeMounts.length === 0 ? {} : { volumeMounts }),
    ...(user ? { user: { linux: { ...user, supplementalGroups: [...user.supplementalGroups] } } } : {}),
    ...(stopSignal ? { stopSignal } : {}),
  };
}

function containerStatus(input: StatusInput, container: AnyContainer, isInit: boolean): ContainerStatus {
  const { pod, observed } = input;
  const [latest, previous] = instancesOf(observed, container.name);
  const messageOf = (one: ObservedContainer) => input.terminationMessage(one.id);
  const lastStateOf = (one: ObservedContainer | undefined) =>
    one?.state === "exited" ? { lastState: terminatedStateOf(one, messageOf(one)) } : { lastState: {} };
  const { requests } = container.resources ?? {};
  const base = {
    name: container.name,
    image: latest?.image || (container.image ?? ""),
    imageID: latest ? `docker://${latest.imageId}` : "",
    restartCount: latest?.attempt ?? 0,
    ...(requests ? { allocatedResources: { ...requests } } : {}),
    resources: copyRequirements(latest?.state === "running" ? input.appliedResources(latest) : container.resources),
    ...(latest ? { containerID: containerId(latest) } : {}),
    ...settingsOf(input, container, latest),
  };
  const startProblem = input.waitingState(container.name);
  if (latest?.state === "running") {
    const probes = input.probeStateOf(latest);
    return {
      ...base,
      ready: isInit && !isSidecar(container) ? false : probes.ready,
      started: probes.started,
      state: { running: { startedAt: rfc3339(latest.startedAtMs ?? latest.createdAtMs) } },
      ...lastStateOf(previous),
    };
  }
  if (latest?.state === "exited") {
    const terminatedState = terminatedStateOf(latest, messageOf(latest));
    const isCompletedInit = isInit && !isSidecar(container) && latest.exitCode === 0;
    const waitingStatus = (waiting: WaitingState) => ({
      ...base,
      ready: false,
      started: false,
      state: { waiting: { reason: waiting.reason, ...(waiting.message ? { message: waiting.message } : {}) } },
      lastState: terminatedState,
    });
    const willRestart = !input.isTerminating && !isCompletedInit && shouldRestart(pod, container, isInit, latest);
    if (willRestart && startProblem) return waitingStatus(startProblem);
    const delayMs = input.crashLoopDelayMs(container.name);
    if (willRestart && delayMs !== undefined) {
      const { metadata } = pod;
      const containerRef = `${container.name} pod=${metadata.name}_${metadata.namespace}(${metadata.uid})`;
      const delay =
        delayMs >= 60_000 ? `${Math.floor(delayMs / 60_000)}m${(delayMs % 60_000) / 1000}s` : `${delayMs / 1000}s`;
      return waitingStatus({
        reason: "CrashLoopBackOff",
        message: `back-off ${delay} restarting failed container=${containerRef}`,
      });
    }
    // The kubelet sometimes kills a container in order to restart it, even though the restart policy forbids restarts.
    // Report that container as waiting instead of terminated. Under such a policy, the API server rejects a status
    // update in which a terminated container runs again.
    const isFinalByPolicy = !shouldRestart(pod, container, isInit, { ...latest, killedForRestart: false });
    if (willRestart && isFinalByPolicy) return waitingStatus({ reason: "ContainerCreating" });
    return { ...base, ready: isCompletedInit, started: false, state: terminatedState, ...lastStateOf(previous) };
  }
  const reason = (pod.spec.initContainers ?? []).length > 0 ? "PodInitializing" : "ContainerCreating";
  const waitingState: WaitingState = startProblem ?? { reason };
  return {
    ...base,
    ready: false,
    started: false,
    state: {
      waiting: { reason: waitingState.reason, ...(waitingState.message ? { message: waitingState.message } : {}) },
    },
    ...lastStateOf(previous),
  };
}

/** Reports a container that will never start as killed, which a Job's `podFailurePolicy` can match. */
function withoutWaiting(status: ContainerStatus): ContainerStatus {
  if (status.state?.waiting === undefined) return status;
  const message = "The container could not be located when the pod was terminated";
  return { ...status, state: { terminated: { exitCode: 137, reason: lostReason, message } } };
}

function phaseOf(input: StatusInput, mainStatuses: readonly ContainerStatus[], initialised: boolean): string {
  const { pod, observed } = input;
  const previousPhase = pod.status.phase;
  if (previousPhase === "Succeeded" || previousPhase === "Failed") return previousPhase;
  // A controller replaces a failed pod at once, so two pods would write to one volume during the grace period.
  if (input.failure) return observed.containers.some(({ state }) => state === "running") ? "Running" : "Failed";
  // A pod enters a terminal phase only after its sidecars have stopped, because that phase guarantees that nothing is
  // running.
  const sidecarsStopped = !(pod.spec.initContainers ?? []).some(
    (container) => isSidecar(container) && instancesOf(observed, container.name)[0]?.state === "running",
  );
  const completion = sidecarsStopped ? completionOf(pod, observed) : "running";
  if (completion === "failed") return "Failed";
  if (completion === "succeeded") return "Succeeded";
  if (sidecarsStopped && input.isTerminating && mainStatuses.every(({ state }) => state?.terminated !== undefined))
    return mainStatuses.some(({ state }) => state?.terminated?.exitCode !== 0) ? "Failed" : "Succeeded";
  if (input.hasStopped) return "Failed";
  if (!initialised && !mainStatuses.some(({ lastState, state }) => lastState?.terminated || state?.terminated))
    return "Pending";
  const hasUnstartedContainer = mainStatuses.some(
    ({ state, lastState }) => state?.waiting !== undefined && lastState?.terminated === undefined,
  );
  return hasUnstartedContainer ? "Pending" : "Running";
}

function isResizing({ pod, observed, appliedResources }: StatusInput): boolean {
  return [...(pod.spec.initContainers ?? []), ...pod.spec.containers].some(({ name, resources }) => {
    const [latest] = instancesOf(observed, name);
    return latest?.state === "running" && !sameValue(appliedResources(latest), resources);
  });
}

/**
 * Returns the status for a pod that failed admission, or undefined for any other pod. The status has a reason and a
 * message, but no container statuses.
 */
function rejectedStatus({ pod, observed, failure, nowMs }: StatusInput): PodStatus | undefined {
  const { phase, reason, message, startTime, qosClass, containerStatuses, conditions } = pod.status;
  const wasRejected = phase === "Failed" && containerStatuses === undefined && observed.sandboxes.length === 0;
  if (!failure?.isRejection && !wasRejected) return undefined;
  const { generation } = pod.metadata;
  return {
    phase: "Failed",
    ...(failure || !conditions ? {} : { conditions: conditions.map((condition) => ({ ...condition })) }),
    ...(generation === undefined ? {} : { observedGeneration: generation }),
    startTime: startTime ?? rfc3339(nowMs),
    qosClass,
    reason: failure?.reason ?? reason,
    message: failure?.message ?? message,
  };
}

/** Computes the pod's status. Fields and conditions that other components wrote are preserved. */
export function podStatus(input: StatusInput): PodStatus {
  const { pod, observed, nowMs } = input;
  const rejected = rejectedStatus(input);
  if (rejected !== undefined) return rejected;
  const sandbox = runningSandbox(observed);
  const initContainers = pod.spec.initContainers ?? [];
  const initialised = sandbox
    ? isInitialised(pod, observed, sandbox, input)
    : initContainers.every((container) => {
        const [latest] = instancesOf(observed, container.name);
        return latest?.state === "exited" && latest.exitCode === 0;
      });
  const initStatuses = initContainers.map((container) => containerStatus(input, container, /* isInit */ true));
  const mainStatuses = pod.spec.containers
    .map((container) => containerStatus(input, container, /* isInit */ false))
    .map((status) => (input.hasStopped && initialised ? withoutWaiting(status) : status))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const ephemeral = ephemeralContainers(pod).map((container) => {
    // Ephemeral containers have no readiness.
    const { started, ...status } = containerStatus(input, container, /* isInit */ false);
    return { ...status, ready: false };
  });
  const phase = phaseOf(input, mainStatuses, initialised);
  const isTerminal = phase === "Succeeded" || phase === "Failed";

  const generation = pod.metadata.generation;
  const conditions: PodCondition[] = [];
  const previousConditions = new Map((pod.status.conditions ?? []).map((condition) => [condition.type, condition]));
  const setCondition = (type: string, isTrue: boolean, reason?: string, message?: string) => {
    const previousCondition = previousConditions.get(type);
    previousConditions.delete(type);
    const status = isTrue ? "True" : "False";
    conditions.push({
      type,
      status,
      lastProbeTime: previousCondition?.lastProbeTime,
      lastTransitionTime:
        previousCondition?.status === status && previousCondition.lastTransitionTime
          ? previousCondition.lastTransitionTime
          : rfc3339(nowMs),
      ...(generation === undefined ? {} : { observedGeneration: generation }),
      ...(reason ? { reason } : {}),
      ...(message ? { message } : {}),
    });
  };
  // PodReadyToStartContainers is False in a terminal phase. This matches Kubernetes, which stops the sandbox before it
  // reports that phase.
  const hasTerminated = phase === "Succeeded" || phase === "Failed";
  setCondition("PodReadyToStartContainers", sandbox !== undefined && input.podIp !== undefined && !hasTerminated);
  const uninitialised = initStatuses.filter(({ ready }) => !ready).map(({ name }) => name);
  if (phase === "Succeeded") setCondition("Initialized", true, "PodCompleted");
  else if (initialised) setCondition("Initialized", true);
  else
    setCondition(
      "Initialized",
      false,
      "ContainersNotInitialized",
      `containers with incomplete status: [${uninitialised.join(" ")}]`,
    );
  const readiness = new Map([...initStatuses, ...mainStatuses].map(({ name, ready }) => [name, ready]));
  const unready = [...initContainers.filter(isSidecar), ...pod.spec.containers]
    .map(({ name }) => name)
    .filter((name) => !readiness.get(name));
  const containersReady = unready.length === 0 && !isTerminal && initialised;
  const notReadyReasonAndMessage: readonly [string?, string?] =
    phase === "Succeeded"
      ? ["PodCompleted"]
      : phase === "Failed"
        ? ["PodFailed"]
        : containersReady
          ? []
          : ["ContainersNotReady", `containers with unready status: [${unready.join(" ")}]`];
  const unmetGates = (pod.spec.readinessGates ?? []).filter(
    ({ conditionType }) => (pod.status.conditions ?? []).find(({ type }) => type === conditionType)?.status !== "True",
  );
  if (containersReady && unmetGates.length > 0) {
    const gateMessages = unmetGates.map(({ conditionType }) =>
      (pod.status.conditions ?? []).some(({ type }) => type === conditionType)
        ? `the status of pod readiness gate "${conditionType}" is not "True", but False`
        : `corresponding condition of pod readiness gate "${conditionType}" does not exist.`,
    );
    setCondition("Ready", false, "ReadinessGatesNotReady", gateMessages.join(", "));
  } else setCondition("Ready", containersReady, ...notReadyReasonAndMessage);
  setCondition("ContainersReady", containersReady, ...notReadyReasonAndMessage);
  setCondition("PodScheduled", true);
  // For a pod from a Docker Compose service, a custom condition lists the ports that the image declares with EXPOSE.
  const imagePorts = imagePortsMessage(pod, observed.containers);
  if (imagePorts !== undefined) setCondition(imagePortsCondition, true, "Exposed", imagePorts);
  if (input.postgresImages) setCondition(postgresImagesCondition, true, "Inspected", input.postgresImages);
  const { databaseSetup: setup } = input;
  if (setup !== undefined) setCondition(databaseSetupCondition, false, setup.state, setup.path);
  previousConditions.delete(databaseSetupCondition);
  if (input.failure?.isDisruption)
    setCondition("DisruptionTarget", true, "TerminationByKubelet", input.failure.message);
  const { pending, errorMessage } = input.resize;
  if (pending !== undefined) setCondition("PodResizePending", true, pending.reason, pending.message);
  if (isResizing(input))
    setCondition("PodResizeInProgress", true, errorMessage === undefined ? undefined : "Error", errorMessage);
  // The resize conditions are removed when they no longer apply.
  previousConditions.delete("PodResizePending");
  previousConditions.delete("PodResizeInProgress");
  // Preserve the conditions that other components wrote.
  for (const other of previousConditions.values()) conditions.push({ ...other });

  // A restart of the kubelet forgets a failure that has not taken effect yet, so its reason must not be stored.
  const failure = phase === "Failed" ? input.failure : undefined;
  const reason = failure?.reason ?? pod.status.reason;
  const message = failure?.message ?? pod.status.message;
  return {
    phase,
    conditions,
    ...(generation === undefined ? {} : { observedGeneration: generation }),
    hostIP: input.nodeIp,
    hostIPs: [{ ip: input.nodeIp }],
    ...(input.podIp === undefined ? {} : { podIP: input.podIp, podIPs: [{ ip: input.podIp }] }),
    startTime: pod.status.startTime ?? rfc3339(nowMs),
    qosClass: pod.status.qosClass,
    ...(reason ? { reason } : {}),
    ...(message ? { message } : {}),
    ...(initStatuses.length === 0 ? {} : { initContainerStatuses: initStatuses }),
    containerStatuses: mainStatuses,
    ...(ephemeral.length === 0 ? {} : { ephemeralContainerStatuses: ephemeral }),
  };
}

/** A JSON merge patch from one status to another, or undefined if they are equal. */
export function statusPatch(
  from: DeepReadonly<PodStatus>,
  to: DeepReadonly<PodStatus>,
): Record<string, unknown> | undefined {
  const before: Readonly<Fields> = from;
  const after: Readonly<Fields> = to;
  const patch: Fields = {};
  for (const [key, value] of Object.entries(after))
    if (value !== undefined && !equalJson(before[key], value)) patch[key] = copyJson(value);
  // These are the only status fields that the kubelet ever clears.
  for (const key of ["reason", "message", "podIP", "podIPs", "conditions"])
    if (before[key] !== undefined && after[key] === undefined) patch[key] = null;
  return Object.keys(patch).length === 0 ? undefined : patch;
}
