/** The file operations of a restore, on a simulated host's files. There are no symbolic links. */

import type { RestoreFiles } from "../../data/volumes/restore/files.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { readTree, writeTree } from "./file_trees.ts";
import type { SimPodFiles } from "./host.ts";

export class SimRestoreFiles implements RestoreFiles {
  availableBytes = 50 * 2 ** 30;
  readonly #files: SimPodFiles;
  readonly #clock: Clock;

  constructor(files: SimPodFiles, clock: Clock) {
    this.#files = files;
    this.#clock = clock;
  }

  async kindOf(path: string): Promise<"directory" | "other" | undefined> {
    const kind = await this.#files.kindOf(path);
    return kind === undefined || kind === "directory" ? kind : "other";
  }

  list(directory: string): Promise<readonly string[]> {
    return this.#files.list(directory);
  }

  async resolve(path: string): Promise<string> {
    return path;
  }

  isMountPoint(path: string): Promise<boolean> {
    return this.#files.isMounted(path);
  }

  async mountsBelow(path: string): Promise<string[]> {
    return [...this.#files.mounts.keys()].filter((point) => `${point}/`.startsWith(`${path}/`));
  }

  async makeDirectory(path: string, mode = 0o700): Promise<void> {
    if (!this.#files.directories.has(path)) await this.#files.makeDirectory(path, mode);
  }

  async createFile(path: string, text: string): Promise<void> {
    if ((await this.kindOf(path)) === undefined) await this.#files.writeFile(path, Buffer.from(text), 0o644);
  }

  remove(path: string): Promise<void> {
    return this.#files.removeTree(path);
  }

  async rename(from: string, to: string): Promise<void> {
    await this.move(from, to);
    await this.sync();
  }

  async move(from: string, to: string): Promise<void> {
    if ((await this.kindOf(from)) === undefined) throw new Error(`ENOENT: cannot rename ${from} to ${to}`);
    if ((await this.list(to)).length > 0) throw new Error(`ENOTEMPTY: cannot rename ${from} to ${to}`);
    await this.#files.moveDirectory(from, to);
  }

  async moveContents(from: string, to: string): Promise<void> {
    writeTree(this.#files, to, readTree(this.#files, from));
    await this.remove(from.slice(0, from.lastIndexOf("/")));
  }

  async renameEntries(from: string, to: string, names: readonly string[]): Promise<void> {
    for (const name of names) await this.rename(`${from}/${name}`, `${to}/${name}`);
  }

  async copyAttributes(from: string, to: string): Promise<void> {
    await this.#files.makeDirectory(to, this.#files.directories.get(from) ?? 0o700);
  }

  async linkTree(from: string, to: string): Promise<void> {
    const file = this.#files.files.get(from);
    if (file === undefined) writeTree(this.#files, to, readTree(this.#files, from));
    else await this.#files.writeFile(to, file.content, file.mode);
  }

  linkOrCopyTree(from: string, to: string): Promise<void> {
    return this.linkTree(from, to);
  }

  copyTree(from: string, to: string): Promise<void> {
    return this.linkTree(from, to);
  }

  /** Waits for some virtual time, so that a fault can occur between two steps of a restore. */
  async sync(): Promise<void> {
    await sleep(this.#clock, 20);
  }

  async freeBytes(): Promise<number> {
    return this.availableBytes;
  }
}
