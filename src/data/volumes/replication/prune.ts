/** Deletes a volume's old replication snapshots ("copies") once newer data has replaced them. */

import { describeKeepReason, whyKeep } from "../../../cluster/inventory/gate.ts";
import type { Pool } from "../pool/pool.ts";
import { descendsFrom as isInLineage, readLineage } from "./lineage.ts";
import type { NodeContext } from "./node_context.ts";
import { type Copy, copiesOf, keptCopyName, roundIdOf } from "./snapshot_names.ts";

export interface PruneOptions {
  /** The names of the copies that must not be deleted. */
  readonly namesToKeep: readonly (string | undefined)[];
  /** The time of the newer data that replaces the deleted copies. */
  readonly replacedAtMs: number;
  /** The volumes of the group, if the caller knows them. */
  readonly group?: readonly string[] | undefined;
  /** Whether the newer data is known to be derived from the copy. */
  descendsFrom(copy: Copy): boolean;
}

/**
 * Whether the kept copy `later` is an undamaged later state of the same data. In a group, the node must have that round
 * of every volume, because the earlier round may otherwise be the only complete one.
 */
async function isSuperseded(pool: Pool, volume: string, group: readonly string[] | undefined, copy: Copy, later: Copy) {
  const lineage = await readLineage(pool, volume, []);
  if (later.isDamaged || !isInLineage(lineage, copy) || !isInLineage(lineage, later)) return false;
  if (roundIdOf(copy.name) === undefined) return true;
  for (const member of group ?? []) {
    const names = (await pool.snapshots(member)).flatMap(({ name, isDamaged }) => (isDamaged ? [] : name));
    if (!names.includes(later.name) && !names.includes(keptCopyName(later))) return false;
  }
  return group !== undefined;
}

/**
 * Deletes a volume's old copies. If a copy may contain writes that are missing from the newer data, it is renamed to a
 * "kept-" snapshot instead. Only a user can delete such a snapshot.
 */
export async function pruneCopies(
  { pool, log }: Pick<NodeContext, "pool" | "log">,
  volume: string,
  { namesToKeep, replacedAtMs, group, descendsFrom }: PruneOptions,
): Promise<void> {
  const copies = await copiesOf(pool, volume);
  let newestKept: Copy | undefined;
  // Newest first, so that a copy is kept before the ones that it supersedes are deleted.
  for (const copy of copies.toReversed()) {
    if (namesToKeep.includes(copy.name)) continue;
    const reason = whyKeep({
      target: { timeMs: copy.takenAtMs, isGood: true },
      remainingCopies: [],
      // Epoch 0 marks the copy that a node makes of its own data after the volume was moved to another node as planned.
      // Such a copy contains no lost writes, because the new node received the same data.
      replacement: { timeMs: replacedAtMs, isGood: true, isDerivedFromTarget: copy.epoch === 0 || descendsFrom(copy) },
    });
    if (reason === undefined || (newestKept && (await isSuperseded(pool, volume, group, copy, newestKept)))) {
      await pool.deleteSnapshot(volume, copy.name);
      continue;
    }
    const usedNames = (await pool.snapshots(volume)).map(({ name }) => name);
    let keptAs = keptCopyName(copy);
    for (let count = 2; usedNames.includes(keptAs); count++) keptAs = `${keptCopyName(copy)}-${count}`;
    await pool.renameSnapshot(volume, copy.name, keptAs);
    newestKept ??= copy;
    const path = pool.snapshotPath(volume, keptAs);
    log.warn(`a copy of a volume is kept, because ${describeKeepReason(reason)}`, { volume, path });
  }
}
