/** Finds the file system of a path, without touching one that may hang. */
import { lstatSync, readlinkSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { mountTable } from "../mount_table.ts";
import type { MountInfo } from "../mounts.ts";

const inMemoryTypes = /^(proc|sysfs|tmpfs|ramfs|devtmpfs|devpts|hugetlbfs|cgroup2?|nsfs)$/;
export const localDiskTypes = /^(ext[234]|xfs|btrfs|zfs|f2fs)$/;
const maxLinks = 40;
const maxTableAgeMs = 250;

function linkTarget(path: string): string | undefined {
  try {
    return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() ? readlinkSync(path) : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the mounts that the node does not depend on anyway, by mount point. */
function outsideMounts(all: readonly MountInfo[], dataDir: string): Map<string, MountInfo> {
  const visible = [...new Map(all.map((mount) => [mount.point, mount])).values()];
  // The pool is a disk in the data directory. The kubelet's directory has bind mounts of any disk.
  const isOwn = ({ point, type }: MountInfo) =>
    point === "/" ||
    `${dataDir}/`.startsWith(`${point}/`) ||
    (point.startsWith(`${dataDir}/`) && !point.startsWith(`${dataDir}/kubelet/`) && localDiskTypes.test(type));
  const ownDevices = new Set(visible.filter(isOwn).map(({ device }) => device));
  const outside = visible.filter(({ device, type }) => !ownDevices.has(device) && !inMemoryTypes.test(type));
  return new Map(outside.map((mount) => [mount.point, mount]));
}

/** The function returns the last outside mount on the way to an absolute path, or undefined if there is none. */
export function outsideMountFinder(dataDir: string): (path: string) => MountInfo | undefined {
  const realDataDir = realpathSync(dataDir);
  let table = { all: [] as readonly MountInfo[], mounts: new Map<string, MountInfo>(), atMs: Number.NEGATIVE_INFINITY };
  return (path) => {
    if (performance.now() - table.atMs > maxTableAgeMs) {
      const all = mountTable();
      table = {
        all,
        mounts: all === table.all ? table.mounts : outsideMounts(all, realDataDir),
        atMs: performance.now(),
      };
    }
    const parts = path.split("/");
    let found: MountInfo | undefined;
    for (let directory = "/", links = 0; parts.length > 0 && links <= maxLinks;) {
      const entry = join(directory, parts.shift() ?? "");
      found = table.mounts.get(entry) ?? found;
      const target = found === undefined ? linkTarget(entry) : undefined;
      if (target === undefined) directory = entry;
      else {
        links++;
        parts.unshift(...target.split("/"));
        if (target.startsWith("/")) directory = "/";
      }
    }
    return found;
  };
}
