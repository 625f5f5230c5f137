/** Searches the archive, and what is not archived yet. Runs in a worker. */
import { closeSync, openSync, readSync } from "node:fs";
import { join } from "node:path";
import { type ArchiveFile, addGap, fileName, type StoredGap, type StreamId } from "../archive_index.ts";
import { decodeBody, decodeHeader, encodeBlock, maxHeaderBytes } from "../block.ts";
import type { Loss, Period } from "../lines.ts";
import type { NodePage, NodeQuery } from "../node_logs.ts";
import { type Block, type BlockGroup, isSelected, searchBlocks } from "../search.ts";
import { archiveOf, hasCode, type LogPaths, parseIndex, readIndexText } from "./layout.ts";
import { listSources } from "./sources.ts";

export interface SearchTask extends LogPaths {
  readonly nowMs: number;
  readonly query: NodeQuery;
  /** Gaps that the index lacks so far. */
  readonly lost?: readonly StoredGap[];
}

type GapRecorder = (reason: StoredGap["reason"] | "unreadable", period: Loss) => void;

const gapMessages = {
  limit: "they were deleted to stay within --logs-maxsize, or to free disk space",
  overrun: "they were written faster than they could be kept",
  diskFull: "the disk was full",
  torn: "a full disk or a power cut has interrupted a write",
  compressed: "Docker has compressed them before they were archived",
  unreadable: "a file in DATA-DIR/app-logs is damaged",
} as const;
/** More than the offset of any block in its file. */
const positionsPerFile = 2 ** 24;

export async function search(task: SearchTask): Promise<NodePage> {
  const { query } = task;
  const gaps: NodePage["gaps"][number][] = [];
  const overlaps = ({ fromUs, toUs }: Period) => toUs >= query.sinceUs && fromUs < query.untilUs;
  const report: GapRecorder = (reason, period) => {
    if (!overlaps(period)) return;
    const fromMs = period.fromUs / 1000;
    const toMs = period.toUs / 1000;
    // The limit deletes the oldest lines first, so what it has deleted is one period.
    const at = reason === "limit" ? gaps.findIndex((gap) => gap.reason === reason) : -1;
    const [earlier] = at < 0 ? [] : gaps.splice(at, 1);
    const joined = { fromMs: Math.min(fromMs, earlier?.fromMs ?? fromMs), toMs: Math.max(toMs, earlier?.toMs ?? toMs) };
    const { cause } = period;
    gaps.push({ reason, ...(cause && { cause }), ...joined, message: gapMessages[cause ?? reason] });
  };
  const isWanted = ({ namespace, app, stream }: StreamId) =>
    namespace === query.namespace && (query.app ?? app) === app && stream === (query.stream ?? "output");
  const { index, sources } = openConsistently(task, isWanted);
  const groups = index.files
    .filter((file) => isWanted(file) && overlaps(file))
    .map((file) => fileBlocks(join(archiveOf(task), fileName(file)), file, report));
  const recent: Block[] = [];
  for (const { source, opened } of sources) {
    opened.read(index.positions[source.id], {
      sinceUs: query.sinceUs,
      overrun: (period) => addGap(index, source, "overrun", period),
      lines(lines) {
        if (query.gapsOnly) return;
        // They are compressed like the others, because a node that is behind may have hundreds of megabytes.
        const { header, body } = encodeBlock(lines);
        const position = index.nextNumber * positionsPerFile + recent.length;
        recent.push({ header, position, read: (use) => decodeBody(header, body).then(use) });
      },
    });
    opened.close();
  }
  for (const gap of task.lost ?? []) addGap(index, gap, gap.reason, gap);
  for (const gap of index.gaps.filter(isWanted)) report(gap.reason, gap);
  groups.push({ fromUs: 0, toUs: Number.MAX_SAFE_INTEGER, blocks: () => recent });
  return { ...(await searchBlocks(query.gapsOnly ? [] : groups, query)), gaps, untilUs: query.untilUs };
}

/** If the archiver commits while the sources are opened, it may delete files that the earlier index does not cover. */
function openConsistently(task: SearchTask, isWanted: (stream: StreamId) => boolean) {
  for (;;) {
    const text = readIndexText(task);
    const sources = listSources(task, task.nowMs, task.query.namespace)
      .filter((source) => isWanted(source) && (source.origin === undefined || isSelected(source.origin, task.query)))
      .map((source) => ({ source, opened: source.open() }));
    if (readIndexText(task) === text) return { index: parseIndex(text), sources };
    for (const { opened } of sources) opened.close();
  }
}

function readAt(path: string, offset: number, length: number): Buffer {
  const fd = openSync(path, "r");
  const bytes = Buffer.allocUnsafe(length);
  try {
    return bytes.subarray(0, readSync(fd, bytes, 0, length, offset));
  } finally {
    closeSync(fd);
  }
}

function fileBlocks(path: string, file: ArchiveFile, report: GapRecorder): BlockGroup {
  const reportLoss = (period: Period, error: unknown) =>
    void report(hasCode(error, "ENOENT") ? "limit" : "unreadable", period);
  const readHeaders = () => {
    const found: Block[] = [];
    try {
      for (let offset = 0; offset < file.bytes;) {
        const { header, bodyOffset } = decodeHeader(readAt(path, offset, maxHeaderBytes));
        const start = offset + bodyOffset;
        const length = header.timesBytes + header.textBytes;
        const load = async () => decodeBody(header, readAt(path, start, length));
        found.push({
          header,
          position: file.number * positionsPerFile + offset,
          read: (use) =>
            load()
              .then(use)
              .catch((error: unknown) => reportLoss(header, error)),
        });
        offset = start + length;
      }
    } catch (error) {
      reportLoss(file, error);
    }
    return found;
  };
  let blocks: Block[] | undefined;
  return { fromUs: file.fromUs, toUs: file.toUs, blocks: () => (blocks ??= readHeaders()) };
}
