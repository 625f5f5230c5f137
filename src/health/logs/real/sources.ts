/** Reads what the containers and the proxy have written since a position. Runs in a worker. */
import { closeSync, existsSync, fstatSync, openSync, readFileSync, readSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { rotationSuffixes } from "../../../protocols/docker_log.ts";
import { requestFileLimits } from "../../../wherry_api/metrics/request_files.ts";
import type { SourcePosition, StreamId } from "../archive_index.ts";
import { DockerLines, dockerTimeUs, type Lines, type Loss, readRequestLines } from "../lines.ts";
import type { LineOrigin } from "../node_logs.ts";
import {
  type LogPaths,
  listDirectory,
  requestSourceId,
  requestStreamOf,
  type SourceFile,
  sourceFileName,
  spoolOf,
  unlessMissing,
} from "./layout.ts";

export interface Source extends StreamId {
  readonly id: string;
  /** Absent if its lines have several. */
  readonly origin?: LineOrigin;
  /** Opens the files, so that they stay readable if they are rotated or deleted. */
  open(): OpenSource;
}

export interface LineReceiver {
  /** Files that were last written before this time are skipped. */
  readonly sinceUs?: number;
  lines(lines: Lines): void;
  overrun(loss: Loss): void;
}

export interface OpenSource {
  /** Returns the new position, and the paths to delete once that is committed. */
  read(from: SourcePosition | undefined, receiver: LineReceiver): { position: SourcePosition; finished: string[] };
  close(): void;
}

interface OpenFile {
  readonly path: string;
  readonly fd: number;
}

const buffer = Buffer.allocUnsafe(1 << 20);
/** A longer delay between the proxy's choice of a file and its write is not expected. */
const requestWriteMs = 60_000;

const openAll = (paths: readonly string[]): OpenFile[] =>
  paths.flatMap((path) => unlessMissing(() => ({ path, fd: openSync(path, "r") })) ?? []);

function closeAll(files: readonly OpenFile[]): void {
  for (const { fd } of files) closeSync(fd);
}

/**
 * Passes on the whole lines from `offset` to the file's present end, and returns the offset after them. `writtenUs` is
 * the time of the file's last change.
 */
function readChunks(
  { fd }: OpenFile,
  from: number,
  { sinceUs = 0 }: LineReceiver,
  take: (chunk: string, writtenUs: number) => void,
  onPartialEnd?: (writtenUs: number) => void,
) {
  const { size, mtimeMs } = fstatSync(fd);
  let offset = from;
  // The kernel's time for files lags by a tick.
  while (offset < size && (mtimeMs + 1000) * 1000 >= sinceUs) {
    const bytes = buffer.subarray(0, readSync(fd, buffer, 0, buffer.length, offset));
    const end = bytes.lastIndexOf(10) + 1 || (bytes.length === buffer.length ? bytes.length : 0);
    if (end === 0) {
      onPartialEnd?.(Math.round(mtimeMs * 1000));
      break;
    }
    take(bytes.toString("utf8", 0, end), Math.round(mtimeMs * 1000));
    offset += end;
  }
  return offset;
}

/** The time of its first entry identifies one of Docker's files, under any name and in any copy. */
function firstTimeOf({ fd }: OpenFile): string {
  const start = buffer.toString("latin1", 0, readSync(fd, buffer, 0, 128 << 10, 0));
  return /"time":"([^"]+)"}\n/.exec(start)?.[1] ?? "";
}

function openContainer(
  directory: string,
  { path, createdAtMs }: SourceFile,
  origin: LineOrigin,
  nowMs: number,
): OpenSource {
  // These steps follow the way that a file moves, so none is missed.
  const isRemoved = !existsSync(join(path, "..")) && existsSync(join(path, "../.."));
  const dockers = openAll(rotationSuffixes.map((suffix) => path + suffix));
  const links = openAll(
    listDirectory(directory).flatMap((name) => (name === sourceFileName ? [] : join(directory, name))),
  );
  const isCompressed = existsSync(`${path}.1.gz`);
  const opened = [...dockers, ...links];
  return {
    close: () => closeAll(opened),
    read(from, receiver) {
      const files = [...Map.groupBy(opened, firstTimeOf)]
        .filter(([key]) => key !== "")
        .sort(([a], [b]) => dockerTimeUs(a) - dockerTimeUs(b));
      const startUs = from?.lastUs ?? createdAtMs * 1000;
      const reader = new DockerLines(origin, startUs, from?.cutStreams ?? [], receiver.overrun);
      const offsets: Record<string, number> = {};
      const take = (lines: Lines) => {
        if (lines.texts.length > 0) receiver.lines(lines);
      };
      const lose = (toUs: number, cause?: Loss["cause"]) => receiver.overrun({ fromUs: reader.lastUs, toUs, cause });
      for (const [key, copies] of files) {
        const isNew = from?.offsets[key] === undefined;
        // If the file was first seen under Docker's last name, the file before it may never have been seen.
        if (isNew && copies.every((copy) => copy.path.endsWith(".4"))) lose(dockerTimeUs(key));
        else if (isNew && key === files[0]?.[0] && isCompressed) lose(dockerTimeUs(key), "compressed");
        const largest = copies.reduce((a, b) => (fstatSync(b.fd).size > fstatSync(a.fd).size ? b : a));
        offsets[key] = readChunks(
          largest,
          from?.offsets[key] ?? 0,
          receiver,
          (chunk, writtenUs) => take(reader.read(chunk, writtenUs)),
          // A write in progress shows a part of its entry too.
          (writtenUs) => writtenUs < (nowMs - 1000) * 1000 && lose(writtenUs, "torn"),
        );
      }
      take(reader.finish());
      const rotated = files.slice(0, -1).flatMap(([, copies]) => copies.filter((copy) => links.includes(copy)));
      return {
        position: { offsets, lastUs: reader.lastUs, cutStreams: [...reader.cutStreams] },
        finished: isRemoved ? [directory] : rotated.map((link) => link.path),
      };
    },
  };
}

function openRequests(directory: string, app: string, nowMs: number): OpenSource {
  const names = listDirectory(directory);
  const files = openAll(names.map((name) => join(directory, name)));
  return {
    close: () => closeAll(files),
    read(from, receiver) {
      const offsets: Record<string, number> = {};
      const finished: string[] = [];
      /** The proxy's process has gone on to another file. */
      const isReplaced = (name: string) => names.some((one) => one > name && one.split("-")[1] === name.split("-")[1]);
      for (const file of files) {
        const name = file.path.slice(directory.length + 1);
        const offset = readChunks(file, from?.offsets[name] ?? 0, receiver, (chunk) => {
          const { lines, dropped } = readRequestLines(app, chunk);
          for (const one of lines) receiver.lines(one);
          for (const period of dropped) receiver.overrun(period);
        });
        offsets[name] = offset;
        const isOld = nowMs - Number.parseInt(name, 10) > requestFileLimits.ageMs + requestWriteMs;
        if (isOld || isReplaced(name)) finished.push(file.path);
      }
      const isUnused =
        names.length === 0 &&
        nowMs - (unlessMissing(() => statSync(directory).mtimeMs) ?? nowMs) > requestFileLimits.ageMs;
      return { position: { offsets }, finished: isUnused ? [directory] : finished };
    },
  };
}

function readSourceFile(directory: string): SourceFile | undefined {
  try {
    // Safe cast: the node wrote it.
    return JSON.parse(readFileSync(join(directory, sourceFileName), "utf8")) as SourceFile;
  } catch {
    return undefined;
  }
}

/** Lists the sources of one namespace, or of all, oldest first. */
export function listSources(paths: LogPaths, nowMs: number, namespace?: string): Source[] {
  const namesIn = (parent: string) =>
    listDirectory(parent).filter((name) => namespace === undefined || name.startsWith(`${namespace}_`));
  const containers = namesIn(spoolOf(paths))
    .flatMap((id) => {
      const file = readSourceFile(join(spoolOf(paths), id));
      return file === undefined ? [] : { id, file };
    })
    .sort((a, b) => a.file.createdAtMs - b.file.createdAtMs)
    .map(({ id, file }): Source => {
      const { app, service, pod, container, isRun } = file;
      const origin = { app, service, pod, container, isRun };
      const open = () => openContainer(join(spoolOf(paths), id), file, origin, nowMs);
      return { id, namespace: file.namespace, app, stream: "output", origin, open };
    });
  const requests = namesIn(paths.requestsDirectory).map((name): Source => {
    const { namespace: ownNamespace, app } = requestStreamOf(name);
    const open = () => openRequests(join(paths.requestsDirectory, name), app, nowMs);
    return { id: requestSourceId(name), namespace: ownNamespace, app, stream: "requests", open };
  });
  return [...containers, ...requests];
}

export function removeAll(paths: readonly string[]): void {
  for (const path of paths) rmSync(path, { recursive: true, force: true });
}
