/** Reads the files that an app mounts from a server's disk. No Secret has them, because they are mounted in place. */

import { posix } from "node:path";
import type { LocalDirectories } from "../../apps/compose/service/context.ts";
import type { ServiceInfo } from "../../apps/compose/service/mounts.ts";
import type { HostOrigin } from "../../apps/model/settings/definition.ts";

export interface MountedFile {
  /** The service. */
  readonly place: string;
  /** The path on the server. */
  readonly name: string;
  readonly text: string;
}

/** A database runs these scripts only for an empty volume, and the accounts that they have created are changed too. */
const isInitScript = (mountPath: string) => mountPath.startsWith("/docker-entrypoint-initdb.d");

/**
 * The release has the read-only files as they were deployed, but no writable ones. So on the server itself, the files
 * are read from the disk. A writable directory is data, and is not searched.
 */
export async function readMountedFiles(
  services: readonly Pick<ServiceInfo, "name" | "mounts">[],
  origin: Pick<HostOrigin, "mounts"> | undefined,
  disk: LocalDirectories,
): Promise<MountedFile[]> {
  const found: MountedFile[] = [];
  for (const { name: place, mounts } of services)
    for (const { backing, path: mountPath, isWritable } of mounts) {
      if (backing.type !== "hostPath" || isInitScript(mountPath)) continue;
      const [, saved] =
        Object.entries(origin?.mounts ?? {}).find(
          ([source, { keptAs }]) => (typeof keptAs === "object" ? keptAs.path : source) === backing.path,
        ) ?? [];
      if (saved === undefined || (isWritable && saved.kind === "directory")) continue;
      const local = (await disk.nodeName()) === backing.node ? (await disk.read(backing.path))?.files : undefined;
      const files = Array.isArray(local) ? local : savedFiles(saved);
      for (const { path, bytes } of files)
        found.push({ place, name: posix.join(backing.path, path), text: Buffer.from(bytes).toString() });
    }
  return found;
}

const savedFiles = ({ files }: HostOrigin["mounts"][string]) =>
  files === "tooLarge" ? [] : files.map(({ path, base64 = "" }) => ({ path, bytes: Buffer.from(base64, "base64") }));
