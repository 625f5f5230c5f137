/** A btrfs file system in a fully allocated image file, on a loop device. DESIGN.md explains each precaution. */
import { mkdir, rename, rm, stat, statfs, writeFile } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { mount } from "../../../env/real/fs/mounts.ts";
import { PoolError } from "../pool.ts";
import { btrfs, execute, syncFileSystem } from "./btrfs.ts";
import { syncPath } from "./files.ts";

const mebibyte = 2 ** 20;
/** The pool leaves this share of its disk free, so that it causes neither evictions nor a full store. */
const reservedShare = 0.1;
const smallestStepBytes = 64 * mebibyte;

async function spareBytes(directory: string): Promise<number> {
  const { bavail, blocks, bsize } = await statfs(directory);
  return Math.floor(((bavail - blocks * reservedShare) * bsize) / mebibyte) * mebibyte;
}

function diskFull(image: string, bytes: number): PoolError {
  return new PoolError(
    "NoSpace",
    `cannot allocate ${Math.ceil(bytes / mebibyte)} MiB for the pool image ${image}, because less than 10% of its disk ` +
      "would remain free. Free some space on that disk, or delete snapshots",
  );
}

async function allocate(image: string, offset: number, length: number): Promise<void> {
  await execute("fallocate", "--offset", String(offset), "--length", String(length), image);
  await syncPath(image);
}

/** The image gets its name last, so a power cut never leaves an unformatted image under that name. */
export async function createImage(image: string, bytes: number): Promise<void> {
  const draft = `${image}.new`;
  await rm(draft, { force: true });
  if ((await spareBytes(dirname(image))) < bytes) throw diskFull(image, bytes);
  try {
    await writeFile(draft, "", { mode: 0o600 });
    await allocate(draft, 0, bytes);
    await execute("mkfs.btrfs", "--quiet", "--nodiscard", "--metadata", "dup", "--label", "wherry-pool", draft);
    await syncPath(draft);
    await rename(draft, image);
  } finally {
    await rm(draft, { force: true });
  }
  await syncPath(dirname(image));
}

export async function mountImage(image: string, target: string): Promise<void> {
  // A copy of the image may be sparse, and mkfs.btrfs may punch holes where it wipes signatures.
  const { size, blocks } = await stat(image);
  if (blocks * 512 < size) await allocate(image, 0, size);
  await mkdir(target, { recursive: true, mode: 0o700 });
  // --nooverlap reuses a device that already has the image. Two devices on one image would corrupt it.
  const attach = ["--find", "--show", "--nooverlap", "--sector-size", "4096", image];
  const device = (await execute("losetup", ...attach)).stdout.trim();
  try {
    // Without direct I/O the pool is still safe, but its pages are cached twice.
    await execute("losetup", "--direct-io=on", device).catch(() => undefined);
    await writeFile(`/sys/block/${basename(device)}/queue/discard_max_bytes`, "0");
    await mount(["-t", "btrfs", "-o", "noatime,nodiscard", device], target);
  } finally {
    // A mounted device is only marked, and the kernel detaches it at the unmount.
    await execute("losetup", "--detach", device);
  }
}

/** Makes the file system fill the image. This also completes a growth that a crash interrupted. */
export async function fillImage(image: string, target: string): Promise<void> {
  const [{ size }, { blocks, bsize }] = await Promise.all([stat(image), statfs(target)]);
  if (blocks * bsize >= size) return;
  const { stdout } = await execute("losetup", "--noheadings", "--output", "NAME", "--associated", image);
  await execute("losetup", "--set-capacity", stdout.trim());
  await btrfs("filesystem", "resize", "max", target);
  await syncFileSystem(target);
}

/** Grows by `bytes`, or by as much as the disk can spare. An image never shrinks, so it is `leastBytes` or nothing. */
export async function growImage(image: string, target: string, bytes: number, leastBytes: number): Promise<void> {
  const step = Math.min(Math.ceil(bytes / mebibyte) * mebibyte, await spareBytes(dirname(image)));
  if (step < Math.max(leastBytes, Math.min(bytes, smallestStepBytes))) throw diskFull(image, bytes);
  const { size, blocks } = await stat(image);
  // Starting at 0 also fills any holes, but XFS then demands free space for the whole range.
  const offset = blocks * 512 < size ? 0 : size;
  await allocate(image, offset, size + step - offset);
  await fillImage(image, target);
}
