/**
 * Reads a container's log from Docker's files, as the kubelet does. Docker's own reader ends at an entry that a full
 * disk has torn, and miscounts the file's length from then on.
 */
import { existsSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { type Clock, sleep } from "../../../env/clock.ts";
import { parseDockerLog, rotationSuffixes } from "../../../protocols/docker_log.ts";
import type { LogChunk, RuntimeLogOptions } from "../../container/runtime.ts";

interface LogFile {
  readonly handle: FileHandle;
  readonly inode: bigint;
  offset: number;
}

/** Docker splits lines at 16 KiB, and JSON takes up to six bytes for one, so this holds two whole entries. */
const chunkBytes = 256 << 10;
const pollMs = 200;

/** False if Docker's files are out of sight, or the daemon's `compress` option has reached an older container. */
export const canReadLogFiles = (path: string): boolean => existsSync(path) && !existsSync(`${path}.1.gz`);

/** Opens the files that are newer than `known`, oldest first. The search follows a rotation, so it misses none. */
async function openNewer(path: string, known?: LogFile): Promise<LogFile[]> {
  const files: LogFile[] = [];
  for (const suffix of rotationSuffixes) {
    const handle = await open(path + suffix).catch(() => undefined);
    if (handle === undefined) continue;
    const { ino: inode } = await handle.stat({ bigint: true });
    if ([known, ...files].some((file) => file?.inode === inode)) await handle.close();
    else files.unshift({ handle, inode, offset: 0 });
    if (inode === known?.inode) break;
  }
  return files;
}

/** Moves the offsets to the start of the last `count` entries. */
async function seekTail(files: readonly LogFile[], count: number, buffer: Buffer): Promise<void> {
  let remaining = count;
  for (const file of files.toReversed())
    for (let end = (await file.handle.stat()).size; end > 0; end -= chunkBytes) {
      const start = Math.max(0, end - chunkBytes);
      await file.handle.read(buffer, 0, end - start, start);
      for (let at = end - start - 1; at >= 0 && file.offset === 0; at--)
        if (buffer[at] === 10 && remaining-- <= 0) file.offset = start + at + 1;
      if (file.offset > 0) break;
    }
}

/** `exited` resolves when the container has written its last line. Without it, the log is not followed. */
export async function* readLogFiles(
  path: string,
  options: RuntimeLogOptions,
  { clock, exited, signal }: { clock: Clock; exited: Promise<unknown> | undefined; signal: AbortSignal },
): AsyncGenerator<LogChunk> {
  const buffer = Buffer.allocUnsafe(chunkBytes);
  const isWithinLine = { stdout: false, stderr: false };
  const sinceMs = (options.since ?? 0) * 1000;

  function* chunksOf(text: string): Generator<LogChunk> {
    const parts: { stream: LogChunk["stream"]; text: string }[] = [];
    for (const entry of parseDockerLog(text)) {
      if (entry === "torn" || !options[entry.stream] || (sinceMs > 0 && Date.parse(entry.time) < sinceMs)) continue;
      const { log, stream, time } = entry;
      // The files omit a fraction's trailing zeros, and Docker's API does not.
      const hasStamp = options.timestamps && !isWithinLine[stream];
      const stamp = hasStamp ? `${time.slice(0, 19)}.${time.slice(20, -1).padEnd(9, "0")}Z ` : "";
      isWithinLine[stream] = !log.endsWith("\n");
      const last = parts.at(-1);
      if (last?.stream === stream) last.text += stamp + log;
      else parts.push({ stream, text: stamp + log });
    }
    for (const { stream, text } of parts) yield { stream, bytes: Buffer.from(text) };
  }

  async function* readToEnd(file: LogFile): AsyncGenerator<LogChunk> {
    while (!signal.aborted) {
      const { bytesRead } = await file.handle.read(buffer, 0, chunkBytes, file.offset);
      const end = buffer.subarray(0, bytesRead).lastIndexOf(10) + 1 || (bytesRead === chunkBytes ? bytesRead >> 1 : 0);
      file.offset += end;
      yield* chunksOf(buffer.toString("utf8", 0, end));
      if (bytesRead < chunkBytes) return;
    }
  }

  let isLastPass = exited === undefined;
  void exited?.then(() => {
    isLastPass = true;
  });
  const files = await openNewer(path);
  try {
    if (options.tailLines !== undefined) await seekTail(files, options.tailLines, buffer);
    for (let isDone = false; !isDone && !signal.aborted;) {
      isDone = isLastPass;
      // A file is complete once a newer one exists, so the newer ones are looked for first.
      files.push(...(await openNewer(path, files.at(-1))));
      for (const file of files) yield* readToEnd(file);
      for (const { handle } of files.splice(0, files.length - 1)) await handle.close();
      if (!isLastPass) await sleep(clock, pollMs, signal);
    }
  } finally {
    for (const { handle } of files) await handle.close();
  }
}
