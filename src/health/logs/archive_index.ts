/** The index of a node's archive, and the choice of the files to delete. */
import { isUnwritten, type LogStream, logRetentionMs } from "../../wherry_api/metrics/logs.ts";
import type { Loss, Period } from "./lines.ts";

export interface StreamId {
  readonly namespace: string;
  readonly app: string;
  readonly stream: LogStream;
}

export interface ArchiveFile extends StreamId, Period {
  /** Unique, and higher for a later file. */
  readonly number: number;
  /** The committed length. What follows it is the rest of an interrupted write. */
  readonly bytes: number;
}

export interface StoredGap extends StreamId, Loss {
  readonly reason: "limit" | "overrun";
}

export interface SourcePosition {
  /** How much of each of the source's files is archived, by the file's key. */
  readonly offsets: Readonly<Record<string, number>>;
  readonly lastUs?: number | undefined;
  readonly cutStreams?: readonly string[] | undefined;
}

export interface ArchiveIndex {
  readonly version: 1;
  nextNumber: number;
  /** In the order of their numbers. */
  files: ArchiveFile[];
  gaps: StoredGap[];
  positions: Record<string, SourcePosition>;
}

export const streamKey = ({ namespace, app, stream }: StreamId) => `${namespace}_${app}_${stream}`;
export const fileName = (file: ArchiveFile) => `${streamKey(file)}_${file.number}.zst`;
export const totalBytes = (files: readonly ArchiveFile[]) => files.reduce((sum, { bytes }) => sum + bytes, 0);

const maxGapsPerStream = 20;

/** What the limit has deleted is one period for each stream. Other gaps are joined if they are close, or too many. */
export function addGap(index: ArchiveIndex, of: StreamId, reason: StoredGap["reason"], loss: Loss): void {
  const isAlike = (gap: StoredGap) =>
    gap.reason === reason && isUnwritten(gap) === isUnwritten(loss) && streamKey(gap) === streamKey(of);
  const { namespace, app, stream } = of;
  const alike = [
    ...index.gaps.filter(isAlike),
    { namespace, app, stream, reason, fromUs: loss.fromUs, toUs: loss.toUs, cause: loss.cause },
  ];
  const joined: StoredGap[] = [];
  for (const [at, gap] of alike.sort((a, b) => a.fromUs - b.fromUs).entries()) {
    const last = joined.at(-1);
    const isJoined =
      reason === "limit" || gap.fromUs - (last?.toUs ?? 0) < 60e6 || alike.length - at >= maxGapsPerStream;
    // A full disk explains the entries that it has torn.
    const cause = last?.cause === "diskFull" ? last.cause : gap.cause;
    if (last && isJoined) joined[joined.length - 1] = { ...last, toUs: Math.max(last.toUs, gap.toUs), cause };
    else joined.push(gap);
  }
  index.gaps = [...index.gaps.filter((gap) => !isAlike(gap)), ...joined];
}

function largestGroup(files: readonly ArchiveFile[], keyOf: (file: ArchiveFile) => string): readonly ArchiveFile[] {
  return [...Map.groupBy(files, keyOf).values()].reduce((a, b) => (totalBytes(b) > totalBytes(a) ? b : a), []);
}

/** Removes from the index what has expired, and what exceeds `maxBytes`. */
export function purge(index: ArchiveIndex, nowMs: number, maxBytes: number): void {
  const isKept = ({ toUs }: Period) => toUs >= (nowMs - logRetentionMs) * 1000;
  index.files = index.files.filter(isKept);
  index.gaps = index.gaps.filter(isKept);
  while (totalBytes(index.files) > maxBytes) {
    // Namespaces are compared first, because their users can make up any number of apps.
    const ofNamespace = largestGroup(index.files, ({ namespace }) => namespace);
    const [oldest] = largestGroup(ofNamespace, streamKey);
    if (oldest === undefined) return;
    index.files = index.files.filter((file) => file !== oldest);
    addGap(index, oldest, "limit", oldest);
  }
}
