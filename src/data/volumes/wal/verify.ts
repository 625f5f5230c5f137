/** Reads the stored logs back, for `backup verify`. */
import { rfc3339 } from "../../../env/clock.ts";
import { follows, lostEnd, nameAfter, type Segment, type WalArchive } from "./archive.ts";
import type { DamagedSegment, SegmentRef } from "./operations.ts";
import type { Base } from "./periods.ts";
import { type DatabaseLog, databaseLogs } from "./retention.ts";

const parallelReads = 4;

export interface VerifiedLogs {
  /** Without the databases whose logs have expired. */
  readonly logs: readonly DatabaseLog[];
  readonly damaged: readonly DamagedSegment[];
}

/** `newest` has the last segments that the nodes have stored, which a listing alone cannot miss. */
export async function verifyLogs(
  archive: Pick<WalArchive, "list" | "read" | "droppedUntil">,
  bases: readonly Base[],
  nowMs: number,
  newest: readonly SegmentRef[] = [],
): Promise<VerifiedLogs> {
  const known = new Set(bases.map(({ wal }) => wal.series));
  const segments = bases.length === 0 ? [] : (await archive.list()).filter(({ series }) => known.has(series));
  const unreadable = new Set<Segment>();
  const unread = segments.values();
  const readRemaining = async () => {
    for (const segment of unread) if ((await archive.read(segment)) === undefined) unreadable.add(segment);
  };
  await Promise.all(Array.from({ length: parallelReads }, readRemaining));
  const droppedUntil = bases.length === 0 ? "" : await archive.droppedUntil();
  const whole = bases.filter(({ wal }) => wal.capturedAt > droppedUntil);
  const ends = newest.filter(({ series }) => whole.some(({ wal }) => wal.series === series));
  const damaged = [
    ...damagedInListing(segments, unreadable),
    ...whole.flatMap((base) => missingAfter(base, segments)),
    ...ends.flatMap((one) => lostEnd(segments, one) ?? []),
  ];
  const logs = databaseLogs({ bases, segments, damaged, droppedUntil, databases: [], nowMs });
  return {
    logs: logs.filter(({ periods, damage }) => periods.length > 0 || damage !== undefined),
    // An old base outlives its log, which is no damage.
    damaged: logs.some(({ damage }) => damage !== undefined) ? damaged : [],
  };
}

function damagedInListing(segments: readonly Segment[], unreadable: ReadonlySet<Segment>): DamagedSegment[] {
  return segments.flatMap((segment, index) => {
    const { series, name } = segment;
    const previous = segments[index - 1]?.series === series ? segments[index - 1] : undefined;
    const missing = previous && previous.name < name && !follows(previous.name, name) ? [nameAfter(previous.name)] : [];
    const logEnd = rfc3339(previous?.timeMs ?? 0);
    return [...missing, ...(unreadable.has(segment) ? [name] : [])].map((name) => ({ series, name, logEnd }));
  });
}

function missingAfter({ wal: { series, segment, capturedAt } }: Base, segments: readonly Segment[]): DamagedSegment[] {
  const next = segments.find((one) => one.series === series && one.name > segment);
  return next && follows(segment, next.name) ? [] : [{ series, name: nameAfter(segment), logEnd: capturedAt }];
}
