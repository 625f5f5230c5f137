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
  /** Whoever runs this if not given. */
  readonly owner?: number;
}

/** The link that programs watch, as Kubernetes' kubelet names it. */
const current = "..data";

/**
 * Makes `folder` hold these files and no others, all at once: who reads sees the old ones or the new ones. They lie in a folder of their
 * own, the link `..data` leads there, and each name leads through it. Nothing is touched when all of it is there already.
 */
export async function writeDirectory(folder: string, files: readonly DirectoryFile[], group?: number): Promise<void> {
  const wanted = new Map(files.map((file) => [file.path, file]));
  const link = join(folder, current);
  let shown = await readlink(link).catch(() => undefined);
  if (shown === undefined || !(await holds(join(folder, shown), wanted))) {
    // Named by the time, as Kubernetes' kubelet does: "..2026_11_23_22_05_00.x4f9Qz".
    const stamp = new Date(Date.now()).toISOString().slice(0, 19).replace(/[-T:]/g, "_");
    const made = await mkdtemp(join(folder, `..${stamp}.`));
    try {
      await fill(made, wanted.values(), group);
    } catch (error) {
      // On a full disk each try would leave one more.
      await rm(made, { recursive: true, force: true });
      throw error;
    }
    shown = relative(folder, made);
    const next = join(folder, "..next");
    await rm(next, { force: true });
    await symlink(shown, next);
    await rename(next, link);
  }

  // Also where the files were there: a crash may have come before their names.
  const names = new Set([...wanted.keys()].map((path) => path.split("/")[0] ?? path));
  for (const name of names) {
    const place = join(folder, name);
    const target = join(current, name);
    if ((await readlink(place).catch(() => undefined)) === target) continue;
    await rm(place, { recursive: true, force: true });
    await symlink(target, place);
  }
  for (const name of await readdir(folder))
    if (name !== current && name !== shown && !names.has(name))
      await rm(join(folder, name), { recursive: true, force: true });
}

async function fill(folder: string, files: Iterable<DirectoryFile>, group: number | undefined): Promise<void> {
  const own = async (path: string, mode: number, owner = -1) => {
    if (group !== undefined || owner !== -1) await chown(path, owner, group ?? -1);
    await chmod(path, mode);
  };
  await own(folder, 0o755);
  for (const { path, content, mode, owner } of files) {
    const target = join(folder, path);
    for (const above of foldersBetween(folder, target)) {
      await mkdir(above, { recursive: true });
      await own(above, 0o755);
    }
    await writeFile(target, content);
    await own(target, mode, owner);
  }
}

function foldersBetween(top: string, path: string): string[] {
  const folders: string[] = [];
  for (let folder = dirname(path); folder !== top; folder = dirname(folder)) folders.unshift(folder);
  return folders;
}

async function holds(folder: string, wanted: ReadonlyMap<string, DirectoryFile>): Promise<boolean> {
  try {
    const entries = await readdir(folder, { recursive: true, withFileTypes: true });
    if (entries.filter((entry) => entry.isFile()).length !== wanted.size) return false;
    for (const { path, content, mode, owner } of wanted.values()) {
      const place = join(folder, path);
      const found = await stat(place);
      if ((found.mode & 0o7777) !== mode || found.size !== content.length) return false;
      if (owner !== undefined && found.uid !== owner) return false;
      if (!(await readFile(place)).equals(content)) return false;
    }
    return true;
  } catch {
    // Whatever stands there is not what is wanted.
    return false;
  }
}
