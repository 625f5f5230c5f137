/** Which bases and segments stay, whatever the schedule's policy is. Pure. */
import { isExtraBackup } from "../../backup/names.ts";
import type { KeptBackup } from "../../backup/schedule.ts";
import { logOf, type Segment } from "./archive.ts";
import type { DamagedSegment } from "./operations.ts";
import { type Base, endedBefore, isAmong, type Logs, periodsOf, reaches, runOf, type SeriesPeriod } from "./periods.ts";

const keptMs = 7 * 86_400_000;
const maxExtraBackups = 20;

export interface WalContents {
  /** The bases in the schedule's backups, oldest first. */
  readonly bases: readonly Base[];
  readonly segments: readonly Segment[];
  /** These count as missing, and expire like the others. */
  readonly damaged?: readonly DamagedSegment[];
  /** The bases up to this time may have lost their log on purpose. */
  readonly droppedUntil?: string;
  /** The databases that have the setting. */
  readonly databases: readonly string[];
  readonly nowMs: number;
}

/** What remains of one database's log after a pruning. */
export interface DatabaseLog {
  readonly database: string;
  readonly periods: readonly SeriesPeriod[];
  readonly newestBase: string | undefined;
  /** Describes the newest unreadable, missing or conflicting segment. */
  readonly damage: string | undefined;
  readonly conflictingSeries: readonly string[];
}

function logsOf({ segments, damaged = [] }: WalContents): Logs {
  const isDamaged = isAmong(damaged);
  const intact = segments.filter((segment) => !isDamaged(segment));
  return new Map([...Map.groupBy(intact, ({ series }) => series)].map(([series, all]) => [series, logOf(all)]));
}

const firstOfEach = (bases: readonly Base[], keyOf: (base: Base) => string): Base[] =>
  [...Map.groupBy(bases, keyOf).values()].flatMap((all) => all.slice(0, 1));

/** A base stays although its log is damaged, because it is then the only copy of its time. */
function neededBases(contents: WalContents): Base[] {
  const { bases, databases, nowMs } = contents;
  const logs = logsOf(contents);
  const isRecent = ({ wal }: Base) => nowMs - Date.parse(wal.capturedAt) <= keptMs;
  const extras = Map.groupBy(
    bases.filter(({ backup }) => isExtraBackup(backup)),
    ({ wal }) => wal.database,
  );
  const recent = [
    ...firstOfEach(bases, (base) => `${base.wal.series} ${runOf(base, logs)?.first}`),
    ...firstOfEach(bases, ({ wal }) => `${wal.database} ${wal.capturedAt.slice(0, 10)}`),
    ...[...extras.values()].flatMap((own) => own.slice(-maxExtraBackups)),
  ].filter(isRecent);
  const anchors = databases.flatMap(
    (database) => bases.findLast((base) => base.wal.database === database && !isRecent(base)) ?? [],
  );
  return [...recent, ...anchors];
}

export const keptBases = (contents: WalContents): KeptBackup[] =>
  neededBases(contents).map(({ backup, entry, wal }) => ({
    backup,
    namespace: entry.namespace,
    reason: `it is a base for the last seven days of the log of ${wal.database}`,
  }));

/** The oldest come first in each series. `contents` has only the bases that remain. */
export function expiredSegments(contents: WalContents): Segment[] {
  const { bases, segments, nowMs } = contents;
  const needed = [...neededBases(contents), ...bases.filter(({ wal }) => nowMs - Date.parse(wal.capturedAt) <= keptMs)];
  return [...Map.groupBy(segments, ({ series }) => series)].flatMap(([series, all]) => {
    const [start] = needed.flatMap(({ wal }) => (wal.series === series ? wal.segment : [])).sort();
    const kept = all.findIndex(
      ({ name, timeMs }) => nowMs - timeMs <= keptMs || (start !== undefined && name >= start),
    );
    return kept === -1 ? all : all.slice(0, kept);
  });
}

/** A base that was just deleted still shows damage, which may be why it was of no use. */
export function databaseLogs(contents: WalContents, remains = (_: Base) => true): DatabaseLog[] {
  const { bases, segments, damaged = [], droppedUntil = "", nowMs } = contents;
  const logs = logsOf(contents);
  const unreadable = segments.filter(isAmong(damaged));
  const damageOf = (base: Base) => {
    const { runs = [], conflict } = logs.get(base.wal.series) ?? {};
    if (conflict !== undefined) return `has two different segments named ${conflict}`;
    const bad = unreadable.findLast(({ series, name }) => series === base.wal.series && name > base.wal.segment);
    if (bad !== undefined) return `has the unreadable segment ${bad.name}`;
    const run = runOf(base, logs);
    const lacksEnd = run && damaged.some(({ series, name }) => series === base.wal.series && name > run.last);
    if (run !== undefined) return run === runs.at(-1) && !lacksEnd ? undefined : `lacks the segment after ${run.last}`;
    const isOld = nowMs - Date.parse(base.wal.capturedAt) > keptMs || base.wal.capturedAt <= droppedUntil;
    const isExpired = isOld && !runs.some((one) => reaches(one, base));
    return isExpired ? undefined : `lacks the segment after ${base.wal.segment}`;
  };
  return [...Map.groupBy(bases, ({ wal }) => wal.database)].map(([database, own]) => ({
    database,
    periods: periodsOf(own.filter(remains), logs).map((period) => damaged.reduce(endedBefore, period)),
    newestBase: own.findLast((base) => runOf(base, logs))?.backup,
    damage: own.map(damageOf).findLast(Boolean),
    conflictingSeries: [...new Set(own.map(({ wal }) => wal.series))].filter((one) => logs.get(one)?.conflict),
  }));
}
