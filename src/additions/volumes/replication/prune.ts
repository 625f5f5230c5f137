/** Deletes a volume's old replication snapshots ("copies") once newer data has replaced them. */
import { describeKeepReason, whyKeep } from "../../inventory/gate.ts";
import type { NodeContext } from "./node_context.ts";
import { type Copy, copiesOf, keptCopyName } from "./snapshot_names.ts";

export interface PruneOptions {
  /** The names of the copies that must not be deleted. */
  readonly namesToKeep: readonly (string | undefined)[];
  /** The time of the newer data that replaces the deleted copies. */
  readonly replacedAtMs: number;
  /** Whether the newer data is known to be derived from the copy. */
  descendsFrom(copy: Copy): boolean;
}

/**
 * Deletes a volume's old copies. If a copy may contain writes that are missing from the newer data, it is renamed to a
 * "kept-" snapshot instead. Only a user can delete such a snapshot.
 */
export async function pruneCopies(
  { pool, log }: Pick<NodeContext, "pool" | "log">,
  volume: string,
  { namesToKeep, replacedAtMs, descendsFrom }: PruneOptions,
): Promise<void> {
  for (const copy of await copiesOf(pool, volume)) {
    if (namesToKeep.includes(copy.name)) continue;
    const reason = whyKeep({
      target: { timeMs: copy.takenAtMs, isGood: true },
      remainingCopies: [],
      // Epoch 0 marks the copy that a node makes of its own data after the volume was moved to another node as planned.
      // Such a copy contains no lost writes, because the new node received the same data.
      replacement: { timeMs: replacedAtMs, isGood: true, isDerivedFromTarget: copy.epoch === 0 || descendsFrom(copy) },
    });
    if (reason === undefined) {
      await pool.deleteSnapshot(volume, copy.name);
      continue;
    }
    const usedNames = (await pool.snapshots(volume)).map(({ name }) => name);
    let keptAs = keptCopyName(copy);
    for (let count = 2; usedNames.includes(keptAs); count++) keptAs = `${keptCopyName(copy)}-${count}`;
    await pool.renameSnapshot(volume, copy.name, keptAs);
    const path = pool.snapshotPath(volume, keptAs);
    log.warn(`a copy of a volume is kept, because ${describeKeepReason(reason)}`, { volume, path });
  }
}
