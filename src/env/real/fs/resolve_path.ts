import { readlink, realpath } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";

const maxLinks = 40;

/**
 * Resolves every symbolic link in the path, including dangling links. Path components that do not exist are left
 * unchanged.
 */
export async function resolvePath(path: string, linksFollowed = 0): Promise<string> {
  const real = await realpath(path).catch(() => undefined);
  if (real !== undefined) return real;
  const parent = await resolvePath(dirname(path), linksFollowed);
  const entry = join(parent, basename(path));
  const target = linksFollowed < maxLinks ? await readlink(entry).catch(() => undefined) : undefined;
  return target === undefined ? entry : resolvePath(resolve(parent, target), linksFollowed + 1);
}
