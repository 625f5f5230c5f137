/**
 * Decides which parts of a bind mount or hostPath volume may be backed up. This runs on the node, because only the node
 * can resolve the path's symbolic links.
 */

import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import type { PodFiles } from "../../../node/host.ts";
import { KubeletRoot } from "../../../node/kubelet_root.ts";
import { findMissingMount, mountPointOf } from "../../../node/volumes/bind_mounts.ts";
import {
  exactExcludePattern,
  isBelow,
  isSystemPath,
  isWithin,
  restoreDirectoryName,
} from "../../../wherry_api/storage/host_paths.ts";
import { describeMissingMount } from "../../../wherry_api/storage/missing_mount.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { StorageJob } from "./operations.ts";

export interface PathEffects {
  readonly nodeName: string;
  readonly dataDir: string;
  readonly runtime: Pick<ContainerRuntime, "version">;
  readonly files: Pick<PodFiles, "resolve" | "kindOf" | "list" | "readFile" | "isMounted">;
}

export type InspectedPath =
  /** The resolved path to back up, with the patterns to exclude inside it. */
  | { readonly path: string; readonly excludes: readonly string[]; readonly mountPoint: string }
  /** Why the path is not backed up, such as "it is a socket or a device". */
  | { readonly skipped: string };

/**
 * Resolves the job's path and decides whether to back it up. `destinationUrl` is the directory or S3 URL that the
 * backup is written to. Throws BackupError if the data is missing.
 */
export async function inspectHostPath(
  effects: PathEffects,
  job: Extract<StorageJob, { kind: "path" }>,
  destinationUrl: string,
): Promise<InspectedPath> {
  const { files, runtime, nodeName } = effects;
  const missing = await findMissingMount({ files, nodeName, kubeletRoot: new KubeletRoot(effects.dataDir) }, job.path);
  if (missing !== undefined) throw new BackupError(describeMissingMount(missing));
  const path = await files.resolve(job.path);
  const reasonPrefix = path === job.path ? "it is" : `it is a link to ${path}, which is`;
  if (isSystemPath(path)) return { skipped: `${reasonPrefix} part of the host's system` };
  const dataDir = await files.resolve(effects.dataDir);
  const dockerRoot = await files.resolve((await runtime.version()).dataDir ?? "/var/lib/docker");
  const destination = destinationUrl.startsWith("/") ? await files.resolve(destinationUrl) : destinationUrl;
  if (isWithin(path, dataDir)) return { skipped: `${reasonPrefix} in Wherry's data directory` };
  if (isWithin(path, dockerRoot)) return { skipped: `${reasonPrefix} in Docker's root directory` };
  // Skip only the destination itself and its restic repositories, not everything below it. If the destination is /srv,
  // for example, /srv/shop may still hold a workload's data.
  if (path === destination || path.startsWith(`${destination}/wherry-volumes-`))
    return { skipped: `${reasonPrefix} the backup's destination` };
  const kind = await files.kindOf(path);
  if (kind !== undefined && kind !== "directory" && kind !== "file")
    return { skipped: `${reasonPrefix} a socket or a device` };
  const mountPoint = await checkDataExists(effects, path, job);
  const nestedDirectories = [dataDir, dockerRoot, destination].filter((directory) => isBelow(directory, path));
  return {
    path,
    mountPoint,
    excludes: nestedDirectories.map((directory) => exactExcludePattern(directory.slice(path.length + 1))),
  };
}

/** The exclude patterns for every bind mount and host path. They match only Wherry's own files. */
export const standardExcludes = [restoreDirectoryName];

/**
 * Returns the mount point that contains `path`. Throws BackupError if the path is missing, or if it has lost its data
 * and is not known to be on the same disk. On the same disk, a path that empties, such as an inbox, is no error.
 */
export async function checkDataExists(
  { files, nodeName }: PathEffects,
  path: string,
  { mustHaveFiles, mountPoint: lastMountPoint }: StorageJob,
): Promise<string> {
  const kind = await files.kindOf(path);
  if (kind === undefined)
    throw new BackupError(`${path} does not exist on node ${nodeName}: mount its disk, or restore it`);
  const mountPoint = await mountPointOf(files, path);
  if (!mustHaveFiles || lastMountPoint === mountPoint) return mountPoint;
  const isEmpty =
    kind === "directory"
      ? (await files.list(path)).every((name) => name === restoreDirectoryName)
      : (await files.readFile(path, 1))?.length === 0;
  if (!isEmpty) return mountPoint;
  const advice = kind === "directory" ? "create a file in it" : "write a line to it";
  const disk = lastMountPoint === undefined ? "its disk" : `the disk at ${lastMountPoint}`;
  throw new BackupError(
    `${path} on node ${nodeName} is empty, but had data at the last backup: mount ${disk}, or ${advice} if it is meant to be empty`,
  );
}
