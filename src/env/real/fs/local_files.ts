import { createReadStream, createWriteStream } from "node:fs";
import { lstat, mkdir, readdir, readlink, stat, symlink, unlink } from "node:fs/promises";
import { join, posix } from "node:path";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { LocalEntry, LocalFiles } from "../../local_files.ts";

function ignoreMissing(error: unknown): undefined {
  if (error instanceof Error && "code" in error && (error.code === "ENOENT" || error.code === "ENOTDIR"))
    return undefined;
  throw error;
}

export const realLocalFiles: LocalFiles = {
  async kindOf(path) {
    const stats = await stat(path).catch(ignoreMissing);
    return stats && (stats.isDirectory() ? "directory" : "file");
  },
  walk: (path, shouldEnter = () => true) => walk(path, "", shouldEnter),
  async write(path, content, mode) {
    await pipeline(Readable.from(content), createWriteStream(path, { mode }));
  },
  async link(path, target) {
    await unlink(path).catch(ignoreMissing);
    await symlink(target, path);
  },
  async removeLink(path) {
    if ((await lstat(path).catch(ignoreMissing))?.isSymbolicLink()) await unlink(path);
  },
  async makeDirectory(path) {
    await mkdir(path, { recursive: true });
  },
};

async function* walk(
  root: string,
  path: string,
  shouldEnter: (directory: string) => boolean,
): AsyncGenerator<LocalEntry> {
  const fullPath = join(root, path);
  const stats = await lstat(fullPath);
  const modifiedAt = Math.floor(stats.mtimeMs / 1000);
  const header = { path, mode: stats.mode & 0o7777, modifiedAt, size: 0, read: () => Readable.from([]) };
  if (stats.isSymbolicLink()) yield { ...header, type: "symlink", target: await readlink(fullPath) };
  else if (stats.isFile()) yield { ...header, type: "file", size: stats.size, read: () => createReadStream(fullPath) };
  else if (stats.isDirectory()) {
    yield { ...header, type: "directory" };
    if (!shouldEnter(path)) return;
    for (const name of sortedNames(await readdir(fullPath), process.platform))
      yield* walk(root, posix.join(path, name), shouldEnter);
  }
}

/** macOS may list "é" as "e" and an accent, and finds the file by either name. Git and other systems use the first. */
export const sortedNames = (names: readonly string[], platform: string): string[] =>
  names.map((name) => (platform === "darwin" ? name.normalize("NFC") : name)).sort();
