/** Reads the stored logs back, for `backup verify`. */
import { rfc3339 } from "../../../env/clock.ts";
import { follows, type Segment, type WalArchive } from "./archive.ts";
import type { Base, DamagedSegment } from "./periods.ts";
import { type DatabaseLog, databaseLogs } from "./retention.ts";

const parallelReads = 4;

export interface VerifiedLogs {
  /** Without the databases whose logs have expired. */
  readonly logs: readonly DatabaseLog[];
  readonly damaged: readonly DamagedSegment[];
}

export async function verifyLogs(archive: WalArchive, bases: readonly Base[], nowMs: number): Promise<VerifiedLogs> {
  const known = new Set(bases.map(({ wal }) => wal.series));
  const segments = bases.length === 0 ? [] : (await archive.list()).filter(({ series }) => known.has(series));
  const unreadable = new Set<Segment>();
  const unread = segments.values();
  const readRemaining = async () => {
    for (const segment of unread) if ((await archive.read(segment)) === undefined) unreadable.add(segment);
  };
  await Promise.all(Array.from({ length: parallelReads }, readRemaining));
  const damaged = segments.flatMap((segment, index) => {
    const { series, name } = segment;
    const previous = segments[index - 1]?.series === series ? segments[index - 1] : undefined;
    const missing = previous && previous.name < name && !follows(previous.name, name) ? [nameAfter(previous)] : [];
    const logEnd = rfc3339(previous?.timeMs ?? 0);
    return [...missing, ...(unreadable.has(segment) ? [name] : [])].map((name) => ({ series, name, logEnd }));
  });
  const logs = databaseLogs({ bases, segments, damaged, databases: [], nowMs });
  return { logs: logs.filter(({ periods, damage }) => periods.length > 0 || damage !== undefined), damaged };
}

/** At the end of a log, no segment has this name, but it sorts where the next one does. */
const nameAfter = ({ name }: Segment) => (BigInt(`0x${name}`) + 1n).toString(16).toUpperCase().padStart(24, "0");
