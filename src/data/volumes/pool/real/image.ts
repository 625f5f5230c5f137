/**
 * Creates, mounts and resizes the image file that contains a node's btrfs file system for replicated volumes. The file
 * is fully allocated and is attached to a loop device. DESIGN.md explains each precaution.
 */
import { mkdir, rename, rm, stat, statfs, truncate, writeFile } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { mount } from "../../../../env/real/fs/mounts.ts";
import { syncPath } from "../../../../env/real/fs/sync_path.ts";
import { PoolError } from "../pool.ts";
import { btrfs, run, runWithDefaults, syncFileSystem } from "./btrfs.ts";

const mebibyte = 2 ** 20;
const shrinkTimeoutMs = 45_000;

async function allocate(image: string, offset: number, length: number): Promise<void> {
  await runWithDefaults("fallocate", "--offset", String(offset), "--length", String(length), image);
  await syncPath(image);
}

/** Formats the image under a temporary name, so that a power cut never leaves an unformatted image at `image`. */
export async function createImage(image: string, bytes: number): Promise<void> {
  const temporaryPath = `${image}.new`;
  try {
    await writeFile(temporaryPath, "", { mode: 0o600 });
    await allocate(temporaryPath, 0, bytes);
    await runWithDefaults(
      "mkfs.btrfs",
      "--quiet",
      "--nodiscard",
      "--metadata",
      "dup",
      "--label",
      "wherry-pool",
      temporaryPath,
    );
    await syncPath(temporaryPath);
    await rename(temporaryPath, image);
  } finally {
    await rm(temporaryPath, { force: true });
  }
  await syncPath(dirname(image));
}

export async function mountImage(image: string, mountPoint: string): Promise<void> {
  // Allocate any holes. A copy of the image may be sparse, and mkfs.btrfs may punch holes where it wipes signatures.
  const { size, blocks } = await stat(image);
  if (blocks * 512 < size) await allocate(image, 0, size);
  await mkdir(mountPoint, { recursive: true, mode: 0o700 });
  // With --nooverlap, losetup reuses the loop device that the image is already attached to, if any. Attaching the image
  // to two devices would corrupt it.
  const losetupArgs = ["--find", "--show", "--nooverlap", "--sector-size", "4096", image];
  const device = (await runWithDefaults("losetup", ...losetupArgs)).stdout.trim();
  try {
    // Ignore a failure. Without direct I/O, the data is still safe, but is held in the page cache twice.
    await runWithDefaults("losetup", "--direct-io=on", device).catch(() => undefined);
    await writeFile(`/sys/block/${basename(device)}/queue/discard_max_bytes`, "0");
    await mount(["-t", "btrfs", "-o", "noatime,nodiscard", device], mountPoint);
  } finally {
    // This does not detach a mounted device immediately. It sets the autoclear flag, so that the kernel detaches the
    // device on unmount.
    await runWithDefaults("losetup", "--detach", device);
  }
}

async function refreshLoopDeviceSize(image: string): Promise<void> {
  const { stdout } = await runWithDefaults("losetup", "--noheadings", "--output", "NAME", "--associated", image);
  await runWithDefaults("losetup", "--set-capacity", stdout.trim());
}

/**
 * Grows the file system to fill the image file. After a crash, this completes an interrupted `growImage`, or undoes an
 * interrupted `shrinkImage`.
 */
export async function growFileSystemToImageSize(image: string, mountPoint: string): Promise<void> {
  const [{ size }, { blocks, bsize }] = await Promise.all([stat(image), statfs(mountPoint)]);
  if (blocks * bsize >= size) return;
  await refreshLoopDeviceSize(image);
  await btrfs("filesystem", "resize", "max", mountPoint);
  await syncFileSystem(mountPoint);
}

export async function growImage(image: string, mountPoint: string, extraBytes: number): Promise<void> {
  const { size, blocks } = await stat(image);
  // Allocate only the new part, unless the image has holes. Allocating the whole file can fail on XFS, which requires
  // free space even for ranges that are already allocated.
  const offset = blocks * 512 < size ? 0 : size;
  await allocate(image, offset, size + extraBytes - offset);
  await growFileSystemToImageSize(image, mountPoint);
}

/** Shrinks the file system by `bytesToFree`, or by less if btrfs cannot free that much space. */
async function shrinkFileSystem(mountPoint: string, currentBytes: number, bytesToFree: number): Promise<void> {
  // If the timeout interrupts a resize, the next attempt continues from the chunks that were already moved.
  const signal = AbortSignal.timeout(shrinkTimeoutMs);
  const shrinkBy = (step: number) => {
    const newSize = currentBytes - Math.ceil(step / mebibyte) * mebibyte;
    return run("btrfs", ["filesystem", "resize", String(newSize), mountPoint], { signal });
  };
  await shrinkBy(bytesToFree).catch(async (error: unknown) => {
    if (!(error instanceof PoolError) || error.code !== "NoSpace") throw error;
    // Compact half-empty chunks and retry. To shrink, btrfs must relocate the chunks at the end of the device, and it
    // can move them only to unallocated space, not to free space inside other chunks.
    for (const usage of [0, 50])
      await run("btrfs", ["balance", "start", `-dusage=${usage}`, mountPoint], { signal }).catch(() => undefined);
    await shrinkBy(bytesToFree)
      .catch(() => shrinkBy(bytesToFree / 2))
      .catch(() => shrinkBy(bytesToFree / 4));
  });
}

/**
 * Shrinks the image by up to `bytesToFree`. The file is truncated only after the smaller file system is on disk, so a
 * crash at any step leaves a file system that fits its image.
 */
export async function shrinkImage(image: string, mountPoint: string, bytesToFree: number): Promise<void> {
  const { size } = await stat(image);
  // Create a small file first. If the file system has no file data at all, btrfs allocates a new data chunk during the
  // shrink, which can fail for lack of space.
  const placeholderFile = `${mountPoint}/shrinking`;
  try {
    await runWithDefaults("fallocate", "--length", "4096", placeholderFile);
    await btrfs("filesystem", "sync", mountPoint);
    await shrinkFileSystem(mountPoint, size, bytesToFree);
  } finally {
    await rm(placeholderFile, { force: true });
  }
  await btrfs("filesystem", "sync", mountPoint);
  await syncPath(image);
  const devices = [
    ...(await btrfs("filesystem", "show", "--raw", mountPoint)).matchAll(/^\s*devid\s+\d+ size (\d+) /gm),
  ];
  const newSize = Number(devices[0]?.[1]);
  if (devices.length !== 1 || !(newSize >= size - bytesToFree - mebibyte && newSize < size))
    throw new PoolError(
      "Failed",
      `the file system in ${image} does not have the expected size, so the image is not cut`,
    );
  await truncate(image, newSize);
  await syncPath(image);
  await refreshLoopDeviceSize(image);
}
