/** Reads the stored logs back, for `backup verify`. */
import type { Segment, WalArchive } from "./archive.ts";
import type { Base } from "./periods.ts";
import { type DatabaseLog, databaseLogs } from "./retention.ts";

const parallelReads = 4;

/** Leaves out the databases whose logs have expired. */
export async function verifyLogs(archive: WalArchive, bases: readonly Base[], nowMs: number): Promise<DatabaseLog[]> {
  const databases = new Map(bases.map(({ wal }) => [wal.series, wal.database]));
  const all = bases.length === 0 ? [] : (await archive.list()).filter(({ series }) => databases.has(series));
  const damaged = new Set<Segment>();
  const unread = all.values();
  const readRemaining = async () => {
    for (const segment of unread) if ((await archive.read(segment)) === undefined) damaged.add(segment);
  };
  await Promise.all(Array.from({ length: parallelReads }, readRemaining));
  return databaseLogs({ bases, segments: all.filter((one) => !damaged.has(one)), databases: [], nowMs })
    .map((log) => {
      const bad = all.findLast((one) => damaged.has(one) && databases.get(one.series) === log.database);
      return bad === undefined ? log : { ...log, damage: `has the unreadable segment ${bad.name}` };
    })
    .filter(({ periods, damage }) => periods.length > 0 || damage !== undefined);
}
