/** Lists, mounts and unmounts file systems on this host. */
import { spawn } from "node:child_process";
import { readFile, realpath } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";

export interface MountPoint {
  readonly path: string;
  readonly type: string;
  readonly options: readonly string[];
}

/** Decodes the octal escapes in a mount table path, such as \040 for a space. */
const unescapePath = (field: string) =>
  field.replace(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8)));

/** Lists the mount points, in the order in which they were mounted. */
export async function mountPoints(): Promise<MountPoint[]> {
  const lines = (await readFile("/proc/self/mounts", "utf8")).trimEnd().split("\n");
  return lines.map((line) => {
    const [, path = "", type = "", options = ""] = line.split(" ");
    return { path: unescapePath(path), type, options: options.split(",") };
  });
}

/**
 * Resolves symbolic links, so that the path matches its entry in the mount table. The data directory, for example, may
 * be behind a link. The last component is not resolved, because that would hang on an unresponsive network mount.
 */
export async function canonicalPath(path: string): Promise<string> {
  const absolute = resolve(path);
  const parent = dirname(absolute);
  return join(await realpath(parent).catch(() => parent), basename(absolute));
}

/** Mount points at `path` and below, the most recent first. */
export async function mountsBelow(path: string): Promise<string[]> {
  const top = await canonicalPath(path);
  // Each volume is checked every minute, and a full node has hundreds of mounts, so only their paths are parsed.
  const paths = (await readFile("/proc/self/mounts", "utf8")).matchAll(/[^ \n]* ([^ ]+) [^\n]*\n/g);
  return Array.from(paths, ([, path = ""]) => (path.includes("\\") ? unescapePath(path) : path))
    .filter((mountPoint) => mountPoint === top || mountPoint.startsWith(`${top}/`))
    .reverse();
}

export async function isMountPoint(path: string): Promise<boolean> {
  return (await mountsBelow(path)).includes(await canonicalPath(path));
}

/**
 * Unmounts everything at and below `path`. If `lazily` is set, a busy mount is detached instead of causing an error.
 */
export async function unmountAll(path: string, lazily = false): Promise<void> {
  const points = await mountsBelow(path);
  // If a local volume's bind mount has submounts, make it private first. Otherwise, the unmounts would propagate to the
  // volume's source directory, and remove the original mounts there.
  for (const mountPoint of points)
    if (mountPoint.includes("~local-volume/") && points.some((other) => other.startsWith(`${mountPoint}/`)))
      await runCommand("mount", ["--make-rprivate", mountPoint]);
  for (const mountPoint of points)
    await runCommand("umount", [mountPoint]).catch(async (error: unknown) => {
      // Ignore the error if the mount is already gone. An earlier unmount may have removed it through mount
      // propagation.
      if (!(await isMountPoint(mountPoint))) return;
      if (!lazily) throw error;
      await runCommand("umount", ["--lazy", mountPoint]);
    });
}

/** Caches whether this process runs in Wherry's container image. */
let isInWherryImage: Promise<boolean> | undefined;

/**
 * Throws if Docker would not see a mount at `target`. When Wherry runs in a container, its mounts are visible to Docker
 * only if the data directory is a shared mount.
 */
async function checkVisibleToDocker(target: string): Promise<void> {
  isInWherryImage ??= readFile("/etc/os-release", "utf8").then(
    (text) => /^ID=wherry$/m.test(text),
    () => false,
  );
  if ((await isInWherryImage) && !(await isSharedMount(target)))
    throw new Error(
      `Cannot mount ${target}: Docker would not see it. Start Wherry's container with ":rshared" on the data directory`,
    );
}

/** Runs mount(8) with `args`, followed by `target`. */
export async function mount(args: readonly string[], target: string): Promise<void> {
  await checkVisibleToDocker(target);
  await runCommand("mount", [...args, target]);
}

/** Whether the mount that contains `path` is shared. */
export function isSharedMount(path: string): Promise<boolean> {
  return hasPropagation(path, /^shared:/);
}

/** Whether the mount that contains `path` is shared or a slave, and so receives mount events. */
export function isSharedOrSlaveMount(path: string): Promise<boolean> {
  return hasPropagation(path, /^(shared|master):/);
}

/**
 * Whether the mount that contains the path has a propagation tag that matches `pattern`. The tags are the "optional
 * fields" in proc_pid_mountinfo(5).
 */
async function hasPropagation(rawPath: string, pattern: RegExp): Promise<boolean> {
  const path = await canonicalPath(rawPath);
  let longestMountPoint = "";
  let hasTag = false;
  for (const line of (await readFile("/proc/self/mountinfo", "utf8")).split("\n")) {
    const fields = line.split(" ");
    const mountPoint = unescapePath(fields[4] ?? "");
    // The longest mount point that contains the path wins. If several mounts share that mount point, the last one wins,
    // because it hides the others.
    const containsPath = path === mountPoint || mountPoint === "/" || path.startsWith(`${mountPoint}/`);
    if (mountPoint === "" || !containsPath || mountPoint.length < longestMountPoint.length) continue;
    longestMountPoint = mountPoint;
    hasTag = fields.slice(6, fields.indexOf("-", 6)).some((field) => pattern.test(field));
  }
  return hasTag;
}

export interface MountInfo {
  readonly device: string;
  readonly point: string;
  readonly type: string;
}

/** Parses proc_pid_mountinfo(5). */
export const parseMountInfo = (text: string): MountInfo[] =>
  Array.from(
    text.matchAll(/^\d+ \d+ ([^ ]+) [^ ]+ ([^ ]+) .*? - ([^ ]+)/gm),
    ([, device = "", point = "", type = ""]) => ({
      device,
      point: unescapePath(point),
      type,
    }),
  );

/** Runs a command without a shell. If the command fails, throws an error that includes its standard error. */
export function runCommand(program: string, args: readonly string[]): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: ["ignore", "ignore", "pipe"] });
    let stderr = "";
    child.stderr.on("data", (chunk: Buffer) => {
      stderr += chunk.toString();
    });
    child.on("error", (cause) => reject(new Error(`Cannot run ${program}`, { cause })));
    child.on("close", (code) =>
      code === 0 ? resolve() : reject(new Error(`Cannot ${program} ${args.join(" ")}: ${stderr.trim()}`)),
    );
  });
}
