import { type Clock, sleep } from "../../env/clock.ts";
import { type Disk, DiskError, type DiskFile } from "../../env/disk.ts";
import type { Random } from "../../env/random.ts";

/** The unit that a device writes atomically. */
const sectorBytes = 512;

type UnsyncedChange =
  | { readonly type: "write"; readonly offset: number; readonly bytes: Uint8Array }
  | { readonly type: "size"; readonly length: number };

/** A file's contents as readers see them, its durable contents, and the unsynced changes between the two. */
interface FileState {
  visible: Uint8Array;
  durable: Uint8Array;
  pending: UnsyncedChange[];
  mode: number;
}

/** A change to directory entries (a create, rename or remove) that has not been synced yet. */
interface DirectoryEntryChange {
  readonly directory: string;
  readonly changes: readonly (readonly [path: string, content: FileState | undefined])[];
  /** For a directory rename, the directory paths that it removed and added. */
  readonly directories?: { readonly removed: readonly string[]; readonly added: readonly string[] };
}

export interface SimulatedDiskOptions {
  readonly random: Random;
  /** The limit on the total size of all files. Unlimited by default. */
  readonly capacityBytes?: number;
  /** Required if `syncMs` is set. */
  readonly clock?: Clock;
}

const directoryOf = (path: string) => path.slice(0, Math.max(1, path.lastIndexOf("/")));

function applyChange(bytes: Uint8Array, change: UnsyncedChange): Uint8Array {
  const length = change.type === "size" ? change.length : Math.max(bytes.length, change.offset + change.bytes.length);
  const result = resized(bytes, length);
  if (change.type === "write") result.set(change.bytes, change.offset);
  return result;
}

/** Resizes a file's bytes. A growing file gets spare zeroed capacity, so that it is not copied on every write. */
function resized(bytes: Uint8Array, length: number): Uint8Array {
  if (length <= bytes.length) return length === bytes.length ? bytes : bytes.slice(0, length);
  if (length <= bytes.buffer.byteLength) return new Uint8Array(bytes.buffer, 0, length);
  const result = new Uint8Array(new ArrayBuffer(Math.max(length, 2 * bytes.length)), 0, length);
  result.set(bytes);
  return result;
}

/** Splits a change into the parts that a device applies atomically. */
function partsOf(change: UnsyncedChange): UnsyncedChange[] {
  if (change.type === "size") return [change];
  const parts: UnsyncedChange[] = [];
  const end = change.offset + change.bytes.length;
  for (let at = change.offset; at < end;) {
    const next = Math.min(end, (Math.floor(at / sectorBytes) + 1) * sectorBytes);
    parts.push({ type: "write", offset: at, bytes: change.bytes.subarray(at - change.offset, next - change.offset) });
    at = next;
  }
  return parts;
}

/**
 * An in-memory disk with the worst behaviour that a real disk may have. On a power cut, unsynced writes are lost, kept
 * or torn at 512-byte sectors. A create, rename or remove survives only by chance, unless its directory was synced. New
 * directories are durable immediately. All randomness comes from the injected source.
 */
export class SimulatedDisk implements Disk {
  readonly #random: Random;
  readonly #filesByPath = new Map<string, FileState>();
  readonly #durableFilesByPath = new Map<string, FileState>();
  readonly #directories = new Set<string>(["/"]);
  #unsyncedEntryChanges: DirectoryEntryChange[] = [];
  /** Incremented by each power cut or kill, which invalidates all open files. */
  #handleGeneration = 0;
  #down = false;
  #remainingSyncFailures = 0;
  capacityBytes: number;
  /** The number of mutating calls so far. `cutPowerAtOperation` refers to this count. */
  operationCount = 0;
  /** Called before each mutating call, after all earlier ones have completed. */
  beforeOperation: (() => void) | undefined;
  /** Cuts the power during the operation with this number. */
  cutPowerAtOperation: number | undefined;
  /**
   * Called when the power is cut by `cutPowerAtOperation`. The simulated host uses this callback to lose power together
   * with its disk.
   */
  onPowerCut: (() => void) | undefined;
  /** If true, every sync reports success and does nothing. Tests use this to verify that data loss is detected. */
  ignoresSyncs = false;
  bytesWritten = 0;
  syncCount = 0;
  /** The range of a file sync's duration. 0 means that syncs are instant. */
  syncMs: readonly [from: number, to: number] = [0, 0];
  readonly #clock: Clock | undefined;

  constructor(options: SimulatedDiskOptions) {
    this.#clock = options.clock;
    this.#random = options.random;
    this.capacityBytes = options.capacityBytes ?? Number.POSITIVE_INFINITY;
  }

  /** Wipes the disk, as when a host is reinstalled. The disk must not be in use. */
  erase(): void {
    this.#filesByPath.clear();
    this.#durableFilesByPath.clear();
    this.#directories.clear();
    this.#directories.add("/");
    this.#unsyncedEntryChanges = [];
  }

  /** Replaces the contents with those of `image`, as when a VM snapshot is restored. The disk must not be in use. */
  restoreFrom(image: SimulatedDisk): void {
    this.erase();
    for (const directory of image.#directories) this.#directories.add(directory);
    for (const [path, { visible, mode }] of image.#filesByPath) {
      const content: FileState = { visible: visible.slice(), durable: visible.slice(), pending: [], mode };
      this.#filesByPath.set(path, content);
      this.#durableFilesByPath.set(path, content);
    }
  }

  /** The next `count` file syncs fail with EIO, and their data may be lost. */
  failSyncs(count = 1): void {
    this.#remainingSyncFailures = count;
  }

  /** Bit rot: flips one bit in both the visible and the durable contents. */
  flipBit(path: string, offset: number, bit: number): void {
    const content = this.#requireFile("flip", path);
    for (const bytes of new Set([content.visible, content.durable])) {
      const before = bytes[offset];
      if (before !== undefined) bytes[offset] = before ^ (1 << bit);
    }
  }

  /** Copies the files to a new disk, on which they are all durable. */
  copy(random: Random): SimulatedDisk {
    const other = new SimulatedDisk({ random, capacityBytes: this.capacityBytes });
    other.restoreFrom(this);
    return other;
  }

  /**
   * The number of unsynced items that a power cut could keep or lose now: directory entry changes, sectors and size
   * changes.
   */
  get unsyncedItemCount(): number {
    let count = this.#unsyncedEntryChanges.length;
    for (const content of this.#allFiles()) for (const change of content.pending) count += partsOf(change).length;
    return count;
  }

  /**
   * Returns a copy of this disk as it would be after a power cut. `survives` is called with the index of each unsynced
   * item (see `unsyncedItemCount`), and returns whether that item is kept.
   */
  imageAfterPowerCut(survives: (item: number) => boolean, random: Random): SimulatedDisk {
    const image = new SimulatedDisk({ random, capacityBytes: this.capacityBytes });
    for (const directory of this.#directories) image.#directories.add(directory);
    const names = new Map(this.#durableFilesByPath);
    let item = 0;
    for (const { changes, directories } of this.#unsyncedEntryChanges) {
      if (survives(item++)) {
        for (const [path, content] of changes) {
          if (content === undefined) names.delete(path);
          else names.set(path, content);
        }
      } else {
        for (const directory of directories?.added ?? []) image.#directories.delete(directory);
        for (const directory of directories?.removed ?? []) image.#directories.add(directory);
      }
    }
    const contentsAfterCut = new Map<FileState, FileState>();
    for (const content of this.#allFiles()) {
      let durable: Uint8Array = content.durable.slice();
      for (const change of content.pending)
        for (const part of partsOf(change)) if (survives(item++)) durable = applyChange(durable, part);
      contentsAfterCut.set(content, { visible: durable.slice(), durable, pending: [], mode: content.mode });
    }
    for (const [path, content] of names) {
      const after = contentsAfterCut.get(content);
      if (after === undefined) continue;
      image.#filesByPath.set(path, after);
      image.#durableFilesByPath.set(path, after);
    }
    return image;
  }

  /** Returns every file that exists now or could reappear after a power cut. */
  #allFiles(): Set<FileState> {
    const contents = new Set([...this.#filesByPath.values(), ...this.#durableFilesByPath.values()]);
    for (const { changes } of this.#unsyncedEntryChanges)
      for (const [, content] of changes) if (content !== undefined) contents.add(content);
    return contents;
  }

  usedBytes(): number {
    let used = 0;
    for (const content of new Set(this.#filesByPath.values())) used += content.visible.length;
    return used;
  }

  #freeBytes(): number {
    return Number.isFinite(this.capacityBytes)
      ? Math.max(0, this.capacityBytes - this.usedBytes())
      : this.capacityBytes;
  }

  get isDown(): boolean {
    return this.#down;
  }

  /** Cuts the power. Every call fails until `restorePower` is called. */
  cutPower(): void {
    this.#down = true;
    this.#handleGeneration++;
  }

  /** Restores the power, and decides which unsynced changes survived. */
  restorePower(): void {
    if (!this.#down) this.cutPower();
    for (const { changes, directories } of this.#unsyncedEntryChanges) {
      if (this.#random.fraction() < 0.5) {
        for (const directory of directories?.added ?? []) this.#directories.delete(directory);
        for (const directory of directories?.removed ?? []) this.#directories.add(directory);
        continue;
      }
      for (const [path, content] of changes) {
        if (content === undefined) this.#durableFilesByPath.delete(path);
        else this.#durableFilesByPath.set(path, content);
      }
    }
    this.#unsyncedEntryChanges = [];
    this.#filesByPath.clear();
    for (const [path, content] of this.#durableFilesByPath) this.#filesByPath.set(path, content);
    for (const content of new Set(this.#filesByPath.values())) this.#resolveUnsyncedWrites(content);
    this.cutPowerAtOperation = undefined;
    this.#down = false;
  }

  /**
   * Simulates killing the process that uses the disk. Its open files become invalid, but unsynced writes are kept, as
   * in the kernel's page cache.
   */
  killProcess(): void {
    this.#handleGeneration++;
  }

  #resolveUnsyncedWrites(content: FileState): void {
    let bytes = content.durable;
    // Choose whether the file's unsynced writes are all lost, all kept, or decided per sector.
    const outcome = this.#random.fraction();
    for (const change of content.pending) {
      if (outcome < 0.25) continue;
      if (change.type === "size" || outcome < 0.45) {
        if (change.type === "write" || this.#random.fraction() < 0.5) bytes = applyChange(bytes, change);
        continue;
      }
      for (const part of partsOf(change)) if (this.#random.fraction() < 0.5) bytes = applyChange(bytes, part);
    }
    content.durable = bytes;
    content.visible = bytes.slice();
    content.pending = [];
  }

  #throwIfDown(action: string, path: string): void {
    if (this.#down) throw new DiskError(action, path, "EIO", new Error("the power is cut"));
  }

  /** Counts a mutating operation. Returns true if the power is cut during it. */
  #countOperation(action: string, path: string): boolean {
    this.#throwIfDown(action, path);
    this.beforeOperation?.();
    this.operationCount++;
    return this.operationCount === this.cutPowerAtOperation;
  }

  #failWithPowerCut(action: string, path: string): never {
    this.cutPower();
    this.onPowerCut?.();
    throw new DiskError(action, path, "EIO", new Error("the power is cut"));
  }

  #requireFile(action: string, path: string): FileState {
    const content = this.#filesByPath.get(path);
    if (content === undefined) throw new DiskError(action, path, "ENOENT");
    return content;
  }

  #changeDirectoryEntries(
    changes: DirectoryEntryChange["changes"],
    path: string,
    directories?: DirectoryEntryChange["directories"],
  ): void {
    for (const [name, content] of changes) {
      if (content === undefined) this.#filesByPath.delete(name);
      else this.#filesByPath.set(name, content);
    }
    this.#unsyncedEntryChanges.push({
      directory: directoryOf(path),
      changes,
      ...(directories === undefined ? {} : { directories }),
    });
  }

  async open(path: string, options?: { readonly create?: boolean | "new" }): Promise<DiskFile> {
    this.#throwIfDown("open", path);
    const create = options?.create ?? false;
    let content = this.#filesByPath.get(path);
    if (content !== undefined && create === "new") throw new DiskError("open", path, "EEXIST");
    if (content === undefined) {
      if (create === false || !this.#directories.has(directoryOf(path))) throw new DiskError("open", path, "ENOENT");
      const isPowerCut = this.#countOperation("open", path);
      content = { visible: new Uint8Array(0), durable: new Uint8Array(0), pending: [], mode: 0o600 };
      this.#changeDirectoryEntries([[path, content]], path);
      if (isPowerCut) this.#failWithPowerCut("open", path);
    }
    return this.#createHandle(path, content);
  }

  #createHandle(path: string, content: FileState): DiskFile {
    const handleGeneration = this.#handleGeneration;
    const checkHandle = (action: string) => {
      this.#throwIfDown(action, path);
      if (handleGeneration !== this.#handleGeneration)
        throw new DiskError(action, path, "EBADF", new Error("opened before the restart"));
    };
    const beginMutation = (action: string) => {
      checkHandle(action);
      return this.#countOperation(action, path);
    };
    const addUnsyncedChange = (pending: UnsyncedChange) => {
      content.visible = applyChange(content.visible, pending);
      content.pending.push(pending);
    };
    let syncFailed = false;
    return {
      read: async (offset, length) => {
        checkHandle("read");
        return content.visible.slice(offset, offset + length);
      },
      write: async (offset, bytes) => {
        const isPowerCut = beginMutation("write");
        // Existing bytes can be overwritten even on a full disk.
        const freeBytes = this.#freeBytes();
        const availableBytes = content.visible.length - offset + freeBytes;
        const fittingBytes = bytes.subarray(0, Math.max(0, Math.min(bytes.length, availableBytes))).slice();
        if (fittingBytes.length > 0 || bytes.length === 0)
          addUnsyncedChange({ type: "write", offset, bytes: fittingBytes });
        this.bytesWritten += fittingBytes.length;
        if (isPowerCut) this.#failWithPowerCut("write", path);
        if (fittingBytes.length < bytes.length) throw new DiskError("write", path, "ENOSPC");
      },
      sync: async () => {
        const isPowerCut = beginMutation("sync");
        this.syncCount++;
        if (syncFailed) throw new DiskError("sync", path, "EIO", new Error("an earlier sync has failed"));
        if (isPowerCut) this.#failWithPowerCut("sync", path);
        // This sync does not cover later writes.
        const covered = new Set(content.pending);
        const [from, to] = this.syncMs;
        if (this.#clock !== undefined && to > 0) {
          await sleep(this.#clock, from + this.#random.fraction() * (to - from));
          checkHandle("sync");
        }
        if (this.#remainingSyncFailures > 0) {
          this.#remainingSyncFailures--;
          syncFailed = true;
          // As on Linux, the pages may be marked clean although they were not written.
          if (this.#random.fraction() < 0.5) content.pending = [];
          throw new DiskError("sync", path, "EIO");
        }
        if (this.ignoresSyncs) return;
        const stillPending: UnsyncedChange[] = [];
        for (const pending of content.pending) {
          if (covered.has(pending)) content.durable = applyChange(content.durable, pending);
          else stillPending.push(pending);
        }
        content.pending = stillPending;
      },
      truncate: async (length) => {
        const isPowerCut = beginMutation("truncate");
        addUnsyncedChange({ type: "size", length });
        if (isPowerCut) this.#failWithPowerCut("truncate", path);
      },
      allocate: async (length) => {
        const isPowerCut = beginMutation("allocate");
        const missing = length - content.visible.length;
        if (missing > 0) {
          if (missing > this.#freeBytes()) throw new DiskError("allocate", path, "ENOSPC");
          addUnsyncedChange({ type: "size", length });
          this.bytesWritten += missing;
        }
        if (isPowerCut) this.#failWithPowerCut("allocate", path);
      },
      size: async () => {
        checkHandle("stat");
        return content.visible.length;
      },
      close: async () => undefined,
    };
  }

  async readFile(path: string): Promise<Uint8Array> {
    this.#throwIfDown("read", path);
    return this.#requireFile("read", path).visible.slice();
  }

  async writeFileAtomic(path: string, bytes: Uint8Array, options?: { readonly mode?: number }): Promise<void> {
    const temporary = `${path}.tmp`;
    await this.remove(temporary);
    const file = await this.open(temporary, { create: "new" });
    await file.write(0, bytes);
    await file.sync();
    await file.close();
    this.#requireFile("chmod", temporary).mode = options?.mode ?? 0o600;
    await this.rename(temporary, path);
    await this.syncDirectory(directoryOf(path));
  }

  async list(directory: string): Promise<string[]> {
    this.#throwIfDown("list", directory);
    if (!this.#directories.has(directory)) throw new DiskError("list", directory, "ENOENT");
    const prefix = directory === "/" ? "/" : `${directory}/`;
    const names = new Set<string>();
    for (const path of [...this.#filesByPath.keys(), ...this.#directories]) {
      const name = path.startsWith(prefix) ? path.slice(prefix.length) : "";
      if (name !== "") names.add(name.split("/")[0] ?? name);
    }
    return [...names].sort();
  }

  async makeDirectory(path: string): Promise<void> {
    this.#throwIfDown("create directory", path);
    for (let at = path; at !== "/"; at = directoryOf(at)) this.#directories.add(at);
  }

  async rename(from: string, to: string): Promise<void> {
    const isPowerCut = this.#countOperation("rename", from);
    if (this.#directories.has(from)) {
      this.#renameDirectory(from, to);
      if (isPowerCut) this.#failWithPowerCut("rename", from);
      return;
    }
    const content = this.#requireFile("rename", from);
    this.#changeDirectoryEntries(
      [
        [from, undefined],
        [to, content],
      ],
      to,
    );
    if (isPowerCut) this.#failWithPowerCut("rename", from);
  }

  /** As in rename(2), the target must be missing or an empty directory. */
  #renameDirectory(from: string, to: string): void {
    const isInside = (path: string, directory: string) => path === directory || path.startsWith(`${directory}/`);
    const isTargetNonEmpty = [...this.#filesByPath.keys(), ...this.#directories].some((path) =>
      path.startsWith(`${to}/`),
    );
    if (isTargetNonEmpty) throw new DiskError("rename", to, "ENOTEMPTY");
    const renamedPathOf = (path: string) => `${to}${path.slice(from.length)}`;
    const changes: [string, FileState | undefined][] = [];
    for (const [path, content] of [...this.#filesByPath])
      if (isInside(path, from)) changes.push([path, undefined], [renamedPathOf(path), content]);
    const removed = [...this.#directories].filter((path) => isInside(path, from));
    const added = removed.map(renamedPathOf).filter((path) => !this.#directories.has(path));
    for (const path of removed) this.#directories.delete(path);
    for (const path of added) this.#directories.add(path);
    this.#changeDirectoryEntries(changes, to, { removed, added });
  }

  async remove(path: string): Promise<void> {
    this.#throwIfDown("remove", path);
    if (!this.#filesByPath.has(path)) return;
    const isPowerCut = this.#countOperation("remove", path);
    this.#changeDirectoryEntries([[path, undefined]], path);
    if (isPowerCut) this.#failWithPowerCut("remove", path);
  }

  async syncDirectory(path: string): Promise<void> {
    const isPowerCut = this.#countOperation("sync directory", path);
    if (!this.#directories.has(path)) throw new DiskError("sync directory", path, "ENOENT");
    if (isPowerCut) this.#failWithPowerCut("sync directory", path);
    if (this.ignoresSyncs) return;
    const unsynced: DirectoryEntryChange[] = [];
    for (const change of this.#unsyncedEntryChanges) {
      if (change.directory !== path) {
        unsynced.push(change);
        continue;
      }
      for (const [name, content] of change.changes) {
        if (content === undefined) this.#durableFilesByPath.delete(name);
        else this.#durableFilesByPath.set(name, content);
      }
    }
    this.#unsyncedEntryChanges = unsynced;
  }

  async exists(path: string): Promise<boolean> {
    this.#throwIfDown("stat", path);
    return this.#filesByPath.has(path) || this.#directories.has(path);
  }
}
