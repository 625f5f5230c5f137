/** The file systems of a simulated host as one `Disk`: its own disk, the directories of volumes, and a backup share. */
import { type Disk, DiskError } from "../../env/disk.ts";
import type { Random } from "../../env/random.ts";
import { SimulatedDisk } from "./disk.ts";
import type { SimPodFiles } from "./host.ts";

/** Every host mounts the share here. */
export const backupDirectory = "/mnt/backups";

/** A network share for backups. It survives every fault of a host. Hosts of several clusters may mount one share. */
export class BackupShare {
  /** Paths on it start with `backupDirectory`. Set its `capacityBytes` to fill it. */
  readonly disk: SimulatedDisk;
  /** If "unmounted", the mount point remains as a directory on each host's own disk. If "missing", it is gone too. */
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
    list: (path) => (isVolumePath(path) ? listBoth(diskOf(path), files, path) : diskOf(path).list(path)),
  };
}

async function listBoth(disk: Disk, files: SimPodFiles, path: string): Promise<string[]> {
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
