/** Replication names its snapshots "copy-EPOCH-TIME", so that every node can order them without other metadata. */
import { formatTime } from "../../kinds/meta/timestamp.ts";
import { type Pool, snapshotPrefixes } from "../pool/pool.ts";

export interface Copy {
  readonly name: string;
  readonly id: string;
  readonly epoch: number;
  /** By the clock of the holder that took it. */
  readonly takenAtMs: number;
}

export const copyName = (epoch: number, takenAtMs: number) =>
  `${snapshotPrefixes.replication}${epoch}-${Math.floor(takenAtMs)}`;

/** Such as "kept-epoch3-20260102-030405". */
export function keptName(epoch: number, nowMs: number): string {
  const time = formatTime(nowMs).replace(/[-:Z]/g, "").replace("T", "-");
  return `${snapshotPrefixes.kept}epoch${epoch}-${time}`;
}

/** A volume's replication snapshots, oldest first. */
export async function copiesOf(pool: Pool, volume: string): Promise<Copy[]> {
  const pattern = new RegExp(`^${snapshotPrefixes.replication}(\\d+)-(\\d+)$`);
  return (await pool.snapshots(volume))
    .flatMap(({ name, id }) => {
      const match = pattern.exec(name);
      return match === null ? [] : [{ name, id, epoch: Number(match[1]), takenAtMs: Number(match[2]) }];
    })
    .sort((a, b) => a.epoch - b.epoch || a.takenAtMs - b.takenAtMs);
}

/** Deletes a volume's replication snapshots, except those that are named. */
export async function pruneCopies(pool: Pool, volume: string, keep: readonly (string | undefined)[]): Promise<void> {
  for (const { name } of await copiesOf(pool, volume))
    if (!keep.includes(name)) await pool.deleteSnapshot(volume, name);
}
