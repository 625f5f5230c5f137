/** Writes into a volume that an app controls. Each name is opened below a descriptor, and no link is followed. */
import { createHash } from "node:crypto";
import type { Stats } from "node:fs";
import { type FileHandle, lstat, mkdir, open, readdir, rename, rmdir, unlink } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { describeError } from "../../../../env/log.ts";
import { openBeneath } from "../../../../env/real/fs/open_beneath.ts";
import { abi } from "../../../../env/real/linux_abi.ts";
import { fieldOf } from "../../../../lib/record.ts";
import type { WrittenFile } from "../../../../wherry_api/storage/app_files.ts";
import {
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
  await parent.sync();
  return directory;
}

async function digestOf(file: FileHandle): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of file.createReadStream({ autoClose: false })) hash.update(chunk);
  return hash.digest("hex");
}

/** The target comes first. The user must be able to read them, because a replaced file can be downloaded. */
async function filesAt(mount: LocalMount, target: Target, sizes: readonly number[] = []): Promise<WrittenFile[]> {
  await using directory = await openParent(mount, target);
  if (directory === undefined) return [];
  const files = [] as WrittenFile[];
  const parent = await directory.stat();
  const { user } = target;
  for (const path of [target.path, ...journalSuffixes.map((suffix) => target.path + suffix)]) {
    if (Buffer.byteLength(basename(path)) > 255) continue;
    await using file = await openEntry(directory, basename(path), "regular file").catch(unlessMissing);
    if (file === undefined) continue;
    const stats = await file.stat();
    const { size: bytes, mtimeMs: modifiedMs, uid, gid } = stats;
    requireAccess(stats, user, mayRead, path);
    if (parent.mode & stickyBit && ![0, uid, parent.uid].includes(user.uid))
      throw new Error(`the service's user ${user.uid} may not replace ${path}`);
    const digest = sizes.includes(bytes) ? { digest: await digestOf(file) } : {};
    const journalOf = path === target.path ? {} : { journalOf: target.path };
    files.push({ path, bytes, modifiedMs, mode: stats.mode & 0o7777, uid, gid, ...digest, ...journalOf });
  }
  return files;
}

async function finishStaged(staging: FileHandle, name: string, { digest, mode, uid, gid, modifiedMs }: WrittenFile) {
  await using file = await openEntry(staging, name, "regular file");
  if ((await digestOf(file)) !== digest) throw new Error("the saved copy is damaged");
  await file.chown(uid, gid);
  // In a host directory, a setuid file would be a way to the host.
  await file.chmod(mode & 0o777);
  await file.utimes(modifiedMs / 1000, modifiedMs / 1000);
  await file.sync();
}

/** A database leaves first and arrives last, so no crash leaves it beside another's journal. The caller syncs last. */
async function swap(mount: LocalMount, unit: Unit, old: readonly WrittenFile[], staged: readonly string[]) {
  if (JSON.stringify(await filesAt(mount, unit)) !== JSON.stringify(old))
    throw new Error("another program is writing to it");
  await using directory = await openParent(mount, unit, unit.user.uid === 0 ? unit.files[0] : unit.user);
  if (directory === undefined) throw new Error("its directory is missing");
  for (const { path } of old) {
    await unlink(below(directory, basename(path)));
    await directory.sync();
  }
  for (const [index, { path }] of [...unit.files.entries()].reverse()) {
    await rename(staged[index] ?? "", below(directory, basename(path)));
    if (index > 0) await directory.sync();
  }
}

export const volumeWriter: VolumeWriter = {
  async inspect(mount, targets) {
    const found = [];
    for (const target of targets)
      found.push(
        await filesAt(mount, target, target.sizes).then(
          (files) => ({ files }),
          (error: unknown) => ({ files: [], problem: reasonOf(error) }),
        ),
      );
    return found;
  },

  async stage(mount, pieces) {
    await using root = await openRoot(mount);
    if (!(await lstat(below(root, stagingName)).catch(unlessMissing))) await mkdir(below(root, stagingName), 0o700);
    await using staging = await openEntry(root, stagingName, "directory");
    const { uid, mode } = await staging.stat();
    // Another user who can write there could swap a file after its check.
    if (uid !== process.getuid?.() || mode & 0o077) throw new Error(`${stagingName} in the volume is not Wherry's`);
    for (const { file, base64 } of pieces) {
      if (base64 === "") await (await open(below(staging, `${file}`), "wx", 0o600)).close();
      await using handle = await openEntry(staging, `${file}`, "regular file", "a");
      await handle
        .appendFile(Buffer.from(base64, "base64"))
        .catch((error) => Promise.reject(new Error(reasonOf(error))));
    }
  },

  async place(mount, units, keep, signal) {
    await using root = await openRoot(mount);
    await using staging = await openEntry(root, stagingName, "directory").catch(unlessMissing);
    const problems: Record<string, string> = {};
    if (staging === undefined)
      return units.length === 0 ? { problems } : Promise.reject(new Error("nothing is staged"));
    const attempt = ({ path }: Unit, work: () => Promise<unknown>) =>
      work().catch((error: unknown) => Object.assign(problems, { [path]: reasonOf(error) }));
    try {
      const ready: { unit: Unit; old: WrittenFile[]; names: string[] }[] = [];
      let count = 0;
      for (const unit of units) {
        const names = unit.files.map(() => `${count++}`);
        await attempt(unit, async () => {
          for (const [index, file] of unit.files.entries()) await finishStaged(staging, names[index] ?? "", file);
          const old = await filesAt(mount, unit);
          if (old.length > 0 && !unit.replaces) throw new Error("the app has just created it. Run the command again");
          ready.push({ unit, old, names });
        });
      }
      const replaced = ready.flatMap(({ old }) => old);
      const keptAs = replaced.length > 0 ? await keep(replaced) : undefined;
      for (const { unit, old, names } of ready) {
        signal.throwIfAborted();
        const staged = names.map((name) => below(staging, name));
        await attempt(unit, () => swap(mount, unit, old, staged));
      }
      const placed = ready.flatMap(({ unit }) => (unit.path in problems ? [] : [[dirname(unit.path), unit] as const]));
      for (const unit of new Map(placed).values()) {
        await using directory = await openParent(mount, unit);
        await directory?.sync();
      }
      return { problems, keptAs };
    } finally {
      // After an abort, the server's cleanup may run at the same time.
      for (const name of await readdir(below(staging, "."))) await unlink(below(staging, name)).catch(unlessMissing);
      await rmdir(below(root, stagingName)).catch(unlessMissing);
    }
  },
};
