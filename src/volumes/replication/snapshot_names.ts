/** Replication names its snapshots "copy-EPOCH-TIME", so that every node can order them without other metadata. */
import { formatTime } from "../../kinds/meta/timestamp.ts";
import { type Pool, type Snapshot, snapshotPrefixes } from "../pool/pool.ts";

export interface Copy extends Snapshot {
  readonly epoch: number;
  /** By the clock of the holder that took it. */
  readonly takenAtMs: number;
}

/**
 * The time identifies the round. It has a leading zero if several volumes were snapshotted together, so that snapshots
 * that were taken separately in one millisecond do not pass for a round. Every release reads the same time from it.
 */
export const copyName = (epoch: number, takenAtMs: number, isShared = false) =>
  `${snapshotPrefixes.replication}${epoch}-${isShared ? "0" : ""}${Math.floor(takenAtMs)}`;

/** Equal in the snapshots of a group's volumes that are of one round. Undefined if the snapshot was taken alone. */
export const roundOf = (name: string): string | undefined => /^copy-\d+-0(\d+)$/.exec(name)?.[1];

export function parseCopyName(name: string): Pick<Copy, "epoch" | "takenAtMs"> | undefined {
  const match = /^copy-(\d+)-(\d+)$/.exec(name);
  return match === null ? undefined : { epoch: Number(match[1]), takenAtMs: Number(match[2]) };
}

/** Such as "kept-epoch3-20260102-030405". */
export function keptName(epoch: number, nowMs: number): string {
  const time = formatTime(nowMs).replace(/[-:Z]/g, "").replace("T", "-");
  return `${snapshotPrefixes.kept}epoch${epoch}-${time}`;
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

/** Deletes a volume's replication snapshots, except those that are named. */
export async function pruneCopies(pool: Pool, volume: string, keep: readonly (string | undefined)[]): Promise<void> {
  for (const { name } of await copiesOf(pool, volume))
    if (!keep.includes(name)) await pool.deleteSnapshot(volume, name);
}
