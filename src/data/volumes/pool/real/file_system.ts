/**
 * Finds, creates and mounts a node's pool, the btrfs file system for replicated volumes. It also checks that the pool
 * is the same one that the node used before. The pool is either an image file on a loop device or a directory that the
 * user provides.
 */
import { randomUUID } from "node:crypto";
import { rm } from "node:fs/promises";
import { describeError } from "../../../../env/log.ts";
import { isMountPoint } from "../../../../env/real/fs/mounts.ts";
import { formatBytes } from "../../../../lib/byte_size.ts";
import { type BackingDisk, defaultHeadroomBytes, growableBytes, minDiskFreeBytes } from "../budget.ts";
import { type EvictionLimits, PoolError, type PoolSpace } from "../pool.ts";
import { type PoolLocation, poolFiles } from "../pool_files.ts";
import { btrfs, runWithDefaults } from "./btrfs.ts";
import { BtrfsCounters } from "./counters.ts";
import { deviceOf, exists, mkdir, readText, statfs, writeAtomically } from "./files.ts";
import { createImage, growFileSystemToImageSize, growImage, mountImage, shrinkImage } from "./image.ts";

const btrfsMagic = 0x9123683e;
const zfsMagic = 0x2fc12fc1;
const minImageBytes = 256 * 2 ** 20;

export interface PoolOptions extends PoolLocation {
  /**
   * The minimum free space to keep inside the image file (default: 1 GiB). A new image file is twice this size, if the
   * disk has enough space.
   */
  readonly headroomBytes?: number;
}

const fileSystemTypeOf = async (path: string) => (await statfs(path).catch(() => undefined))?.type;
const hasMagic = (type: number | undefined, magic: number) => type !== undefined && type >>> 0 === magic;

/** The pool's file system. The caller must not run `open`, `grow` and `shrink` concurrently. */
export class PoolFileSystem {
  readonly root: string;
  readonly headroomBytes: number;
  evictionLimits: EvictionLimits = { thresholds: [], dockerRootDir: async () => undefined };
  counters = new BtrfsCounters();
  readonly #options: PoolOptions;
  /** The path of the image file. Undefined if the pool is a directory given by --volume-pool-path. */
  readonly #imagePath: string | undefined;
  /** The file in the data directory that records the pool's random ID. */
  readonly #expectedIdFile: string;
  /** The file inside the pool that contains the same ID. */
  readonly #idFile: string;
  #mountedPoolId: string | undefined;

  constructor(options: PoolOptions) {
    const { root, image, expectedIdFile } = poolFiles(options);
    this.root = root;
    this.#options = options;
    this.#imagePath = options.poolPath === undefined ? image : undefined;
    this.#expectedIdFile = expectedIdFile;
    this.#idFile = `${root}/wherry-pool-v1`;
    this.headroomBytes = options.headroomBytes ?? defaultHeadroomBytes;
  }

  async isInitialized(): Promise<boolean> {
    return (await exists(this.#expectedIdFile)) || exists(this.#imagePath ?? this.#idFile);
  }

  /**
   * Whether the pool is still mounted. Call this before every operation, because the pool can be unmounted at any time.
   */
  async isOpen(): Promise<boolean> {
    return this.#mountedPoolId !== undefined && (await readText(this.#idFile)) === this.#mountedPoolId;
  }

  async unsupportedReason(): Promise<string | undefined> {
    const problem = await btrfs("--version").then(
      () => undefined,
      (error: unknown) => (error instanceof PoolError ? error.message : describeError(error)),
    );
    if (problem !== undefined) return problem;
    if (this.#imagePath === undefined)
      return hasMagic(await fileSystemTypeOf(this.root), btrfsMagic)
        ? undefined
        : `--volume-pool-path ${this.root} is not a directory on a btrfs file system: mount one there, or omit the flag`;
    const hasDriver = async () => /\bbtrfs$/m.test((await readText("/proc/filesystems")) ?? "");
    if (!(await hasDriver())) await runWithDefaults("modprobe", "btrfs").catch(() => undefined);
    if (!(await hasDriver())) return "this node's kernel does not support btrfs: install a kernel that has the module";
    const type = await fileSystemTypeOf(this.#options.dataDir);
    if (!hasMagic(type, btrfsMagic) && !hasMagic(type, zfsMagic)) return undefined;
    return (
      `${this.#options.dataDir} is on a copy-on-write file system, which cannot reserve space for a pool image: ` +
      "set --volume-pool-path to a directory on btrfs"
    );
  }

  async open({ mayCreate }: { mayCreate: boolean }): Promise<void> {
    const expectedId = await readText(this.#expectedIdFile);
    const isNew = !(await this.isInitialized());
    if (isNew && !mayCreate) throw new PoolError("NoPool", "this node has no volume pool");
    const requiredFile = this.#imagePath ?? this.#idFile;
    if (!isNew && !(await exists(requiredFile))) throw this.#missingPoolError(`${requiredFile} does not exist`);
    const unsupported = await this.unsupportedReason();
    if (unsupported !== undefined) throw new PoolError("Unsupported", unsupported);
    if (this.#imagePath !== undefined) {
      if (isNew) await this.#createImage(this.#imagePath);
      if (!(await isMountPoint(this.root))) await mountImage(this.#imagePath, this.root);
      await growFileSystemToImageSize(this.#imagePath, this.root);
    }
    let id = await readText(this.#idFile);
    if (expectedId !== undefined && id !== expectedId)
      throw this.#missingPoolError(`${this.root} contains a different pool`);
    if (id === undefined) {
      await btrfs("quota", "enable", this.root);
      await btrfs("quota", "rescan", "-w", this.root);
      await mkdir(`${this.root}/volumes`, { recursive: true, mode: 0o700 });
      id = `${randomUUID()}\n`;
      await writeAtomically(this.#idFile, id);
    }
    if (expectedId === undefined) await writeAtomically(this.#expectedIdFile, id);
    this.counters = await BtrfsCounters.of(this.root);
    this.#mountedPoolId = id;
  }

  async space(): Promise<PoolSpace> {
    // Subtract buffered writes, because statfs still counts their space as free. Read the buffered amount before
    // calling statfs. A write that is flushed between the two calls is then subtracted twice, which is safer than
    // missing it.
    const pendingBytes = await this.counters.pendingBytes();
    const { blocks, bavail, bsize } = await statfs(this.root);
    return { totalBytes: blocks * bsize, freeBytes: Math.max(0, bavail * bsize - pendingBytes) };
  }

  /** The disk that contains the image. Undefined if the pool is a directory given by --volume-pool-path. */
  async disk(): Promise<BackingDisk | undefined> {
    return this.#imagePath === undefined ? undefined : this.#dataDirDisk();
  }

  async grow(bytes: number): Promise<void> {
    if (this.#imagePath !== undefined) await growImage(this.#imagePath, this.root, bytes);
  }

  async shrink(bytes: number): Promise<void> {
    if (this.#imagePath !== undefined) await shrinkImage(this.#imagePath, this.root, bytes);
  }

  async #dataDirDisk(): Promise<BackingDisk> {
    const { dataDir } = this.#options;
    const { thresholds, dockerRootDir } = this.evictionLimits;
    const dockerDir = await dockerRootDir();
    const [dataDevice, dockerDevice] = await Promise.all([
      deviceOf(dataDir),
      dockerDir === undefined ? undefined : deviceOf(dockerDir).catch(() => undefined),
    ]);
    const { blocks, bavail, bsize } = await statfs(dataDir);
    return {
      sizeBytes: blocks * bsize,
      availableBytes: bavail * bsize,
      thresholds,
      isImageFs: dataDevice === dockerDevice,
    };
  }

  async #createImage(image: string): Promise<void> {
    await rm(`${image}.new`, { force: true });
    const disk = await this.#dataDirDisk();
    const bytes = Math.min(2 * this.headroomBytes, growableBytes(disk));
    if (bytes >= minImageBytes) return createImage(image, bytes);
    throw new PoolError(
      "NoSpace",
      `cannot create the pool image ${image}: it needs ${formatBytes(minImageBytes)}, but its disk has ` +
        `${formatBytes(disk.availableBytes)} free, and ${formatBytes(minDiskFreeBytes(disk))} must stay free to prevent ` +
        "evictions. Free some space on that disk",
    );
  }

  #missingPoolError(cause: string): PoolError {
    return new PoolError(
      "NoPool",
      `this node's volume pool is missing: ${cause}. Mount its disk, or check --volume-pool-path. If the pool is ` +
        `permanently lost, delete ${this.#expectedIdFile} and restore its volumes from a standby or a backup`,
    );
  }
}
