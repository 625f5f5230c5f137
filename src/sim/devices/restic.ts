/**
 * A simulated restic. A repository is a directory with one JSON file for each snapshot. It is stored at the backup
 * destination, so it is affected if that destination disappears or fills up. This fake passes the same contract tests
 * as the real restic.
 */

import { type Repository, repositoryLocation } from "../../data/volumes/repository/repository.ts";
import {
  type BackupOptions,
  type BackupSummary,
  type DirectoryBackupOptions,
  type Restic,
  ResticError,
  type ResticRepository,
  type RestoreOptions,
  type Snapshot,
  type SnapshotEntry,
} from "../../data/volumes/repository/restic.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { type Disk, DiskError } from "../../env/disk.ts";
import type { Random } from "../../env/random.ts";
import { type FileTree, filterTree, readTree, treeBytes, writeTree } from "./file_trees.ts";
import type { SimPodFiles } from "./host.ts";

export interface SimResticOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly disk: Disk;
  readonly files: SimPodFiles;
}

/**
 * A stored snapshot. `content` is a file tree if a directory was backed up, and Latin-1 text for a single file or a
 * stream.
 */
type StoredSnapshot = Snapshot & { readonly content: FileTree | string };

export class SimRestic implements Restic {
  /**
   * The installed version, or undefined if restic is not installed. The version decides what happens when an empty
   * stream is backed up. Before 0.17, the backup fails. From 0.17 on, restic saves a snapshot and reports a read error.
   */
  installedVersion: string | undefined = "0.14.0";
  /** How long each command takes. */
  commandMs = 50;
  /** An injected fault: if this returns true for a directory, its backup skips one file. */
  hasUnreadableFile: (directory: string) => boolean = () => false;
  /** An injected fault: if true, `check`, `restore` and `dump` report a damaged repository. */
  isDamaged = false;
  /**
   * Limits the damage to the data subset with this number (see `restic check --read-data-subset`). Checks of other
   * subsets pass.
   */
  damagedPart: number | undefined;
  readonly options: SimResticOptions;
  #killController = new AbortController();

  constructor(options: SimResticOptions) {
    this.options = options;
  }

  async version(): Promise<string> {
    if (this.installedVersion !== undefined) return this.installedVersion;
    throw new ResticError("NotInstalled", "restic is not installed: install it (apt install restic)");
  }

  open(repository: Repository, signal: AbortSignal): ResticRepository {
    return new SimRepository(this, repository, [signal, this.#killController.signal]);
  }

  /** Aborts the commands in progress, as happens when their parent process exits. */
  killProcesses(): void {
    this.#killController.abort();
    this.#killController = new AbortController();
  }
}

class SimRepository implements ResticRepository {
  readonly #restic: SimRestic;
  readonly #disk: Disk;
  readonly #location: string;
  readonly #password: string;
  readonly #signals: readonly AbortSignal[];

  constructor(restic: SimRestic, repository: Repository, signals: readonly AbortSignal[]) {
    this.#restic = restic;
    this.#disk = restic.options.disk;
    this.#location = repositoryLocation(repository);
    this.#password = repository.password;
    this.#signals = signals;
  }

  async snapshots(tags: readonly string[] = []): Promise<Snapshot[]> {
    await this.#checkAccess();
    const stored = await Promise.all((await this.#ids()).map((id) => this.#read(id)));
    return stored
      .filter((snapshot) => tags.every((tag) => snapshot.tags.includes(tag)))
      .map(({ id, time, tags, root }) => ({ id, time, tags, root }))
      .sort((first, other) => Date.parse(first.time) - Date.parse(other.time));
  }

  async restore(snapshot: Snapshot, target: string, { path }: RestoreOptions = {}): Promise<void> {
    if (path !== undefined) await this.ls(snapshot, path);
    const { content, root } = await this.#load(snapshot);
    const { files } = this.#restic.options;
    if (typeof content === "string") return writeTree(files, target, { [root]: content });
    const selectedTree = filterTree(content, (each) => !path || `${each}/`.startsWith(`${path}/`));
    // Write the first entry before the delay, so that an interrupted restore leaves partial data.
    writeTree(files, `${target}/${root}`, Object.fromEntries(Object.entries(selectedTree).slice(0, 1)));
    await this.#simulateCommand();
    this.#checkIntact();
    writeTree(files, `${target}/${root}`, selectedTree);
  }

  async ls(snapshot: Snapshot, path: string): Promise<SnapshotEntry[]> {
    const { content } = await this.#load(snapshot);
    const tree: FileTree = typeof content === "string" ? { "": content } : { "": null, ...content };
    if (tree[path] === undefined)
      throw new ResticError("NotFound", `the snapshot of ${snapshot.time} does not contain "${path}"`);
    return Object.entries(tree)
      .filter(([each]) => each === path || each.slice(0, Math.max(0, each.lastIndexOf("/"))) === path)
      .map(([each, text]) => ({ path: each, type: text === null ? "dir" : "file", bytes: text?.length ?? 0 }));
  }

  async *dump(snapshot: Snapshot, path = ""): AsyncIterable<Uint8Array> {
    this.#checkIntact();
    const { content } = await this.#load(snapshot);
    const text = typeof content === "string" ? content : content[path];
    if (!text) throw new ResticError("Failed", `restic dump failed on ${this.#location}: "${path}" not found`);
    yield new Uint8Array(Buffer.from(text, "latin1"));
  }

  async sizeBytes(snapshot: Snapshot): Promise<number> {
    return bytesOf((await this.#load(snapshot)).content);
  }

  async init(): Promise<void> {
    await this.#simulateCommand();
    if (await this.#disk.exists(`${this.#location}/config`))
      throw new ResticError("Failed", `restic init failed on ${this.#location}: config file already exists`);
    await this.#write("config", this.#password);
  }

  unlock(): Promise<void> {
    return this.#checkAccess();
  }

  async backUpDirectory(directory: string, options: DirectoryBackupOptions): Promise<BackupSummary> {
    const { files } = this.#restic.options;
    if (!files.directories.has(directory) && !files.files.has(directory))
      throw new ResticError("NotFound", `${directory} does not exist, or is /`);
    await options.beforeReading?.();
    await this.#checkAccess(options.signal);
    const root = directory.slice(directory.lastIndexOf("/") + 1);
    const file = files.files.get(directory);
    if (file !== undefined) return this.#save(root, Buffer.from(file.content).toString("latin1"), options);
    const excludes = (options.excludes ?? []).map(excludeToRegExp);
    const tree = filterTree(readTree(files, directory), (path) => !excludes.some((each) => each.test(`/${path}`)));
    if (!this.#restic.hasUnreadableFile(directory)) return this.#save(root, tree, options);
    const [skipped] = Object.keys(tree);
    const readable = filterTree(tree, (path) => path !== skipped);
    return { ...(await this.#save(root, readable, options)), readError: `${skipped}: input/output error` };
  }

  async backUpStream(fileName: string, input: AsyncIterable<Uint8Array>, options: BackupOptions) {
    await this.#checkAccess(options.signal);
    const text = Buffer.concat(await Array.fromAsync(input)).toString("latin1");
    if (text !== "") return this.#save(fileName, text, options);
    if ((await this.#restic.version()) < "0.17")
      throw new ResticError("Failed", `restic backup failed on ${this.#location}: no data read`);
    return { ...(await this.#save(fileName, text, options)), readError: "no data read" };
  }

  async forget(snapshotIds: readonly string[]): Promise<void> {
    if (snapshotIds.length === 0) return;
    await this.#checkAccess();
    for (const id of await this.#ids())
      if (snapshotIds.some((idPrefix) => id.startsWith(idPrefix))) await this.#disk.remove(this.#snapshotPath(id));
    await this.#disk.syncDirectory(`${this.#location}/snapshots`);
  }

  prune(): Promise<void> {
    return this.#checkAccess();
  }

  async check({ part, parts }: { readonly part: number; readonly parts: number }): Promise<void> {
    await this.#checkAccess();
    if (parts === 1 || (this.#restic.damagedPart ?? part) === part) this.#checkIntact();
  }

  #checkIntact(): void {
    if (this.#restic.isDamaged) throw new ResticError("Damaged", `the repository ${this.#location} is damaged`);
  }

  async #simulateCommand(signal?: AbortSignal): Promise<void> {
    await this.#restic.version();
    await sleep(this.#restic.options.clock, this.#restic.commandMs);
    if (signal?.aborted || this.#signals.some(({ aborted }) => aborted))
      throw new ResticError("Aborted", "restic was stopped");
  }

  async #checkAccess(signal?: AbortSignal): Promise<void> {
    await this.#simulateCommand(signal);
    const config = `${this.#location}/config`;
    if (!(await this.#disk.exists(config)))
      throw new ResticError("NoRepository", `there is no repository at ${this.#location} on this node`);
    if (Buffer.from(await this.#disk.readFile(config)).toString() !== this.#password)
      throw new ResticError("WrongPassword", `the password does not open ${this.#location}`);
  }

  #snapshotPath(id: string): string {
    return `${this.#location}/snapshots/${id}`;
  }

  async #ids(): Promise<string[]> {
    return (await this.#disk.list(`${this.#location}/snapshots`)).filter((name) => !name.includes("."));
  }

  async #read(id: string): Promise<StoredSnapshot> {
    return JSON.parse(Buffer.from(await this.#disk.readFile(this.#snapshotPath(id))).toString());
  }

  async #load(snapshot: Snapshot): Promise<StoredSnapshot> {
    await this.#checkAccess();
    const id = (await this.#ids()).find((each) => each.startsWith(snapshot.id));
    if (id !== undefined) return this.#read(id);
    throw new ResticError("Failed", `restic failed on ${this.#location}: no snapshot ${snapshot.id}`);
  }

  async #save(root: string, content: FileTree | string, { tags, signal }: BackupOptions): Promise<BackupSummary> {
    const { clock, random } = this.#restic.options;
    const id = Buffer.from(random.bytes(32)).toString("hex");
    const snapshot: StoredSnapshot = { id, time: new Date(clock.now()).toISOString(), tags, root, content };
    await this.#checkAccess(signal);
    await this.#write(`snapshots/${id}`, JSON.stringify(snapshot));
    return { snapshotId: id.slice(0, 8), totalBytes: bytesOf(content), addedBytes: bytesOf(content) };
  }

  async #write(name: string, text: string): Promise<void> {
    try {
      await this.#disk.makeDirectory(`${this.#location}/snapshots`);
      await this.#disk.writeFileAtomic(`${this.#location}/${name}`, Buffer.from(text));
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (error.code !== "ENOSPC") throw new ResticError("Failed", `restic failed: ${error.message}`);
      throw new ResticError("Full", `there is no space left: free some in ${this.#location}, or on this node's disk`);
    }
  }
}

const bytesOf = (content: FileTree | string) => (typeof content === "string" ? content.length : treeBytes(content));

/**
 * Converts an exclude pattern into a regular expression for absolute paths. It matches the excluded paths and
 * everything below them.
 */
function excludeToRegExp(pattern: string): RegExp {
  const wildcards: Record<string, string> = { "/**": "(/.*)?", "*": "[^/]*", "?": "[^/]" };
  const absolute = (pattern.startsWith("/") ? pattern : `/**/${pattern}`).replace(/\/$/, "");
  return new RegExp(`^${absolute.replace(/\/\*\*|[*?.+^$(){}|]/g, (text) => wildcards[text] ?? `\\${text}`)}(/|$)`);
}
