import {
  chmod,
  chown,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  readlink,
  rename,
  rm,
  stat,
  symlink,
  writeFile,
} from "node:fs/promises";
import { dirname, join, relative } from "node:path";

export interface DirectoryFile {
  /** Relative to the directory. */
  readonly path: string;
  readonly content: Uint8Array;
  readonly mode: number;
  /** The owner's UID. Defaults to this process's user. */
  readonly owner?: number;
}

/** The symbolic link that applications watch for changes. The name is the same as in Kubernetes. */
const dataLink = "..data";

/**
 * Atomically replaces the contents of `directory` with `files`, like the kubelet's AtomicWriter. The files are written
 * to a new subdirectory, and the symbolic link `..data` is then switched to that subdirectory. Each top-level entry
 * NAME is a link to `..data/NAME`. Nothing is changed if the files are already up to date.
 */
export async function writeDirectory(
  directory: string,
  files: readonly DirectoryFile[],
  group?: number,
): Promise<void> {
  const filesByPath = new Map(files.map((file) => [file.path, file]));
  const link = join(directory, dataLink);
  let currentDirectory = await readlink(link).catch(() => undefined);
  if (currentDirectory === undefined || !(await isUpToDate(join(directory, currentDirectory), filesByPath))) {
    // Named with a timestamp, as in Kubernetes: "..2026_11_23_22_05_00.x4f9Qz".
    const stamp = new Date(Date.now()).toISOString().slice(0, 19).replace(/[-T:]/g, "_");
    const newDirectory = await mkdtemp(join(directory, `..${stamp}.`));
    try {
      await writeFiles(newDirectory, filesByPath.values(), group);
    } catch (error) {
      // Remove the partial directory, or else each attempt on a full disk would leave one behind.
      await rm(newDirectory, { recursive: true, force: true });
      throw error;
    }
    currentDirectory = relative(directory, newDirectory);
    const temporaryLink = join(directory, "..next");
    await rm(temporaryLink, { force: true });
    await symlink(currentDirectory, temporaryLink);
    await rename(temporaryLink, link);
  }

  // Create the top-level links even if the files were up to date, because an earlier call may have crashed before it
  // created them.
  const topLevelNames = new Set([...filesByPath.keys()].map((path) => path.split("/")[0] ?? path));
  for (const name of topLevelNames) {
    const entryPath = join(directory, name);
    const target = join(dataLink, name);
    if ((await readlink(entryPath).catch(() => undefined)) === target) continue;
    await rm(entryPath, { recursive: true, force: true });
    await symlink(target, entryPath);
  }
  for (const name of await readdir(directory))
    if (name !== dataLink && name !== currentDirectory && !topLevelNames.has(name))
      await rm(join(directory, name), { recursive: true, force: true });
}

async function writeFiles(directory: string, files: Iterable<DirectoryFile>, group: number | undefined): Promise<void> {
  const setPermissions = async (path: string, mode: number, owner = -1) => {
    if (group !== undefined || owner !== -1) await chown(path, owner, group ?? -1);
    await chmod(path, mode);
  };
  await setPermissions(directory, 0o755);
  for (const { path, content, mode, owner } of files) {
    const target = join(directory, path);
    for (const parent of directoriesBetween(directory, target)) {
      await mkdir(parent, { recursive: true });
      await setPermissions(parent, 0o755);
    }
    await writeFile(target, content);
    await setPermissions(target, mode, owner);
  }
}

function directoriesBetween(top: string, path: string): string[] {
  const directories: string[] = [];
  for (let directory = dirname(path); directory !== top; directory = dirname(directory)) directories.unshift(directory);
  return directories;
}

async function isUpToDate(directory: string, filesByPath: ReadonlyMap<string, DirectoryFile>): Promise<boolean> {
  try {
    const entries = await readdir(directory, { recursive: true, withFileTypes: true });
    if (entries.filter((entry) => entry.isFile()).length !== filesByPath.size) return false;
    for (const { path, content, mode, owner } of filesByPath.values()) {
      const entryPath = join(directory, path);
      const stats = await stat(entryPath);
      if ((stats.mode & 0o7777) !== mode || stats.size !== content.length) return false;
      if (owner !== undefined && stats.uid !== owner) return false;
      if (!(await readFile(entryPath)).equals(content)) return false;
    }
    return true;
  } catch {
    // If the directory cannot be read, it is rewritten.
    return false;
  }
}
