/**
 * Reconstructs records of containers that were removed outside Wherry, for example by `docker rm -f`, `docker system
 * prune` or a new data root. The records are built from the pod's status, which still lists the containers. Without the
 * records, a pod with `restartPolicy: Never` would run twice, a completed container would start again, and restart
 * counts would reset to 0. Does no I/O.
 */

import type { ContainerStatus } from "../../kinds/core/pod/status.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { type PodObservation, runningSandbox } from "../pod/actions.ts";
import type { ObservedContainer } from "./runtime.ts";

/** Kubernetes' reason for a container whose exit was not observed. */
export const lostReason = "ContainerStatusUnknown";
const lostMessage = "The container could not be located when the pod was inspected. The container used to be Running";
/** The exit code for SIGKILL, which Kubernetes also assumes for such a container. */
const lostExitCode = 137;

const dockerIdPrefix = "docker://";

/**
 * Adds the removed containers to `observed` as exited instances. A container counts as removed if the status shows that
 * it ran, but it no longer exists.
 */
export function withRemovedContainers(pod: Observed<Pod>, observed: PodObservation): PodObservation {
  const { initContainerStatuses = [], containerStatuses = [], ephemeralContainerStatuses = [] } = pod.status;
  const statuses = [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses];
  const existingNames = new Set(observed.containers.map(({ name }) => name));
  const removed = statuses.flatMap((status) => {
    if (existingNames.has(status.name)) return [];
    const instance = removedInstance(pod, status, observed);
    return instance ? [instance] : [];
  });
  return removed.length === 0 ? observed : { ...observed, containers: [...observed.containers, ...removed] };
}

function removedInstance(
  pod: Observed<Pod>,
  status: DeepReadonly<ContainerStatus>,
  observed: PodObservation,
): ObservedContainer | undefined {
  const { running, waiting } = status.state ?? {};
  // A container that is waiting to restart has its last exit in `lastState`.
  const terminated = status.state?.terminated ?? (waiting ? status.lastState?.terminated : undefined);
  const id = terminated?.containerID ?? status.containerID;
  if (!id?.startsWith(dockerIdPrefix) || (!running && !terminated)) return undefined;
  const startedAtMs = timeMs(running?.startedAt ?? terminated?.startedAt) ?? 0;
  const lost = terminated === undefined || terminated.reason === lostReason;
  const error = lost ? lostMessage : terminated.reason === "ContainerCannotRun" ? (terminated.message ?? "") : "";
  const sandbox = runningSandbox(observed);
  return {
    id: id.slice(dockerIdPrefix.length),
    // A container that started before the current sandbox was created must have run in an earlier sandbox, so leave
    // `sandboxId` empty.
    sandboxId: sandbox !== undefined && startedAtMs >= floorToSecondMs(sandbox.createdAtMs) ? sandbox.id : "",
    pod: { namespace: pod.metadata.namespace ?? "", name: pod.metadata.name, uid: pod.metadata.uid },
    name: status.name,
    attempt: status.restartCount,
    state: "exited",
    image: status.image,
    imageId: status.imageID.startsWith(dockerIdPrefix) ? status.imageID.slice(dockerIdPrefix.length) : status.imageID,
    exitCode: terminated?.exitCode ?? lostExitCode,
    oomKilled: terminated?.reason === "OOMKilled",
    ...(lost ? { lost } : {}),
    ...(error ? { error } : {}),
    createdAtMs: startedAtMs,
    startedAtMs,
    finishedAtMs: timeMs(terminated?.finishedAt) ?? startedAtMs,
    labels: {},
  };
}

/** Truncates to whole seconds, which is the precision of timestamps in a status. */
const floorToSecondMs = (ms: number) => Math.floor(ms / 1000) * 1000;

function timeMs(text: string | null | undefined): number | undefined {
  if (!text) return undefined;
  const ms = Date.parse(text);
  return Number.isNaN(ms) ? undefined : ms;
}
