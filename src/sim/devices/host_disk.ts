/**
 * Combines the file systems of a simulated host into one `Disk`: its local disk, the directories of volumes, and a
 * network share for backups.
 */
import { type Disk, DiskError } from "../../env/disk.ts";
import type { Random } from "../../env/random.ts";
import { SimulatedDisk } from "./disk.ts";
import type { SimPodFiles } from "./host.ts";

/** The mount point of the backup share on every host. */
export const backupDirectory = "/mnt/backups";

/** A network share for backups. It survives every fault of a host. Hosts of several clusters may mount one share. */
export class BackupShare {
  /** The share's contents, whose paths start with `backupDirectory`. Set `capacityBytes` to simulate a full share. */
  readonly disk: SimulatedDisk;
  /**
   * The state of the share on all hosts. "unmounted" leaves the mount point as a plain directory on each host's local
   * disk. "missing" means that even the mount point does not exist.
   */
  state: "mounted" | "unmounted" | "missing" = "mounted";

  constructor(random: Random) {
    this.disk = new SimulatedDisk({ random });
    void this.disk.makeDirectory(backupDirectory);
  }
}

export function hostDisk(localDisk: Disk, files: SimPodFiles, share: BackupShare): Disk {
  const diskOf = (path: string): Disk => {
    if (!`${path}/`.startsWith(`${backupDirectory}/`)) return localDisk;
    if (share.state === "missing") return missingDisk;
    if (share.state === "mounted") return share.disk;
    localDisk.makeDirectory(backupDirectory).catch(() => undefined);
    return localDisk;
  };
  const isVolumePath = (path: string) => path !== "/" && (files.directories.has(path) || files.files.has(path));
  return {
    open: (path, options) => diskOf(path).open(path, options),
    readFile: (path) => diskOf(path).readFile(path),
    writeFileAtomic: (path, bytes, options) => diskOf(path).writeFileAtomic(path, bytes, options),
    makeDirectory: (path) => diskOf(path).makeDirectory(path),
    rename: (from, to) => diskOf(from).rename(from, to),
    remove: (path) => diskOf(path).remove(path),
    syncDirectory: (path) => diskOf(path).syncDirectory(path),
    exists: (path) => (isVolumePath(path) ? Promise.resolve(true) : diskOf(path).exists(path)),
    list: (path) => (isVolumePath(path) ? listDiskAndPodFiles(diskOf(path), files, path) : diskOf(path).list(path)),
  };
}

async function listDiskAndPodFiles(disk: Disk, files: SimPodFiles, path: string): Promise<string[]> {
  const onDisk = (await disk.exists(path)) ? await disk.list(path) : [];
  return [...new Set([...onDisk, ...(await files.list(path))])].sort();
}

const notFound = (path: string) => Promise.reject(new DiskError("open", path, "ENOENT"));

const missingDisk: Disk = {
  open: notFound,
  readFile: notFound,
  writeFileAtomic: notFound,
  list: notFound,
  makeDirectory: notFound,
  rename: notFound,
  syncDirectory: notFound,
  remove: async () => undefined,
  exists: async () => false,
};
