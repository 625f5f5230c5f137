/** Decides which built-in backups have expired, and in which order the others give way. Pure. */
import { isFutureBackup } from "../../backup/future.ts";
import { builtInWriter, isIncompleteBackup, parseBackupName } from "../../backup/names.ts";
import type { Segment } from "../wal/archive.ts";
import type { WalContents } from "../wal/retention.ts";

const keptMs = 7 * 86_400_000;

const createdMsOf = (name: string) => Date.parse(parseBackupName(name)?.created ?? "");
const isOfOneApp = (name: string) => parseBackupName(name)?.fork !== undefined;

/** Returns the archives among `files` that the built-in backups of this cluster may delete, oldest first. */
export function ownBackups(files: readonly string[], cluster: string): string[] {
  const isOwn = (name: string) => {
    const { owner, fork } = parseBackupName(name) ?? {};
    return fork?.cluster === cluster || (owner?.cluster === cluster && owner.writer === builtInWriter);
  };
  return files.filter(isOwn).sort();
}

/** `lastGood` are the backups that have the last good copy of data that still exists. */
export const expiredBackups = (backups: readonly string[], lastGood: readonly string[], nowMs: number): string[] =>
  backups.filter((name) => nowMs - createdMsOf(name) > keptMs && !lastGood.includes(name));

/** A backup of one app is this young at most when the first sweep sees it. */
const justTakenMs = 5 * 60_000;

/**
 * Returns the backups in the order in which they give way, without those that go last: the newest, and the newest
 * complete one. A backup of one app that has just been taken comes first, because it is the one that does not fit. The
 * others of one app follow, so that a deploy evicts no nightly backup.
 */
export function evictionOrder(backups: readonly string[], files: readonly string[], nowMs: number): string[] {
  const ofOneApp = backups.filter(isOfOneApp);
  const justTaken = ofOneApp.filter((name) => Math.abs(nowMs - createdMsOf(name)) < justTakenMs).reverse();
  const whole = backups.filter((name) => !isOfOneApp(name));
  const dated = whole.filter((name) => !isFutureBackup(name, nowMs));
  const regular = dated.filter((name) => !parseBackupName(name)?.isExtra);
  const newest = regular.at(-1) ?? dated.at(-1) ?? whole.at(-1);
  const newestComplete = regular.findLast((name) => !isIncompleteBackup(name, files));
  return [...new Set([...justTaken, ...ofOneApp, ...whole])].filter(
    (name) => name !== newest && name !== newestComplete,
  );
}

/** Returns the segments that no remaining base leads to. The shipper needs the last of each series. */
export function segmentsWithoutBase({ bases, segments }: WalContents, files: readonly string[]): Segment[] {
  // A backup that is running may become a base of any later segment.
  const oldestMs = Math.min(...files.filter(parseBackupName).map(createdMsOf));
  return [...Map.groupBy(segments, ({ series }) => series)].flatMap(([series, all]) => {
    const [start] = bases.flatMap(({ wal }) => (wal.series === series ? wal.segment : [])).sort();
    return all.slice(0, -1).filter(({ name, timeMs }) => (start === undefined ? timeMs < oldestMs : name < start));
  });
}
