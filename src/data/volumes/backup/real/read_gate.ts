/**
 * Holds `restic backup` between its start and its first read, so that pods are not frozen while it opens the repository
 * and waits 0.2 s for its lock. The gate is an exclude file that is a FIFO: restic reads that file after it has taken
 * the lock, and cannot begin without it.
 */
import { execFile } from "node:child_process";
import { constants, type FileHandle, mkdtemp, open, rename, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

const pollMs = 20;

/** `backUp` must add `flags` to restic's, and must stop restic if `signal` is aborted. */
export async function withReadGate<T>(
  beforeReading: () => Promise<void>,
  backUp: (flags: readonly string[], signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const stop = new AbortController();
  const directory = await mkdtemp(`${tmpdir()}/wherry-restic-`).catch(() => undefined);
  const fifo = `${directory}/gate`;
  const emptyFile = `${directory}/empty`;
  let writer: FileHandle | undefined;
  const openGate = async () => {
    while (writer === undefined) {
      await sleep(pollMs, undefined, { signal: stop.signal });
      // This fails until restic has opened the other end.
      writer = await open(fifo, constants.O_WRONLY | constants.O_NONBLOCK).catch(() => undefined);
    }
    await Promise.race([beforeReading(), whenAborted(stop.signal)]);
    // A command that is retried must not wait again.
    await rename(emptyFile, fifo);
    await writer.close();
  };
  let opening: Promise<void> | undefined;
  try {
    const preparation = directory && Promise.all([promisify(execFile)("mkfifo", [fifo]), writeFile(emptyFile, "")]);
    // Without a gate, as on a full disk, restic starts afterwards.
    if (!preparation || !(await preparation.catch(() => undefined)))
      return await beforeReading().then(() => backUp([], stop.signal));
    opening = openGate().catch((error: unknown) => stop.abort(error));
    return await backUp([`--exclude-file=${fifo}`], stop.signal).catch((error: unknown) => {
      throw stop.signal.aborted ? stop.signal.reason : error;
    });
  } finally {
    // After a failure, the gate stays shut until restic has exited.
    stop.abort();
    await opening;
    await writer?.close().catch(() => undefined);
    if (directory !== undefined) await rm(directory, { recursive: true, force: true });
  }
}

const whenAborted = (signal: AbortSignal) =>
  new Promise<never>((_, reject) => {
    if (signal.aborted) reject(signal.reason);
    signal.addEventListener("abort", () => reject(signal.reason));
  });
