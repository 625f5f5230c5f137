/** Writes into a volume that an app controls. Each name is opened below a descriptor, and no link is followed. */
import { createHash } from "node:crypto";
import type { Stats } from "node:fs";
import { type FileHandle, lstat, mkdir, open, readdir, readlink, rename, rmdir, unlink } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { describeError } from "../../../../env/log.ts";
import { openBeneath } from "../../../../env/real/fs/open_beneath.ts";
import { trySyncTogether } from "../../../../env/real/fs/sync_path.ts";
import { abi } from "../../../../env/real/linux_abi.ts";
import { fieldOf } from "../../../../lib/record.ts";
import type { WrittenFile } from "../../../../wherry_api/storage/app_files.ts";
import { mapInBatches } from "../../node/layers.ts";
import {
  type Found,
  journalSuffixes,
  type LocalMount,
  type Target,
  type Unit,
  type User,
  type VolumeWriter,
} from "../operations.ts";

const stagingName = ".wherry-incoming";
const mayRead = 4;
const mayWrite = 2;
const mayEnter = 1;
const stickyBit = 0o1000;
/** This many units, or directories, stay open until they are synced together. */
const entriesPerSync = 500;
const readBytes = 256 * 1024;

const below = ({ fd }: FileHandle, name: string) => `/proc/self/fd/${fd}/${name}`;
const unlessMissing = (error: unknown) => (fieldOf(error, "code") === "ENOENT" ? undefined : Promise.reject(error));
/** Node's messages end with the descriptor's path. */
const reasonOf = (error: unknown) => describeError(error).replace(/, \w+ '\/proc\/self.*/s, "");

/** Opens only a directory or a regular file, because opening a device or a FIFO has effects. */
async function openEntry(parent: FileHandle, name: string, type: "directory" | "regular file", flags = "r") {
  await using entry = await open(below(parent, name), abi.O_PATH | abi.O_NOFOLLOW);
  const stats = await entry.stat();
  if (type === "directory" ? stats.isDirectory() : stats.isFile())
    return await open(`/proc/self/fd/${entry.fd}`, flags);
  throw new Error(`${name} in the volume is ${stats.isSymbolicLink() ? "a symbolic link" : `not a ${type}`}`);
}

async function openRoot({ path, subPath = "" }: LocalMount): Promise<FileHandle> {
  await using root = await openBeneath(path, subPath);
  return await openEntry(root, ".", "directory");
}

function requireAccess({ uid, gid, mode }: Stats, user: User, wanted: number, name: string): void {
  const isMember = gid === user.gid || user.supplementalGroups.includes(gid);
  const granted = mode >> (uid === user.uid ? 6 : isMember ? 3 : 0);
  if (user.uid !== 0 && (granted & wanted) !== wanted)
    throw new Error(`the service's user ${user.uid} may not ${wanted & mayWrite ? "write to" : "read"} ${name}`);
}

/** Creates missing directories for `owner`. Without one, returns undefined if a directory is missing. */
async function openParent(mount: LocalMount, { path, user }: Target, owner?: Pick<User, "uid" | "gid">) {
  let directory = await openRoot(mount);
  let at = mount.mountPath;
  for (const name of [
    ...path
      .slice(at.length + 1)
      .split("/")
      .slice(0, -1),
    undefined,
  ]) {
    await using parent = directory;
    const stats = await parent.stat();
    requireAccess(stats, user, mayEnter, at);
    const child = name === undefined ? undefined : await openEntry(parent, name, "directory").catch(unlessMissing);
    if (child === undefined) requireAccess(stats, user, mayWrite, at);
    if (name === undefined) return await openEntry(parent, ".", "directory");
    const next = child ?? (owner && (await createDirectory(parent, name, owner)));
    if (next === undefined) break;
    [directory, at] = [next, `${at}/${name}`];
  }
  return undefined;
}

async function createDirectory(parent: FileHandle, name: string, { uid, gid }: Pick<User, "uid" | "gid">) {
  await mkdir(below(parent, name), 0o700);
  const directory = await openEntry(parent, name, "directory");
  await directory.chown(uid, gid);
  await directory.chmod(0o755);
  return directory;
}

async function digestOf(file: FileHandle, expectedBytes: number): Promise<string> {
  const hash = createHash("sha256");
  const buffer = Buffer.allocUnsafe(Math.min(expectedBytes + 1, readBytes));
  for (;;) {
    const { bytesRead } = await file.read(buffer, 0, buffer.length, null);
    if (bytesRead === 0) return hash.digest("hex");
    hash.update(buffer.subarray(0, bytesRead));
  }
}

/**
 * Opens each directory once, and calls `work` for the targets in it. `fail` gets the targets whose directory or work
 * has failed. With `ownerOf`, missing directories are created.
 */
async function forEachTarget<T extends Target>(
  mount: LocalMount,
  targets: readonly T[],
  work: (directory: FileHandle | undefined, target: T) => Promise<void>,
  fail: (target: T, error: unknown) => void,
  ownerOf?: (target: T) => Pick<User, "uid" | "gid"> | undefined,
): Promise<void> {
  for (const group of Map.groupBy(targets, ({ path, user }) => JSON.stringify([dirname(path), user])).values()) {
    const [first] = group as [T];
    try {
      await using directory = await openParent(mount, first, ownerOf?.(first));
      await mapInBatches(group, (target) => work(directory, target).catch((error: unknown) => fail(target, error)));
    } catch (error) {
      for (const target of group) fail(target, error);
    }
  }
}

/** The target comes first. The user must be able to read them, because a replaced file can be downloaded. */
async function filesAt(directory: FileHandle | undefined, target: Target, sizes: readonly number[] = []) {
  const files: WrittenFile[] = [];
  if (directory === undefined) return files;
  const { user } = target;
  for (const path of [target.path, ...journalSuffixes.map((suffix) => target.path + suffix)]) {
    if (Buffer.byteLength(basename(path)) > 255) continue;
    await using file = await openEntry(directory, basename(path), "regular file").catch(unlessMissing);
    if (file === undefined) continue;
    const parent = await directory.stat();
    const stats = await file.stat();
    const { size: bytes, mtimeMs: modifiedMs, uid, gid } = stats;
    requireAccess(stats, user, mayRead, path);
    if (parent.mode & stickyBit && ![0, uid, parent.uid].includes(user.uid))
      throw new Error(`the service's user ${user.uid} may not replace ${path}`);
    const digest = sizes.includes(bytes) ? { digest: await digestOf(file, bytes) } : {};
    const journalOf = path === target.path ? {} : { journalOf: target.path };
    files.push({ path, bytes, modifiedMs, mode: stats.mode & 0o7777, uid, gid, ...digest, ...journalOf });
  }
  return files;
}

interface StagedUnit extends Unit {
  /** The names of its files in the stage. */
  readonly names: readonly string[];
}
type Fail = (unit: Unit, error: unknown) => void;

async function finishFile(file: FileHandle, { digest, bytes, mode, uid, gid, modifiedMs }: WrittenFile) {
  if ((await digestOf(file, bytes)) !== digest) throw new Error("the saved copy is damaged");
  await file.chown(uid, gid);
  // In a host directory, a setuid file would be a way to the host.
  await file.chmod(mode & 0o777);
  await file.utimes(modifiedMs / 1000, modifiedMs / 1000);
}

/** Returns the errors of the entries that could not be synced. */
async function syncAll(entries: readonly FileHandle[]): Promise<Map<FileHandle, unknown>> {
  const errors = new Map<FileHandle, unknown>();
  // The child processes get descriptors instead of names, so that they follow no link either.
  const pid = await readlink("/proc/self");
  if (await trySyncTogether(entries.map(({ fd }) => `/proc/${pid}/fd/${fd}`))) return errors;
  for (const entry of entries) await entry.sync().catch((error: unknown) => errors.set(entry, error));
  return errors;
}

/** Checks the staged files, gives them their attributes, and makes them durable. */
async function finishStaged(staging: FileHandle, units: readonly StagedUnit[], fail: Fail): Promise<void> {
  const opened = new Map<FileHandle, Unit>();
  const finish = async (unit: StagedUnit) => {
    for (const [index, saved] of unit.files.entries()) {
      const file = await openEntry(staging, unit.names[index] ?? "", "regular file");
      opened.set(file, unit);
      await finishFile(file, saved);
    }
  };
  try {
    await mapInBatches(units, (unit) => finish(unit).catch((error: unknown) => fail(unit, error)));
    const errors = await syncAll([...opened.keys()]);
    for (const [file, unit] of opened) if (errors.has(file)) fail(unit, errors.get(file));
  } finally {
    await mapInBatches([...opened.keys()], (file) => file.close());
  }
}

const hasJournals = (unit: Unit, old: readonly WrittenFile[] = []) =>
  unit.files.length > 1 || old.some(({ journalOf }) => journalOf !== undefined);

/** A database leaves first and arrives last, so no crash leaves it beside another's journal. The caller syncs last. */
async function swap(staging: FileHandle, directory: FileHandle, unit: StagedUnit, old: readonly WrittenFile[]) {
  if (JSON.stringify(await filesAt(directory, unit)) !== JSON.stringify(old))
    throw new Error(
      unit.replaces ? "another program is writing to it" : "the app has just created it. Run the command again",
    );
  // Without journals on either side, the rename replaces the file atomically.
  for (const { path } of hasJournals(unit, old) ? old : []) {
    await unlink(below(directory, basename(path)));
    await directory.sync();
  }
  for (const [index, { path }] of [...unit.files.entries()].reverse()) {
    await rename(below(staging, unit.names[index] ?? ""), below(directory, basename(path)));
    if (index > 0) await directory.sync();
  }
}

/** Syncs each directory from the mount down to the units once, because any of them may be new. */
async function syncDirectories(mount: LocalMount, root: FileHandle, units: readonly Unit[]): Promise<void> {
  const directories = new Set<string>();
  for (const { path } of units)
    for (let at = path; dirname(at).length >= mount.mountPath.length && at !== "/"; at = dirname(at))
      directories.add(dirname(at));
  const paths = [...directories];
  for (let at = 0; at < paths.length; at += entriesPerSync) {
    const opened: FileHandle[] = [];
    try {
      await mapInBatches(paths.slice(at, at + entriesPerSync), async (path) => {
        await using pinned = await openBeneath(below(root, "."), path.slice(mount.mountPath.length));
        opened.push(await openEntry(pinned, ".", "directory"));
      });
      for (const error of (await syncAll(opened)).values()) throw error;
    } finally {
      await mapInBatches(opened, (directory) => directory.close());
    }
  }
}

export const volumeWriter: VolumeWriter = {
  async inspect(mount, targets) {
    const found = new Map<Target, Found>();
    await forEachTarget(
      mount,
      targets,
      async (directory, target) => void found.set(target, { files: await filesAt(directory, target, target.sizes) }),
      (target, error) => found.set(target, { files: [], problem: reasonOf(error) }),
    );
    return targets.flatMap((target) => found.get(target) ?? []);
  },

  async stage(mount, pieces) {
    await using root = await openRoot(mount);
    if (!(await lstat(below(root, stagingName)).catch(unlessMissing))) await mkdir(below(root, stagingName), 0o700);
    await using staging = await openEntry(root, stagingName, "directory");
    const { uid, mode } = await staging.stat();
    // Another user who can write there could swap a file after its check.
    if (uid !== process.getuid?.() || mode & 0o077) throw new Error(`${stagingName} in the volume is not Wherry's`);
    await mapInBatches([...Map.groupBy(pieces, ({ file }) => `${file}`)], async ([name, own]) => {
      // An exclusive creation follows no link.
      await using file = await (own[0]?.base64 === ""
        ? open(below(staging, name), "wx", 0o600)
        : openEntry(staging, name, "regular file", "a"));
      for (const { base64 } of own.filter(({ base64 }) => base64 !== ""))
        await file
          .appendFile(Buffer.from(base64, "base64"))
          .catch((error) => Promise.reject(new Error(reasonOf(error))));
    });
  },

  async place(mount, units, keep, signal) {
    await using root = await openRoot(mount);
    await using staging = await openEntry(root, stagingName, "directory").catch(unlessMissing);
    const problems: Record<string, string> = {};
    if (staging === undefined)
      return units.length === 0 ? { problems } : Promise.reject(new Error("nothing is staged"));
    const fail: Fail = ({ path }, error) => {
      problems[path] ??= reasonOf(error);
    };
    let count = 0;
    const staged = units.map((unit) => ({ ...unit, names: unit.files.map(() => `${count++}`) }));
    const remaining = () => staged.filter(({ path }) => !(path in problems));
    try {
      for (let at = 0; at < staged.length; at += entriesPerSync) {
        signal.throwIfAborted();
        await finishStaged(staging, staged.slice(at, at + entriesPerSync), fail);
      }
      const old = new Map<Unit, WrittenFile[]>();
      const replacing = remaining().filter(({ replaces }) => replaces);
      const findOld = async (directory: FileHandle | undefined, unit: Unit) =>
        void old.set(unit, await filesAt(directory, unit));
      await forEachTarget(mount, replacing, findOld, fail);
      const replaced = replacing.flatMap((unit) => old.get(unit) ?? []);
      const keptAs = replaced.length > 0 ? await keep(replaced) : undefined;
      const swapIn = async (directory: FileHandle | undefined, unit: StagedUnit) => {
        signal.throwIfAborted();
        if (directory === undefined) throw new Error("its directory is missing");
        await swap(staging, directory, unit, old.get(unit) ?? []);
      };
      const ownerOf = ({ user, files }: Unit) => {
        signal.throwIfAborted();
        return user.uid === 0 ? files[0] : user;
      };
      const { files = [], databases = [] } = Object.groupBy(remaining(), (unit) =>
        hasJournals(unit, old.get(unit)) ? "databases" : "files",
      );
      await forEachTarget(mount, files, swapIn, fail, ownerOf);
      // These go one at a time, because each waits for syncs, and removes names that another unit may have.
      for (const unit of databases) await forEachTarget(mount, [unit], swapIn, fail, ownerOf);
      await syncDirectories(mount, root, remaining());
      signal.throwIfAborted();
      return { problems, keptAs };
    } finally {
      // After an abort, the server's cleanup may run at the same time.
      for (const name of await readdir(below(staging, "."))) await unlink(below(staging, name)).catch(unlessMissing);
      await rmdir(below(root, stagingName)).catch(unlessMissing);
    }
  },
};
