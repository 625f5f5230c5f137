/**
 * Builds and parses the names of replication snapshots, which are called copies. A name has the form "copy-EPOCH-TIME",
 * so that every node can order the snapshots without other metadata. The epoch increases whenever the volume changes
 * nodes. Snapshots of several volumes that were taken at one instant form a round, and have the same time.
 */
import type { Clock } from "../../../env/clock.ts";
import { formatTime } from "../../../kinds/meta/timestamp.ts";
import { type Pool, type Snapshot, snapshotPrefixes } from "../pool/pool.ts";

export interface Copy extends Snapshot {
  readonly epoch: number;
  /** When the snapshot was taken, by the clock of the node that took it. */
  readonly takenAtMs: number;
}

/**
 * Returns the name of a replication snapshot. If the snapshot is part of a round, its time gets a leading zero, as in
 * "copy-3-01767323045678". Without this marker, unrelated snapshots that happen to have the same time would look like a
 * round. A zero is used because versions before 0.2.1 still parse the result as the same number.
 */
export const copyName = (epoch: number, takenAtMs: number, isPartOfRound = false) =>
  `${snapshotPrefixes.replication}${epoch}-${isPartOfRound ? "0" : ""}${Math.floor(takenAtMs)}`;

/** Returns a value that is the same for all snapshots of one round, or undefined if the snapshot was taken alone. */
export const roundIdOf = (name: string): string | undefined => /^copy-\d+-0(\d+)$/.exec(name)?.[1];

export function parseCopyName(name: string): Pick<Copy, "epoch" | "takenAtMs"> | undefined {
  const match = /^copy-(\d+)-(\d+)$/.exec(name);
  return match === null ? undefined : { epoch: Number(match[1]), takenAtMs: Number(match[2]) };
}

const compactTime = (ms: number) => formatTime(ms).replace(/[-:Z]/g, "").replace("T", "-");

/** Returns the name under which replaced data is preserved, such as "kept-epoch3-20260102-030405". */
export const keptDataSnapshotName = (epoch: number, atMs: number) =>
  `${snapshotPrefixes.kept}epoch${epoch}-${compactTime(atMs)}`;

/**
 * Returns the name under which an old copy is preserved, such as "kept-copy-20260102-030405.678". It is the same for
 * all volumes of a round.
 */
export const keptCopyName = ({ takenAtMs }: Copy) =>
  `${snapshotPrefixes.kept}copy-${compactTime(takenAtMs)}.${String(takenAtMs % 1000).padStart(3, "0")}`;

/**
 * Returns when a snapshot's data stopped being the volume's. Kept data has that time in its name, because it becomes a
 * snapshot only when its node returns, which can be days later.
 */
export function dataTimeMsOf({ name, createdAtMs }: Pick<Snapshot, "name" | "createdAtMs">): number {
  const pattern = /^kept-(?:epoch\d+|copy)-(\d{4})(\d\d)(\d\d)-(\d\d)(\d\d)(\d\d).*/;
  if (!pattern.test(name)) return createdAtMs;
  return Math.min(createdAtMs, Date.parse(name.replace(pattern, "$1-$2-$3T$4:$5:$6Z")));
}

/**
 * Returns a function that generates the timestamp for each new round. The function returns the current time, increased
 * if necessary to exceed both `afterMs` and its previous result.
 */
export function createRoundTimeSource(clock: Pick<Clock, "now">): (afterMs: number) => number {
  let lastMs = 0;
  return (afterMs) => {
    lastMs = Math.max(Math.floor(clock.now()), afterMs + 1, lastMs + 1);
    return lastMs;
  };
}

/** A volume's replication snapshots, oldest first. */
export async function copiesOf(pool: Pool, volume: string): Promise<Copy[]> {
  return (await pool.snapshots(volume))
    .flatMap((snapshot) => {
      const parsed = parseCopyName(snapshot.name);
      return parsed === undefined ? [] : [{ ...snapshot, ...parsed }];
    })
    .sort((a, b) => a.epoch - b.epoch || a.takenAtMs - b.takenAtMs);
}
