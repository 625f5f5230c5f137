import { type Disk, DiskError } from "../../env/disk.ts";
import type { Version } from "../mvcc/mvcc.ts";
import { encodeSnapshot, type LoadedSnapshot, SnapshotDecoder, type SnapshotState } from "./format.ts";

export type { LoadedSnapshot, SnapshotState } from "./format.ts";

/** How much of a file is read at a time. */
const readChunkBytes = 256 * 1024;

export function snapshotPath(directory: string): string {
  return `${directory}/snapshot`;
}

/**
 * The path of the previous snapshot. That snapshot and the log after it are kept in case the newest snapshot becomes
 * corrupt.
 */
export function previousSnapshotPath(directory: string): string {
  return `${directory}/snapshot.previous`;
}

/**
 * Writes a new snapshot and returns its size in bytes. The existing snapshot is kept as the previous snapshot.
 * `newestVersions` holds each key's newest version, in key order.
 */
export async function writeSnapshot(
  disk: Disk,
  directory: string,
  state: SnapshotState,
  newestVersions: Iterable<Version>,
): Promise<number> {
  const path = snapshotPath(directory);
  const temporaryPath = `${path}.tmp`;
  await disk.remove(temporaryPath);
  const file = await disk.open(temporaryPath, { create: "new" });
  let offset = 0;
  try {
    for (const bytes of encodeSnapshot(state, newestVersions)) {
      await file.write(offset, bytes);
      offset += bytes.length;
    }
    await file.sync();
  } catch (error) {
    await file.close().catch(() => undefined);
    await disk.remove(temporaryPath).catch(() => undefined);
    throw error;
  }
  await file.close();
  // A crash between the two renames leaves only the previous snapshot, which readSnapshot handles.
  if (await disk.exists(path)) await disk.rename(path, previousSnapshotPath(directory));
  await disk.rename(temporaryPath, path);
  await disk.syncDirectory(directory);
  return offset;
}

/** The size of the previous snapshot, or 0 if there is none. */
export async function previousSnapshotBytes(disk: Disk, directory: string): Promise<number> {
  const path = previousSnapshotPath(directory);
  if (!(await disk.exists(path))) return 0;
  const file = await disk.open(path);
  try {
    return await file.size();
  } finally {
    await file.close();
  }
}

/** Streams a snapshot, for a backup. The state is frozen from the first read until the iteration ends. */
export async function* streamSnapshot(
  freeze: () => { readonly state: SnapshotState; heads(): Iterable<Version>; release(): void },
): AsyncGenerator<Uint8Array, void> {
  const frozen = freeze();
  try {
    yield* encodeSnapshot(frozen.state, frozen.heads());
  } finally {
    frozen.release();
  }
}

/**
 * Reads the newest snapshot, or returns undefined if there is none. Throws Corrupt with the file and offset if it is
 * damaged.
 */
export async function readSnapshot(disk: Disk, directory: string): Promise<LoadedSnapshot | undefined> {
  const path = snapshotPath(directory);
  const newest = await readSnapshotFile(disk, path);
  if (newest !== undefined) return newest;
  const previous = await readSnapshotFile(disk, previousSnapshotPath(directory));
  if (previous === undefined) return undefined;
  // Only the previous snapshot exists, so a crash interrupted `writeSnapshot` between its renames. Make that snapshot
  // current again. Nothing is lost, because the log still has all later entries.
  await disk.rename(previousSnapshotPath(directory), path);
  await disk.syncDirectory(directory);
  return previous;
}

/**
 * Reads the snapshot at `path`, if it exists. Pass `versions: "verifyOnly"` to verify the file without loading its keys
 * and values.
 */
export async function readSnapshotFile(
  disk: Disk,
  path: string,
  options?: { readonly versions: "load" | "verifyOnly" },
): Promise<LoadedSnapshot | undefined> {
  let file: Awaited<ReturnType<Disk["open"]>>;
  try {
    file = await disk.open(path);
  } catch (error) {
    if (error instanceof DiskError && error.code === "ENOENT") return undefined;
    throw error;
  }
  try {
    const decoder = new SnapshotDecoder(path, options);
    for (let offset = 0; ; offset += readChunkBytes) {
      const bytes = await file.read(offset, readChunkBytes);
      decoder.push(bytes);
      if (bytes.length < readChunkBytes) return decoder.finish();
    }
  } finally {
    await file.close();
  }
}
