/** Recognizes what a package manager has installed in a running container, such as a tool for debugging. */
import type { LayerEntry, Layers } from "./layers.ts";

/** Each installation ends by writing one of them. */
const packageLists = [
  "/var/lib/dpkg/status",
  "/lib/apk/db/installed",
  "/usr/lib/apk/db/installed",
  "/var/lib/rpm/rpmdb.sqlite",
  "/usr/lib/sysimage/rpm/rpmdb.sqlite",
];
const packageDirectory = /^\/(etc|s?bin|lib\w*|usr\/(s?bin|lib\w*|share|include|games))\//;
/** A package's scripts write their files this close to the list. */
const scriptsMs = { before: 120_000, after: 10_000 };

export type IsInstalled = (path: string, entry: LayerEntry) => boolean;

export async function findInstalled(
  layers: Layers,
  layer: string,
  { createdMs, startEndMs }: { readonly createdMs: number; readonly startEndMs: number },
): Promise<IsInstalled> {
  const times = await Promise.all(packageLists.map((path) => layers.changedMs(layer, path)));
  const installedMs = Math.max(...times.filter((time) => time !== undefined));
  return (path, { modifiedMs, changedMs }) => {
    if (!packageDirectory.test(path) || changedMs > installedMs + scriptsMs.after) return false;
    // A later installation does not claim what the start wrote, or what Wherry put back.
    if (changedMs <= startEndMs && installedMs > startEndMs) return false;
    // A package's own files keep the time of its build.
    return modifiedMs < createdMs || changedMs >= installedMs - scriptsMs.before;
  };
}
