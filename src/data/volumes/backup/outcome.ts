/**
 * The outcome of each item (volume, host path, dump or image) in a backup. Items that must be restored together form a
 * group, which counts as saved only if every member was saved.
 */
import type { Item } from "../../../cluster/inventory/item.ts";
import { originOf } from "../trash/marks.ts";
import type { ManifestItem } from "./manifest.ts";
import type { JobResult } from "./operations.ts";

/** Why an item has no snapshot, or no consistent snapshot. */
export type UnsavedReason = NonNullable<ManifestItem["gap"]>;

/**
 * The result of backing up one item. The item has a good backup if it has a snapshot (`saved`) and no reported problem
 * (`gap`).
 */
export interface ItemOutcome extends Pick<JobResult, "saved" | "frozenMs"> {
  readonly item: Item;
  /**
   * Why the item has no good snapshot, and therefore leaves a gap in the backup. The backup's manifest stores this
   * value.
   */
  readonly gap?: UnsavedReason | undefined;
  /** The item's own exclude patterns, and those that the node added. */
  readonly excludes: readonly string[];
  /** True if the item failed only because its node lacks restic or cannot access the backup destination. */
  readonly needsSetup?: boolean | undefined;
}

export const hasFailed = ({ gap }: ItemOutcome): boolean => gap?.cause === "failed";

export const unsavedOutcome = (item: Item, gap: UnsavedReason): ItemOutcome => ({ item, gap, excludes: item.excludes });

export function outcomeOf(item: Item, { saved, problem, skipped, frozenMs, excludes = [] }: JobResult): ItemOutcome {
  // The cause "system" means that the path holds no workload data, for example because it is a system directory. A node
  // skips a path only for that reason.
  if (skipped !== undefined) return unsavedOutcome(item, { cause: "system", reason: skipped });
  const isGood = saved !== undefined && saved.consistency !== "inconsistent" && problem === undefined;
  const gap = isGood ? undefined : ({ cause: "failed", reason: problem ?? "its node gave no reason" } as const);
  return { item, saved, frozenMs, gap, excludes: [...item.excludes, ...excludes] };
}

/**
 * Marks all members of a group as failed if any member failed, because a partial group is useless. For example, a
 * database's data volume cannot be restored without the volume that holds its write-ahead log.
 */
export function propagateGroupFailure(members: readonly ItemOutcome[]): ItemOutcome[] {
  const failed = members.find(hasFailed);
  if (failed === undefined) return [...members];
  const reason = `it must be restored together with ${failed.item.title}, which has no good snapshot in this backup`;
  return members.map((member) => (member.gap === undefined ? { ...member, gap: { cause: "failed", reason } } : member));
}

export const isEphemeral = ({ claim, workloads }: ItemOutcome["item"]): boolean =>
  workloads.some(({ pod, spec: { volumes = [] } }) =>
    volumes.some(({ name, ephemeral }) => ephemeral && `${pod?.metadata.name}-${name}` === claim?.metadata.name),
  );

export function manifestItemOf({ item, saved, gap, excludes }: ItemOutcome): ManifestItem {
  const { id, kind, title, namespace, group, node, path, volume, claim } = item;
  return {
    id,
    kind,
    title,
    namespace,
    group,
    node,
    path,
    gap,
    volume: volume?.metadata.name,
    claim: claim && { name: claim.metadata.name, uid: claim.metadata.uid },
    formerClaimUids: volume && originOf(volume)?.keys,
    isEphemeral: isEphemeral(item) || item.isReadOnly,
    isReadOnly: item.isReadOnly,
    excludes: [...excludes],
    snapshot: saved && { id: saved.snapshotId, bytes: saved.bytes, consistency: saved.consistency },
    wal: gap === undefined ? saved?.wal : undefined,
  };
}
