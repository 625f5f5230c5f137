/** Which times the bases and the stored segments can recover. Pure. */
import { BackupError } from "../../backup/backup_error.ts";
import type { DataManifest, ManifestItem } from "../backup/manifest.ts";
import { follows } from "./archive.ts";
import type { DamagedSegment, Log, SegmentRef, WalBase } from "./operations.ts";

export interface Base {
  readonly backup: string;
  readonly entry: ManifestItem;
  readonly wal: WalBase;
}

/** By series. */
export type Logs = ReadonlyMap<string, Log>;

export interface SeriesPeriod {
  readonly series: string;
  /** It needs the segments after this one. */
  readonly after: string;
  readonly from: string;
  readonly to: string;
  /** True if further segments of the series would extend it. */
  readonly isLast: boolean;
}

export const isAmong = (segments: readonly SegmentRef[]) => {
  const keys = new Set(segments.map(({ series, name }) => series + name));
  return ({ series, name }: SegmentRef): boolean => keys.has(series + name);
};

export const later = (a: string, b = ""): string => (a > b ? a : b);

/** Oldest first. A copy with a gap is never a base. */
export const basesIn = (manifests: Iterable<DataManifest | BackupError>): Base[] =>
  [...manifests]
    .flatMap((manifest) =>
      manifest instanceof BackupError
        ? []
        : manifest.items.flatMap((entry) =>
            entry.wal && !entry.gap ? { backup: manifest.backup, entry, wal: entry.wal } : [],
          ),
    )
    .sort((a, b) => Date.parse(a.wal.capturedAt) - Date.parse(b.wal.capturedAt));

/** Whether the run begins early enough for the base. */
export const reaches = (run: Log["runs"][number], { wal }: Base): boolean =>
  run.first <= wal.segment || follows(wal.segment, run.first);

/** The run that continues the base. */
export const runOf = (base: Base, logs: Logs) =>
  logs.get(base.wal.series)?.runs.find((run) => reaches(run, base) && run.last > base.wal.segment);

/** `bases` are of one database, oldest first. */
export function periodsOf(bases: readonly Base[], logs: Logs): SeriesPeriod[] {
  return [...Map.groupBy(bases, (base) => runOf(base, logs))].flatMap(([run, [first, ...others]]) => {
    if (run === undefined || first === undefined) return [];
    const { series, segment: after, capturedAt: from } = first.wal;
    const isLast = run === logs.get(series)?.runs.at(-1) && logs.get(series)?.conflict === undefined;
    return { series, after, from, to: later(run.end, (others.at(-1) ?? first).wal.capturedAt), isLast };
  });
}

/** Ends the period before the segment. Returns the same object unless it needs that segment. */
export function endedBefore(period: SeriesPeriod, { series, name, logEnd }: DamagedSegment): SeriesPeriod {
  const to = later(period.from, logEnd);
  const isNeeded = period.series === series && period.after < name && (period.isLast || to < period.to);
  return isNeeded ? { ...period, to, isLast: false } : period;
}
