/** Moves the sources' new lines into the archive, and keeps the archive within its limits. Runs in a worker. */
import {
  appendFileSync,
  closeSync,
  fsyncSync,
  mkdirSync,
  openSync,
  renameSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import {
  type ArchiveIndex,
  addGap,
  fileName,
  purge,
  type StoredGap,
  type StreamId,
  streamKey,
  totalBytes,
} from "../archive_index.ts";
import { encodeBlock } from "../block.ts";
import type { Lines } from "../lines.ts";
import { archiveOf, hasCode, indexPathOf, type LogPaths, listDirectory, parseIndex, readIndexText } from "./layout.ts";
import { listSources, removeAll } from "./sources.ts";

export interface ArchiveTask extends LogPaths {
  readonly nowMs: number;
  readonly maxBytes: number;
  /** The sources to archive (default: all). Otherwise a noisy one would cut the others into tiny blocks. */
  readonly sourceIds?: readonly string[] | undefined;
  /** Gaps to add to the index. */
  readonly lost?: readonly StoredGap[];
}

/** A file is deleted as a whole, so these limits are the steps in which lines are dropped and expire. */
const maxFileBytes = 2 << 20;
const maxFileSpanUs = 12 * 3_600_000_000;

/** On a full disk, a source with no more new text than this waits for room. Dropping it would free next to nothing. */
const maxWaitingLength = 2 << 20;

const isDiskFull = (error: unknown) => hasCode(error, "ENOSPC", "EDQUOT");

function sync(path: string): void {
  const fd = openSync(path, "r");
  fsyncSync(fd);
  closeSync(fd);
}

const indexGrowthBytes = 4096;

/** Keeps room for the next index, because the blocks could otherwise fill the disk to its last page. */
function reserve(path: string, bytes: number): void {
  try {
    writeFileSync(path, Buffer.alloc(bytes), { mode: 0o600 });
  } catch (error) {
    if (!isDiskFull(error)) throw error;
  }
}

/** Returns the size of the archive. Only one call may run at a time. */
export function archive(task: ArchiveTask): number {
  const { nowMs, maxBytes } = task;
  const directory = archiveOf(task);
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const storedText = readIndexText(task);
  const index = parseIndex(storedText);
  const sizeOf = (name: string) => statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  const lost = index.files.filter((file) => sizeOf(fileName(file)) < file.bytes);
  for (const file of lost) addGap(index, file, "limit", file);
  index.files = index.files.filter((file) => !lost.includes(file));
  for (const gap of task.lost ?? []) addGap(index, gap, gap.reason, gap);

  const written = new Set<string>();
  // Files are deleted before the index says so, because a full disk has no room for the index.
  const enforceLimits = () => {
    purge(index, nowMs, maxBytes);
    const kept = new Set(index.files.map(fileName));
    const unwanted = listDirectory(directory).flatMap((name) => (kept.has(name) ? [] : join(directory, name)));
    removeAll(unwanted);
    for (const path of unwanted) written.delete(path);
  };
  enforceLimits();
  const temporary = `${indexPathOf(task)}.new`;
  const finished: string[] = [];
  const sources = listSources(task, nowMs);
  const ids = new Set(sources.map(({ id }) => id));
  index.positions = Object.fromEntries(Object.entries(index.positions).filter(([id]) => ids.has(id)));
  for (const source of sources.filter(({ id }) => task.sourceIds?.includes(id) ?? true)) {
    const opened = source.open();
    const before = { files: [...index.files], gaps: index.gaps };
    let length = 0;
    let lacksRoom = false;
    const result = opened.read(index.positions[source.id], {
      lines(lines) {
        if (written.size === 0) reserve(temporary, (storedText?.length ?? 0) + indexGrowthBytes);
        for (const text of lines.texts) length += text.length;
        if (!append(task, index, source, lines, written)) lacksRoom = true;
      },
      overrun: (period) => addGap(index, source, "overrun", period),
    });
    opened.close();
    if (lacksRoom && length <= maxWaitingLength) {
      Object.assign(index, before);
      continue;
    }
    index.positions[source.id] = result.position;
    finished.push(...result.finished);
    if (totalBytes(index.files) > maxBytes) enforceLimits();
  }
  enforceLimits();

  const commit = () => {
    const text = JSON.stringify(index);
    if (text === storedText) return;
    writeFileSync(temporary, text, { mode: 0o600 });
    for (const path of [...written, directory, temporary]) sync(path);
    renameSync(temporary, indexPathOf(task));
    sync(task.directory);
  };
  try {
    commit();
  } catch (error) {
    if (!isDiskFull(error)) throw error;
    removeAll(finished);
    commit();
  }
  removeAll(finished);
  return totalBytes(index.files);
}

/** Adds the path to `written`. If the disk is full, adds a gap instead, and returns false. */
function append(task: ArchiveTask, index: ArchiveIndex, of: StreamId, lines: Lines, written: Set<string>): boolean {
  const { header, start, body } = encodeBlock(lines);
  const { namespace, app, stream } = of;
  const last = index.files.findLast((file) => streamKey(file) === streamKey(of));
  const hasRoom =
    last !== undefined &&
    last.bytes < Math.min(maxFileBytes, task.maxBytes / 16) &&
    Math.max(last.toUs, header.toUs) - Math.min(last.fromUs, header.fromUs) < maxFileSpanUs;
  const { fromUs, toUs } = header;
  const file = hasRoom ? last : { namespace, app, stream, number: index.nextNumber++, bytes: 0, fromUs, toUs };
  const path = join(archiveOf(task), fileName(file));
  try {
    if (hasRoom) truncateSync(path, file.bytes);
    appendFileSync(path, Buffer.concat([start, body]), { mode: 0o600 });
  } catch (error) {
    if (!isDiskFull(error)) throw error;
    // A part of a block would take the room that the index needs.
    if (hasRoom) truncateSync(path, file.bytes);
    addGap(index, of, "limit", header);
    return false;
  }
  written.add(path);
  index.files[hasRoom ? index.files.indexOf(file) : index.files.length] = {
    ...file,
    bytes: file.bytes + start.length + body.length,
    fromUs: Math.min(file.fromUs, fromUs),
    toUs: Math.max(file.toUs, toUs),
  };
  return true;
}
