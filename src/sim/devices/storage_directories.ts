import type { StorageDirectories } from "../../node/local_path/storage_directories.ts";
import type { SimPodFiles } from "./host.ts";

/** Manages the local-volume directories of a simulated host. They are on the same simulated disk as the pods' files. */
export class SimStorageDirectories implements StorageDirectories {
  readonly #files: SimPodFiles;
  /** The quota of each directory, in bytes. Empty unless `hasQuotas` is set. */
  readonly quotaBytes = new Map<string, number>();
  hasQuotas = false;
  /** A fault: if set, creating a directory fails with this message. */
  createError: string | undefined;

  constructor(files: SimPodFiles) {
    this.#files = files;
  }

  async create(path: string): Promise<void> {
    if (this.createError !== undefined) throw new Error(this.createError);
    if (!this.#files.directories.has(path)) await this.#files.makeDirectory(path, 0o777);
  }

  async remove(path: string): Promise<void> {
    await this.#files.removeTree(path);
  }

  move(from: string, to: string): Promise<void> {
    return this.#files.moveDirectory(from, to);
  }

  async removeEmpty(path: string): Promise<boolean> {
    if ((await this.#files.list(path)).length > 0) return false;
    await this.#files.removeTree(path);
    return true;
  }

  list(path: string): Promise<readonly string[]> {
    return this.#files.list(path);
  }

  async setQuota(path: string, bytes: number): Promise<boolean> {
    if (this.hasQuotas) this.quotaBytes.set(path, bytes);
    return this.hasQuotas;
  }

  async freeBytes(): Promise<number> {
    return 50 * 2 ** 30;
  }
}
