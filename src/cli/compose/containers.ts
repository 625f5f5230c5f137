/**
 * Converts the containers of a Compose project's pods to the states and replica numbers that Docker Compose reports.
 */

import { objectName } from "../../apps/compose/project/names.ts";
import { readList } from "../../client/rest/object.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { dnsAliasesOf } from "../../kinds/core/service/annotations.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { oneOffLabel } from "../../wherry_api/deploy/compose_label.ts";
import { composeServiceLabel } from "../../wherry_api/storage/image_volumes.ts";
import type { Cli } from "../cli.ts";
import { checkServicesExist } from "./definition.ts";
import { listObjects, type ProjectObject, projectSelector, type TargetProject, workloadKinds } from "./target.ts";
import { serviceNamesIn } from "./workload_fields.ts";

export type ContainerState = "created" | "running" | "restarting" | "removing" | "exited";

export interface Container {
  readonly pod: Observed<Pod>;
  /** The container's name in the pod, which is the Compose service's name converted to a valid Kubernetes name. */
  readonly name: string;
  /**
   * The replica number within the service, starting at 1 for the oldest replica. 0 for a container of `compose run`.
   */
  readonly index: number;
  readonly state: ContainerState;
  /** The Docker container ID of the latest run. Empty if the container has never started. */
  readonly id: string;
  readonly imageId: string;
  readonly restarts: number;
  /** When the current state began. */
  readonly sinceMs: number;
  /** The exit code of the latest run that has finished. */
  readonly exitCode: number | undefined;
  readonly isReady: boolean;
  /** Why the container is not running, such as ImagePullBackOff. */
  readonly reason: string;
}

export function containersOf(pods: readonly Observed<Pod>[]): Container[] {
  const terminatingRank = ({ metadata, status }: Observed<Pod>) =>
    Number(metadata.deletionTimestamp !== undefined || status.phase === "Failed");
  const sortKey = (pod: Observed<Pod>) =>
    `${terminatingRank(pod)} ${pod.metadata.creationTimestamp} ${pod.metadata.name}`;
  const counts = new Map<string, number>();
  return pods
    .filter(({ metadata }) => metadata.labels?.[oneOffLabel] === undefined)
    .toSorted((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1))
    .flatMap((pod) => {
      const serviceName = pod.metadata.labels?.[composeServiceLabel];
      return serviceNamesIn({ metadata: { name: serviceName }, spec: { template: pod } }).map((name) => {
        const index = (counts.get(name) ?? 0) + 1;
        counts.set(name, index);
        return containerOf(pod, name, index);
      });
    })
    .sort((a, b) => a.name.localeCompare(b.name) || a.index - b.index);
}

export function containerOf(pod: Observed<Pod>, name: string, index: number): Container {
  const { initContainerStatuses = [], containerStatuses = [], phase } = pod.status;
  const status = [...initContainerStatuses, ...containerStatuses].find((candidate) => candidate.name === name);
  const { running, terminated, waiting } = status?.state ?? {};
  const exit = terminated ?? status?.lastState?.terminated;
  const isFinished = phase === "Succeeded" || phase === "Failed";
  let state: ContainerState = "created";
  if (isFinished || terminated !== undefined) state = "exited";
  else if (pod.metadata.deletionTimestamp !== undefined) state = "removing";
  else if (running !== undefined) state = "running";
  else if (exit !== undefined) state = "restarting";
  return {
    pod,
    name,
    index,
    state,
    id: (status?.containerID ?? exit?.containerID ?? "").replace("docker://", ""),
    imageId: status?.imageID?.replace("docker://", "") ?? "",
    restarts: status?.restartCount ?? 0,
    sinceMs: Date.parse(running?.startedAt ?? exit?.finishedAt ?? pod.metadata.creationTimestamp ?? ""),
    exitCode: exit?.exitCode,
    isReady: status?.ready === true,
    reason:
      waiting?.reason ??
      pod.status.reason ??
      pod.status.conditions?.find(({ reason }) => reason === "Unschedulable")?.reason ??
      "",
  };
}

export const specOf = ({ pod, name }: Container) =>
  [...(pod.spec.initContainers ?? []), ...pod.spec.containers].find((candidate) => candidate.name === name);

/**
 * How long an image's built-in HEALTHCHECK may take to pass. A fixed value, because the check's settings are not in the
 * pod spec.
 */
const imageHealthCheckTimeoutMs = 300_000;

/**
 * Returns the health status as Docker would report it. Empty if the container is not running, or is ready and has no
 * health check.
 */
export function healthOf(
  container: Container,
  nowMs: number,
  startPeriodMs = 0,
): "" | "starting" | "healthy" | "unhealthy" {
  const probe = specOf(container)?.readinessProbe;
  if (container.state !== "running") return "";
  if (container.isReady) return probe === undefined ? "" : "healthy";
  const { periodSeconds = 10, failureThreshold = 3, timeoutSeconds = 1 } = probe ?? {};
  // Add a margin, because a check may run until its timeout and the pod status is updated with a delay.
  const unhealthyAfterMs =
    probe === undefined ? imageHealthCheckTimeoutMs : (periodSeconds * failureThreshold + timeoutSeconds + 5) * 1000;
  return nowMs - container.sinceMs > startPeriodMs + unhealthyAfterMs ? "unhealthy" : "starting";
}

export async function listContainers(cli: Cli, { name, namespace }: TargetProject): Promise<Container[]> {
  const { api } = await cli.session();
  return containersOf(await readList(api, podKind, namespace, { labelSelector: projectSelector(name) }));
}

/** Lists the one-off containers that `compose run` created. Each is named after its service. */
export async function listOneOffContainers(cli: Cli, { name, namespace }: TargetProject): Promise<Container[]> {
  const { api } = await cli.session();
  const pods = await readList(api, podKind, namespace, { labelSelector: `${projectSelector(name)},${oneOffLabel}` });
  return pods.map((pod) => containerOf(pod, pod.metadata.labels?.[oneOffLabel] ?? "", 0));
}

/** Lists a service's running containers. Throws if there are none. `index` selects one replica. */
export async function runningContainers(
  cli: Cli,
  target: TargetProject,
  service: string,
  index: number | undefined,
): Promise<[Container, ...Container[]]> {
  const [first, ...others] = (await listContainers(cli, target)).filter(
    (candidate) =>
      candidate.name === objectName(service) &&
      candidate.state === "running" &&
      candidate.index === (index || candidate.index),
  );
  if (first === undefined) throw new Error(`service "${service}" is not running${index ? ` container #${index}` : ""}`);
  return [first, ...others];
}

/** A project's workloads in the cluster, and the services that a command selects. */
export interface ServiceSelection {
  readonly workloads: readonly ProjectObject[];
  /** Maps a service's Kubernetes object name to its name in the Compose file. */
  composeNameOf(objectName: string): string;
  /** The object names of the requested services, or of all services if none was named. */
  readonly selected: ReadonlySet<string>;
  readonly selectedWorkloads: readonly ProjectObject[];
}

/**
 * Finds the project's workloads and selects the services in `requestedNames`. Throws if a service is unknown. If no
 * names are given, selects all deployed services, or with `isLimitedToFile`, the services that the Compose file
 * enables.
 */
export async function findServices(
  cli: Cli,
  target: TargetProject,
  requestedNames: readonly string[],
  { isLimitedToFile = false } = {},
): Promise<ServiceSelection> {
  const { definition } = target;
  const objects = await listObjects(cli, target, [...workloadKinds, serviceKind]);
  const workloads = objects.filter(({ kind }) => kind !== serviceKind);
  const deployedNames = workloads.flatMap(({ object }) => serviceNamesIn(object));
  // If there is no Compose file, the original name (my_db) is recovered from the DNS aliases of the Service (my-db).
  const aliases = objects.flatMap(({ object }) =>
    dnsAliasesOf({ metadata: object.metadata ?? {} }).filter((alias) => /[a-z\d]/.test(alias)),
  );
  const declaredNames = Object.keys(definition?.fullProject.services ?? {});
  const composeNameOf = (name: string) =>
    [...declaredNames, ...aliases].find((candidate) => objectName(candidate) === name) ?? name;
  checkServicesExist(requestedNames, [...declaredNames, ...deployedNames, ...deployedNames.map(composeNameOf)]);
  const defaultNames =
    isLimitedToFile && definition ? Object.keys((await definition.enabledProject()).services) : deployedNames;
  const selected = new Set((requestedNames.length > 0 ? requestedNames : defaultNames).map(objectName));
  const selectedWorkloads = workloads.filter(({ object }) =>
    serviceNamesIn(object).some((candidate) => selected.has(candidate)),
  );
  return { workloads, composeNameOf, selected, selectedWorkloads };
}
