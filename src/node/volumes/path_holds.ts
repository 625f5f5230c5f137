/**
 * While a backup is being restored into a host path, the path is "on hold": pods must not use it. This file checks a
 * pod's volumes against these holds.
 */

import type { Client } from "../../client/client.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { isSystemPath, isWithin } from "../../wherry_api/storage/host_paths.ts";
import {
  describePathHold,
  type PathHold,
  parsePathHolds,
  pathHoldAnnotation,
  pathHoldsConfigMapRef,
  ShownPathHold,
} from "../../wherry_api/storage/path_hold.ts";
import type { PodFiles } from "../host.ts";
import { VolumeError } from "./volume_error.ts";

type Resolver = Pick<PodFiles, "resolve">;

/**
 * Returns the name of the pod's hostPath volume that overlaps `path`, if any. Symlinks are resolved first. A volume
 * overlaps in two cases:
 * - It mounts `path`, or something below `path`.
 * - It mounts a parent directory of `path` read-write, unless that parent is a system directory such as "/".
 */
export async function volumeUsingPath(files: Resolver, { spec }: Observed<Pod>, path: string) {
  const mounts = [...spec.containers, ...(spec.initContainers ?? [])].flatMap(({ volumeMounts = [] }) => volumeMounts);
  const resolvedPath = await files.resolve(path);
  for (const { name, hostPath } of spec.volumes ?? []) {
    if (hostPath === undefined) continue;
    for (const { subPath, readOnly } of mounts.filter((mount) => mount.name === name)) {
      const mountedPath = await files.resolve(subPath ? `${hostPath.path}/${subPath}` : hostPath.path);
      if (
        isWithin(mountedPath, resolvedPath) ||
        (isWithin(resolvedPath, mountedPath) && !readOnly && !isSystemPath(mountedPath))
      )
        return name;
    }
  }
  return undefined;
}

export async function readPathHolds(client: Client, nodeName: string): Promise<PathHold[]> {
  try {
    return [...parsePathHolds((await client.get(configMapKind, pathHoldsConfigMapRef(nodeName))).data).values()];
  } catch (error) {
    if (error instanceof StatusError && error.code === 404) return [];
    throw error;
  }
}

/** Throws VolumeError if the pod uses a path that is on hold, or the API's error if the holds cannot be read. */
export async function throwIfPathsHeld(client: Client, files: Resolver, pod: Observed<Pod>): Promise<void> {
  if (!pod.spec.volumes?.some(({ hostPath }) => hostPath !== undefined)) return;
  for (const hold of await readPathHolds(client, pod.spec.nodeName ?? "")) {
    const volume = await volumeUsingPath(files, pod, hold.path);
    if (volume === undefined) continue;
    const annotations = { [pathHoldAnnotation]: JSON.stringify(ShownPathHold.parse(hold)) };
    throw Object.assign(new VolumeError(volume, describePathHold(hold)), { annotations });
  }
}
