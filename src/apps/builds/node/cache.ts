/** The build caches of a node: one directory for each namespace UID. */
import type { Clock } from "../../../env/clock.ts";
import type { PodFiles } from "../../../node/host.ts";
import type { DiskStats } from "../../../node/metrics/disk_stats.ts";

export interface CacheOptions {
  readonly directory: string;
  readonly files: Pick<PodFiles, "makeDirectory" | "list" | "removeTree" | "moveDirectory" | "readFile" | "writeFile">;
  readonly disks: Pick<DiskStats, "usedBytes">;
  readonly clock: Clock;
}

export interface CacheUsage {
  readonly name: string;
  readonly bytes: number;
  readonly lastUsedMs: number;
}

/**
 * Returns the names of the caches to delete so that the rest fit in `limitBytes`. Recently used caches are kept in
 * preference to older ones.
 */
export function cachesToDelete(caches: readonly CacheUsage[], limitBytes: number): string[] {
  let freeBytes = limitBytes;
  return caches
    .toSorted((a, b) => b.lastUsedMs - a.lastUsedMs)
    .flatMap(({ name, bytes }) => {
      if (bytes > freeBytes) return [name];
      freeBytes -= bytes;
      return [];
    });
}

/** A cache is renamed to this before it is deleted, so that a crash cannot leave a partial cache in use. */
const trashName = "deleted";

/**
 * Manages the cache directories. The caller must not run two methods at once, or delete a cache that a builder is
 * using.
 */
export class BuildCaches {
  readonly #options: CacheOptions;

  constructor(options: CacheOptions) {
    this.#options = options;
  }

  /** Creates the namespace's cache if necessary, and returns the directory for its builder. */
  async open(namespaceUid: string): Promise<string> {
    const { files, directory, clock } = this.#options;
    await files.makeDirectory(directory, 0o700);
    await files.makeDirectory(`${directory}/${namespaceUid}/docker`, 0o710);
    await files.writeFile(`${directory}/${namespaceUid}/last-used`, Buffer.from(String(clock.now())), 0o600);
    return `${directory}/${namespaceUid}/docker`;
  }

  async delete(namespaceUid: string): Promise<void> {
    const { files, directory } = this.#options;
    await files.removeTree(`${directory}/${trashName}`);
    // `deleteAll` and `trim` pass every directory name, which may include a trash directory left by a crash. The line
    // above has already removed that directory.
    if (namespaceUid === trashName) return;
    await files.moveDirectory(`${directory}/${namespaceUid}`, `${directory}/${trashName}`);
    await files.removeTree(`${directory}/${trashName}`);
  }

  /** Deletes the caches of all other namespaces. Returns true if there was at least one. */
  async deleteAll(keptUids: readonly string[] = []): Promise<boolean> {
    const names = (await this.#options.files.list(this.#options.directory)).filter((name) => !keptUids.includes(name));
    for (const name of names) await this.delete(name);
    return names.length > 0;
  }

  async trim(limitBytes: number): Promise<void> {
    const { files, disks, directory } = this.#options;
    const names = await files.list(directory);
    const sizes = await disks.usedBytes(names.map((name) => `${directory}/${name}`));
    const usageOf = async (name: string): Promise<CacheUsage> => ({
      name,
      bytes: sizes.get(`${directory}/${name}`) ?? 0,
      lastUsedMs: Number(Buffer.from((await files.readFile(`${directory}/${name}/last-used`, 32)) ?? []).toString()),
    });
    for (const name of cachesToDelete(await Promise.all(names.map(usageOf)), limitBytes)) await this.delete(name);
  }
}
