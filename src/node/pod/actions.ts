/**
 * Computes the actions for a pod by comparing its spec with the existing sandboxes and containers. Pure and
 * level-triggered: the same observation gives the same plan, regardless of what created the containers.
 */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { sameValue } from "../../kinds/machinery/equality.ts";
import type { AnyContainer } from "../container/environment.ts";
import type { ObservedContainer, ObservedSandbox } from "../container/runtime.ts";
import { type Resources, resizeNeedsRestart } from "./resize.ts";

export interface PodObservation {
  readonly sandboxes: readonly ObservedSandbox[];
  readonly containers: readonly ObservedContainer[];
}

/** The probe results of a running container. If the container does not define a probe, that probe counts as passing. */
export interface ProbeState {
  readonly started: boolean;
  readonly ready: boolean;
  /** The probe that reached its failure threshold. The container must be killed. */
  readonly failed?: { readonly probe: "liveness" | "startup" };
}

export interface PlanInput {
  readonly pod: Observed<Pod>;
  readonly observed: PodObservation;
  probeStateOf(container: ObservedContainer): ProbeState;
  /** The CPU and memory resources that the container currently has. */
  appliedResources(container: ObservedContainer): Resources;
  /** Returns the remaining restart back-off of the named container. `finishedAtMs` is when the container exited. */
  backOffMs(name: string, finishedAtMs: number): number;
  /** Milliseconds since the epoch. */
  readonly nowMs: number;
}

export interface ContainerStart {
  readonly container: AnyContainer;
  readonly attempt: number;
  readonly isInit: boolean;
  /** Set for an ephemeral container. `target` names the container whose PID namespace it joins. */
  readonly ephemeral?: { readonly target?: string | undefined };
  /** For a restart, the time at which the previous instance exited. */
  readonly previousExitMs?: number;
}

export interface ContainerKill {
  readonly id: string;
  readonly name: string;
  readonly message: string;
  /** True if the container must be restarted regardless of its exit code. */
  readonly mustRestart: boolean;
  /** The failed probe's grace period, which overrides the pod's. */
  readonly graceSeconds?: number | bigint | undefined;
}

/** An in-place resize. `id` identifies the running container, and `container` is the spec with the new resources. */
export interface ContainerResize {
  readonly id: string;
  readonly container: AnyContainer;
}

export interface PodPlan {
  /**
   * The IDs of obsolete sandboxes. These sandboxes and their containers are stopped before a new sandbox is created.
   */
  readonly sandboxIdsToStop: readonly string[];
  /** The attempt number of the new sandbox. Set only if a sandbox must be created before the containers start. */
  readonly newSandboxAttempt?: number;
  readonly kill: readonly ContainerKill[];
  readonly resize: readonly ContainerResize[];
  /**
   * Containers that never ran and whose sandbox is gone. They are removed first, and their attempt numbers are reused.
   */
  readonly unstartedIdsToRemove: readonly string[];
  readonly start: readonly ContainerStart[];
  /** The names of the containers that are in back-off. */
  readonly backingOff: readonly string[];
  readonly containerIdsToRemove: readonly string[];
  readonly sandboxIdsToRemove: readonly string[];
  /** True if no container will run again, so the sandbox can be stopped. */
  readonly finished: boolean;
  /** Sync again after this many milliseconds, even without an event. */
  readonly retryMs?: number;
}

/** A sidecar is an init container that keeps running beside the main containers. */
export function isSidecar(container: AnyContainer): boolean {
  return container.restartPolicy === "Always";
}

/** The pod's ephemeral (debug) containers (KEP-277). Each runs once, and does not affect the pod's lifecycle. */
export function ephemeralContainers(pod: Observed<Pod>): readonly AnyContainer[] {
  return (pod.spec.ephemeralContainers ?? []).map((container) => ({ ...container, restartPolicy: "Never" }));
}

/** Instances of one container, newest first. */
export function instancesOf(observed: PodObservation, name: string): ObservedContainer[] {
  return observed.containers
    .filter((container) => container.name === name)
    .sort((a, b) => b.attempt - a.attempt || b.createdAtMs - a.createdAtMs);
}

export function runningSandbox(observed: PodObservation): ObservedSandbox | undefined {
  return [...observed.sandboxes].sort((a, b) => b.attempt - a.attempt).find(({ state }) => state === "running");
}

/** Whether the restart policy restarts the container after this exit. */
export function shouldRestart(
  pod: Observed<Pod>,
  container: AnyContainer,
  isInit: boolean,
  exited: ObservedContainer,
): boolean {
  if (exited.killedForRestart || (isInit && isSidecar(container))) return true;
  // Pods that were converted from Docker Compose can have their own restart policy (see final_exits.ts).
  if (exited.isFinalExit) return false;
  const code = exited.exitCode ?? 0;
  for (const rule of container.restartPolicyRules ?? []) {
    const values = rule.exitCodes?.values ?? [];
    const matches = rule.exitCodes?.operator === "NotIn" ? !values.includes(code) : values.includes(code);
    if (rule.action === "Restart" && matches) return true;
  }
  const policy = container.restartPolicy ?? pod.spec.restartPolicy ?? "Always";
  if (policy === "Never") return false;
  if (policy === "OnFailure" || isInit) return code !== 0;
  return true;
}

export function planPod(input: PlanInput): PodPlan {
  const { pod, observed } = input;
  const sandbox = runningSandbox(observed);
  const hasNoSandbox = sandbox === undefined;
  const kill: ContainerKill[] = [];
  const resize: ContainerResize[] = [];
  const unstartedIdsToRemove: string[] = [];
  const backingOff: string[] = [];
  let retryMs: number | undefined;
  const retryAfter = (ms: number) => {
    retryMs = Math.min(retryMs ?? Number.POSITIVE_INFINITY, ms);
  };

  /**
   * Returns the start action for a container, or undefined if the container must not start now. Call it only after all
   * preceding init containers are done.
   */
  const planStart = (container: AnyContainer, isInit: boolean): ContainerStart | undefined => {
    const [latest] = instancesOf(observed, container.name);
    if (latest === undefined) return { container, attempt: 0, isInit };
    const isInSandbox = sandbox !== undefined && latest.sandboxId === sandbox.id;
    if (isInSandbox && latest.state === "running") return undefined;
    // An earlier kubelet process created this container, but exited before starting it.
    if (isInSandbox && latest.state === "created") return { container, attempt: latest.attempt, isInit };
    if (latest.state === "created") {
      unstartedIdsToRemove.push(latest.id);
      return { container, attempt: latest.attempt, isInit };
    }
    const attempt = latest.attempt + 1;
    // In a new sandbox, all init containers run again. Their instances in the old sandbox are stopped.
    if (!isInSandbox && isInit) return { container, attempt, isInit };
    if (latest.state !== "exited")
      return shouldRestart(pod, container, isInit, asKilled(latest)) ? { container, attempt, isInit } : undefined;
    if (!shouldRestart(pod, container, isInit, latest)) return undefined;
    const finishedAtMs = latest.finishedAtMs ?? latest.createdAtMs;
    const waitMs = input.backOffMs(container.name, finishedAtMs);
    if (waitMs > 0) {
      backingOff.push(container.name);
      retryAfter(waitMs);
      return undefined;
    }
    return { container, attempt, isInit, previousExitMs: finishedAtMs };
  };

  const initContainers = pod.spec.initContainers ?? [];
  const mainContainers = pod.spec.containers;
  const completion = completionOf(pod, observed);
  const initialised = !hasNoSandbox && isInitialised(pod, observed, sandbox, input);
  const start: ContainerStart[] = [];

  if (
    completion === "running" &&
    !(hasNoSandbox && mainContainers.every((container) => willNotRestart(pod, container, observed)))
  ) {
    if (initialised) {
      for (const container of [...initContainers.filter(isSidecar), ...mainContainers]) {
        const containerStart = planStart(container, initContainers.includes(container));
        if (containerStart) start.push(containerStart);
      }
    } else {
      // Earlier sidecars keep running. Start the first init container that is not done.
      for (const container of initContainers) {
        const state = hasNoSandbox ? "absent" : initStateOf(container, observed, sandbox, input);
        const containerStart = state === "done" ? undefined : planStart(container, true);
        if (containerStart) start.push(containerStart);
        if (state !== "done") break;
      }
      if (initContainers.length === 0)
        for (const container of mainContainers) {
          const containerStart = planStart(container, false);
          if (containerStart) start.push(containerStart);
        }
    }
    // Ephemeral containers also start during initialisation, so that init containers can be debugged.
    if (!hasNoSandbox) start.push(...ephemeralStarts(pod, observed, sandbox));
    for (const container of [...initContainers, ...mainContainers]) {
      const { name } = container;
      const [latest, ...older] = instancesOf(observed, name);
      // Kill older instances that are still running, because two instances would conflict. This happens if an instance
      // was started manually, or was wrongly assumed to be gone.
      for (const { id, state, sandboxId } of older)
        if (state === "running" && sandboxId === sandbox?.id)
          kill.push({
            id,
            name,
            message: `Container ${name} has two running instances, stopping the older one`,
            mustRestart: false,
          });
      if (latest === undefined || latest.state !== "running" || hasNoSandbox || latest.sandboxId !== sandbox.id)
        continue;
      const { id } = latest;
      const failedProbe = input.probeStateOf(latest).failed;
      if (failedProbe) {
        const mustRestart = shouldRestart(pod, container, initContainers.includes(container), asKilled(latest));
        const message = `Container ${name} failed ${failedProbe.probe} probe${mustRestart ? ", will be restarted" : ""}`;
        const graceSeconds = container[`${failedProbe.probe}Probe`]?.terminationGracePeriodSeconds;
        kill.push({ id, name, message, mustRestart, ...(graceSeconds === undefined ? {} : { graceSeconds }) });
      } else if (latest.image !== container.image) {
        const message = `Container ${name} definition changed, will be restarted`;
        kill.push({ id, name, message, mustRestart: true });
      } else if (!sameValue(input.appliedResources(latest), container.resources)) {
        const message = `Container ${name} resize requires restart`;
        if (resizeNeedsRestart(container, input.appliedResources(latest)))
          kill.push({ id, name, message, mustRestart: true });
        else resize.push({ id, container });
      }
    }
  }

  const finished = completion !== "running";
  const obsoleteSandboxIds = observed.sandboxes
    .filter(
      ({ id, state }) => (finished || id !== sandbox?.id) && (state === "running" || hasRunningContainer(observed, id)),
    )
    .map(({ id }) => id);
  // Also stop the containers of a manually removed sandbox. They would otherwise keep running in an unreachable network
  // namespace.
  const removedSandboxIds = observed.containers
    .filter(({ state, sandboxId }) => state === "running" && !observed.sandboxes.some(({ id }) => id === sandboxId))
    .map(({ sandboxId }) => sandboxId);
  const sandboxIdsToStop = [...new Set([...obsoleteSandboxIds, ...removedSandboxIds])];
  const wantsSandbox = !finished && hasNoSandbox && start.length > 0;
  const attempts = observed.sandboxes.map(({ attempt }) => attempt);
  return {
    sandboxIdsToStop,
    ...(wantsSandbox ? { newSandboxAttempt: attempts.length === 0 ? 0 : Math.max(...attempts) + 1 } : {}),
    kill,
    resize,
    unstartedIdsToRemove,
    start,
    backingOff,
    ...selectGarbage(pod, observed, sandbox),
    finished,
    ...(retryMs === undefined ? {} : { retryMs }),
  };
}

function ephemeralStarts(pod: Observed<Pod>, observed: PodObservation, sandbox: ObservedSandbox): ContainerStart[] {
  return ephemeralContainers(pod).flatMap((container, at) => {
    const [latest] = instancesOf(observed, container.name);
    const isNew = latest === undefined || (latest.state === "created" && latest.sandboxId === sandbox.id);
    const target = pod.spec.ephemeralContainers?.[at]?.targetContainerName;
    return isNew ? [{ container, attempt: 0, isInit: false, ephemeral: { target } }] : [];
  });
}

/** Returns the container as it would be observed after SIGKILL, for example because its sandbox died. */
function asKilled(container: ObservedContainer): ObservedContainer {
  return container.state === "running" ? { ...container, state: "exited", exitCode: 137 } : container;
}

/**
 * Whether this main container will not be restarted after its sandbox has died. A container that is still running is
 * treated as killed. If no main container will be restarted, the pod needs no new sandbox.
 */
function willNotRestart(pod: Observed<Pod>, container: AnyContainer, observed: PodObservation): boolean {
  const [latest] = instancesOf(observed, container.name);
  if (latest === undefined || latest.state === "created") return false;
  return !shouldRestart(pod, container, false, asKilled(latest));
}

function hasRunningContainer({ containers }: PodObservation, sandboxId: string): boolean {
  return containers.some((container) => container.sandboxId === sandboxId && container.state === "running");
}

/**
 * Returns the pod's completion state. A pod has completed if no main container will run again, or an init container has
 * failed permanently.
 */
export function completionOf(pod: Observed<Pod>, observed: PodObservation): "running" | "succeeded" | "failed" {
  for (const container of pod.spec.initContainers ?? []) {
    const [latest] = instancesOf(observed, container.name);
    if (isSidecar(container) || latest === undefined) continue;
    if (latest.state === "exited" && latest.exitCode !== 0 && !shouldRestart(pod, container, true, latest))
      return "failed";
  }
  let failed = false;
  for (const container of pod.spec.containers) {
    const [latest] = instancesOf(observed, container.name);
    if (latest === undefined || latest.state !== "exited" || shouldRestart(pod, container, false, latest))
      return "running";
    failed ||= latest.exitCode !== 0;
  }
  return failed ? "failed" : "succeeded";
}

/** Returns the init container's progress in this sandbox. "done" means that the next container may start. */
function initStateOf(
  container: AnyContainer,
  observed: PodObservation,
  sandbox: ObservedSandbox,
  input: Pick<PlanInput, "probeStateOf">,
): "absent" | "waiting" | "done" {
  const [latest] = instancesOf(observed, container.name);
  if (latest === undefined || latest.sandboxId !== sandbox.id) return "absent";
  if (isSidecar(container))
    return latest.state === "running" && input.probeStateOf(latest).started ? "done" : "waiting";
  return latest.state === "exited" && latest.exitCode === 0 ? "done" : "waiting";
}

/**
 * Returns true if all init containers have completed in this sandbox and all sidecars have started. If a main container
 * already exists in the sandbox, initialisation is assumed to be complete.
 */
export function isInitialised(
  pod: Observed<Pod>,
  observed: PodObservation,
  sandbox: ObservedSandbox,
  input: Pick<PlanInput, "probeStateOf">,
): boolean {
  const names = new Set(pod.spec.containers.map(({ name }) => name));
  if (observed.containers.some(({ sandboxId, name }) => sandboxId === sandbox.id && names.has(name))) return true;
  return (pod.spec.initContainers ?? []).every(
    (container) => initStateOf(container, observed, sandbox, input) === "done",
  );
}

/**
 * Selects the containers and sandboxes to remove. The last two instances of each container are kept (for `lastState`
 * and `logs --previous`), as is the newest sandbox. A sandbox that failed to start is always removed, because it would
 * stay in the created state and hold an IP.
 */
function selectGarbage(
  pod: Observed<Pod>,
  observed: PodObservation,
  current: ObservedSandbox | undefined,
): Pick<PodPlan, "containerIdsToRemove" | "sandboxIdsToRemove"> {
  const names = [...(pod.spec.initContainers ?? []), ...pod.spec.containers].map(({ name }) => name);
  const containerIdsToRemove = names.flatMap((name) =>
    instancesOf(observed, name)
      .slice(2)
      .filter(({ state }) => state !== "running")
      .map(({ id }) => id),
  );
  const newest = [...observed.sandboxes].sort((a, b) => b.attempt - a.attempt)[0];
  const sandboxIdsToRemove = observed.sandboxes
    .filter(
      ({ id, state }) =>
        id !== current?.id &&
        (state === "created" || (state === "exited" && id !== newest?.id)) &&
        !hasRunningContainer(observed, id),
    )
    .map(({ id }) => id);
  return { containerIdsToRemove, sandboxIdsToRemove };
}
