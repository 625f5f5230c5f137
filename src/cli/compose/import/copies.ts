/** Plans `wherry compose import`: decides which Wherry volume receives the data of each Docker volume. Does no I/O. */

import { objectName } from "../../../apps/compose/project/names.ts";
import type { AnyObject } from "../../../client/rest/object.ts";
import { podSpecOf } from "../../objects/pod_owner.ts";
import type { DockerContainer } from "../docker_project.ts";
import { containersIn } from "../workload_fields.ts";

/**
 * The target of a copy: either a PersistentVolumeClaim or an anonymous volume. Each replica of a workload gets an
 * anonymous volume for each VOLUME path of its image.
 */
export type Destination =
  { readonly claim: string } | { readonly workload: string; readonly path: string; readonly replica: number };

export interface VolumeCopy {
  readonly volume: string;
  readonly to: Destination;
}

export interface CopyPlan {
  readonly copies: readonly VolumeCopy[];
  /** Host directories and network shares that Docker Compose and Wherry both use in place. */
  readonly usedInPlace: readonly string[];
  readonly problems: readonly string[];
}

const normalizePath = (path: string) =>
  `/${path
    .split("/")
    .filter((part) => part !== "" && part !== ".")
    .join("/")}`;

/**
 * Plans the copies from the containers' actual mounts, because the Compose file may have changed since the containers
 * were created. `declaredCopies` has an entry for each named volume in the file, even if the volume is not mounted.
 */
export function planCopies(
  containers: readonly Pick<DockerContainer, "name" | "service" | "number" | "mounts">[],
  workloads: readonly AnyObject[],
  declaredCopies: readonly VolumeCopy[],
): CopyPlan {
  const copies = [...declaredCopies];
  const usedInPlace = new Set<string>();
  const problems: string[] = [];
  for (const { name, service, number, mounts } of containers) {
    const containerName = objectName(service);
    const workload = workloads.find((candidate) =>
      containersIn(candidate).some((container) => container.name === containerName),
    );
    const spec = workload && containersIn(workload).find((container) => container.name === containerName);
    if (workload === undefined || spec === undefined) continue;
    const workloadName = workload.metadata?.name ?? "";
    for (const { Type: type, Name: volume = "", Source: source, Destination: destination } of mounts) {
      const path = normalizePath(destination);
      const mount = spec.volumeMounts?.find(({ mountPath }) => normalizePath(mountPath) === path);
      const podVolume = podSpecOf(workload)?.volumes?.find((candidate) => candidate.name === mount?.name);
      const claim = podVolume?.persistentVolumeClaim?.claimName;
      const isAnonymous = /^[\da-f]{64}$/.test(volume);
      const reportMismatch = (description: string) =>
        problems.push(`${name} has ${description} at ${path}, but the Compose file does not`);
      if (type === "bind") {
        if (podVolume?.hostPath !== undefined && normalizePath(podVolume.hostPath.path) === normalizePath(source))
          usedInPlace.add(source);
        else if (podVolume?.configMap === undefined && podVolume?.secret === undefined) reportMismatch(source);
      } else if (type !== "volume") continue;
      else if (claim !== undefined) copies.push({ volume, to: { claim } });
      else if (mount === undefined && isAnonymous)
        copies.push({
          volume,
          to: {
            workload: workloadName,
            // For a sidecar, the path is prefixed with the container's name.
            path: workloadName === containerName ? path : `${containerName}:${path}`,
            replica: number,
          },
        });
      else if (!isAnonymous && (podVolume?.hostPath ?? podVolume?.nfs) !== undefined) usedInPlace.add(volume);
      else reportMismatch(`the volume ${volume}`);
    }
  }
  const unique = [...new Map(copies.map((copy) => [JSON.stringify(copy), copy])).values()];
  for (const [, group] of Map.groupBy(unique, ({ to }) => JSON.stringify(to)))
    if (group.length > 1)
      problems.push(
        `the volumes ${group.map(({ volume }) => volume).join(" and ")} would become one volume, so data would be lost`,
      );
  for (const [volume, group] of Map.groupBy(unique, (copy) => copy.volume))
    if (group.length > 1)
      problems.push(`the volume ${volume} would become ${group.length} separate volumes. Give it a name in the file`);
  return { copies: unique, usedInPlace: [...usedInPlace], problems };
}

export function describeDestination(to: Destination): string {
  return "claim" in to ? `the claim ${to.claim}` : `a volume of ${to.workload} at ${to.path}`;
}
