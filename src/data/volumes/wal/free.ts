/** Drops the databases' logs from a full destination, for `backup free`. See "Freeing a destination" in DESIGN.md. */
import { logOf, type Segment, type WalArchive } from "./archive.ts";
import { type Base, isAmong, periodsOf, runOf, type SeriesPeriod } from "./periods.ts";

export interface FreeInput {
  /** Of all backups, oldest first. */
  readonly bases: readonly Base[];
  readonly segments: readonly Segment[];
  /** The databases that run. Any other may have writes that exist only in its log. */
  readonly running: readonly string[];
  /** False if a manifest of this cluster cannot be read, because that may name a base of any series. */
  readonly hasAllManifests: boolean;
}

export interface FreePlan {
  /** The databases that lose a part of their log, each with the base that stays. */
  readonly losses: readonly { database: string; periods: SeriesPeriod[]; base: Base | undefined }[];
  /** The databases that keep their log, because they do not run. */
  readonly spared: readonly string[];
  /** In an order that leaves no hole after a base that stays. */
  readonly segments: readonly Segment[];
}

export function planFree({ bases, segments, running, hasAllManifests }: FreeInput): FreePlan {
  const bySeries = Map.groupBy(segments, ({ series }) => series);
  const logs = new Map([...bySeries].map(([series, all]) => [series, logOf(all)]));
  const databases = [...Map.groupBy(bases, ({ wal }) => wal.database)].map(([database, own]) => {
    const all = [...new Set(own.map(({ wal }) => wal.series))].flatMap((series) => bySeries.get(series) ?? []);
    const base = own.findLast((one) => runOf(one, logs));
    const isNeeded = isAmong(base ? neededBy(base, bySeries.get(base.wal.series) ?? []) : []);
    return { database, base, periods: periodsOf(own, logs), unneeded: all.filter((one) => !isNeeded(one)) };
  });
  const withLog = databases.filter(({ unneeded }) => unneeded.length > 0);
  const losses = withLog.filter(({ database }) => running.includes(database));
  const based = new Set(bases.map(({ wal }) => wal.series));
  const withoutBase = hasAllManifests ? segments.filter(({ series }) => !based.has(series)) : [];
  const dropped = losses.flatMap(({ unneeded }) => unneeded);
  const isOld = ({ series, name }: Segment) =>
    losses.some(({ base }) => base?.wal.series === series && name < base.wal.segment);
  return {
    losses,
    spared: withLog.filter((one) => !losses.includes(one)).map(({ database }) => database),
    segments: [...[...withoutBase, ...dropped.filter((one) => !isOld(one))].reverse(), ...dropped.filter(isOld)],
  };
}

/** The segments up to the one that the base's flush has closed. With them, it still passes a replay to the end. */
function neededBy({ wal }: Base, series: readonly Segment[]): Segment[] {
  const later = series.filter(({ name }) => name >= wal.segment);
  const end = later.findIndex(({ name, timeMs }) => name > wal.segment && timeMs >= Date.parse(wal.capturedAt));
  return end === -1 ? later : later.slice(0, end + 1);
}

/** Marks the bases up to `until`, if any, so that no reader takes their missing log for damage. */
export async function dropSegments(
  archive: Pick<WalArchive, "remove" | "markDroppedUntil">,
  segments: readonly Segment[],
  until: string | undefined,
): Promise<void> {
  const { signal } = new AbortController();
  const mark = async () => until && archive.markDroppedUntil(until);
  const remaining = [...segments];
  const canMark = () =>
    mark().then(
      () => true,
      () => false,
    );
  // Some destinations take not even an empty file before they have space.
  while (remaining.length > 0 && !(await canMark())) await archive.remove(remaining.splice(0, 1), signal);
  await archive.remove(remaining, signal);
  await mark();
}
