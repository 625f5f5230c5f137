/**
 * Reads a btrfs file system's counters from sysfs. Unlike the numbers from statfs(2) and btrfs(8), they include
 * buffered writes that are not on disk yet.
 */
import { realpath } from "node:fs/promises";
import { basename } from "node:path";
import { runWithDefaults } from "./btrfs.ts";
import { exists, listNames, readText } from "./files.ts";

const sysfs = "/sys/fs/btrfs";

export class BtrfsCounters {
  /** The file system's directory in sysfs. Undefined if sysfs does not list the file system. */
  readonly #directory: string | undefined;

  constructor(directory?: string) {
    this.#directory = directory;
  }

  /**
   * Finds the counters of the file system at `path`. Searches by device instead of by UUID, because copies of a disk
   * image have the same UUID.
   */
  static async of(path: string): Promise<BtrfsCounters> {
    const { stdout } = await runWithDefaults(
      "findmnt",
      "--noheadings",
      "--nofsroot",
      "--output",
      "SOURCE",
      "--target",
      path,
    );
    const source = stdout.trim().split("\n").at(-1) ?? "";
    const device = basename(await realpath(source).catch(() => source));
    for (const name of await listNames(sysfs))
      if (await exists(`${sysfs}/${name}/devices/${device}`)) return new BtrfsCounters(`${sysfs}/${name}`);
    return new BtrfsCounters();
  }

  /** The bytes of buffered writes, which statfs still counts as free. */
  async pendingBytes(): Promise<number> {
    return (await this.#sum("allocation/data/bytes_may_use", "allocation/data/bytes_reserved")) ?? 0;
  }

  /** The bytes that count towards a subvolume's quota. Undefined before Linux 5.9. */
  referencedBytes(subvolumeId: number): Promise<number | undefined> {
    return this.#sum(`qgroups/0_${subvolumeId}/referenced`, `qgroups/0_${subvolumeId}/rsv_data`);
  }

  /** The bytes that are reserved for a subvolume's changes until the next commit. Undefined before Linux 5.9. */
  uncommittedBytes(subvolumeId: number): Promise<number | undefined> {
    return this.#sum(`qgroups/0_${subvolumeId}/rsv_data`, `qgroups/0_${subvolumeId}/rsv_meta_pertrans`);
  }

  /** Returns the sysfs directories of the file system's devices. */
  async devices(): Promise<string[]> {
    if (this.#directory === undefined) return [];
    return (await listNames(`${this.#directory}/devinfo`)).map((id) => `${this.#directory}/devinfo/${id}`);
  }

  /** The total number of read and checksum errors that the kernel has recorded. Always 0 before Linux 5.14. */
  async deviceErrorCount(): Promise<number> {
    const texts = await Promise.all((await this.devices()).map((device) => readText(`${device}/error_stats`)));
    const counts = texts.join("\n").matchAll(/^(?:read|corruption)_errs (\d+)$/gm);
    return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
  }

  async #sum(...files: string[]): Promise<number | undefined> {
    if (this.#directory === undefined) return undefined;
    const texts = await Promise.all(files.map((file) => readText(`${this.#directory}/${file}`)));
    return texts.includes(undefined) ? undefined : texts.reduce((sum, text) => sum + Number(text), 0);
  }
}
