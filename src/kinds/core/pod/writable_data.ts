/** Determines which persistent storage a pod can write to. */
import type { DeepReadonly } from "../../schema.ts";
import type { PodSpec } from "./spec.ts";

/**
 * Returns the pod's writable storage locations as paths such as "claim/NAME/" and "host/srv/db/". To check whether two
 * pods in one namespace write to the same storage, compare their paths with `storagePathsOverlap`.
 */
export function writableStoragePaths({ containers, initContainers, volumes }: DeepReadonly<PodSpec>): string[] {
  const mounts = [...containers, ...(initContainers ?? [])].flatMap(({ volumeMounts }) => volumeMounts ?? []);
  return mounts.flatMap(({ name, readOnly, subPath }) => {
    const { persistentVolumeClaim: claim, hostPath, nfs } = volumes?.find((candidate) => candidate.name === name) ?? {};
    if (readOnly || claim?.readOnly || nfs?.readOnly || /^(Socket|CharDevice)$/.test(hostPath?.type ?? "")) return [];
    const root =
      (claim && `claim/${claim.claimName}`) ??
      (hostPath && `host/${hostPath.path}`) ??
      (nfs && `nfs/${nfs.server}/${nfs.path}`);
    return root === undefined ? [] : [`${root}/${subPath ?? ""}/`.replace(/\/+/g, "/")];
  });
}

export const storagePathsOverlap = (a: readonly string[], b: readonly string[]): boolean =>
  a.some((candidate) => b.some((other) => candidate.startsWith(other) || other.startsWith(candidate)));
