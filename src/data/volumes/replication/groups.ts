/**
 * Works out which replicated volumes belong together. A group is the volumes that the same pods use. They are copied
 * together from their holder (the node that serves them) to their standby, and they change nodes together. These
 * functions do no I/O.
 */

import { type Group, groupsOf } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { type ReplicaRecord, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { isBeingDeleted } from "../groups/volume_pods.ts";

type Volume = Observed<PersistentVolume>;

/** A replicated volume of a group. */
export interface GroupMember {
  readonly name: string;
  readonly volume: Volume;
  /** The replica record: the volume's replication state, which is stored in an annotation. */
  readonly record: ReplicaRecord;
}

export function toGroupMember(volume: Volume | undefined): GroupMember | undefined {
  const record = volume && replicaRecordOf(volume);
  if (volume === undefined || record === undefined || isBeingDeleted(volume)) return undefined;
  return { name: volume.metadata.name, volume, record };
}

/** Returns the name to show for a volume: its claim's name, or its own if it has no claim. */
export const displayNameOf = ({ name, volume }: GroupMember): string => volume.spec.claimRef?.name ?? name;

/** Returns the value to store in a replica record's `group` field: the sorted names, or undefined for one volume. */
export const toGroupFieldValue = (names: readonly string[]): string[] | undefined =>
  names.length > 1 ? names.toSorted() : undefined;

export const isSameGroup = (group: readonly string[] | undefined, other: readonly string[] | undefined): boolean =>
  group?.join() === other?.join();

export interface ReplicaGroup extends Pick<Group, "items" | "workloads"> {
  /** Sorted by name. */
  readonly members: readonly GroupMember[];
}

/**
 * Returns the volumes that must change nodes together with the given volume. Two volumes belong together if a workload
 * uses both, or if one volume's replica record lists the other in its `group` field. Looking at workloads is not
 * enough: a failover deletes the pods, and afterwards there may be no object left that uses both volumes.
 */
export function replicaGroupOf(inventory: readonly Item[], volumeName: string): ReplicaGroup {
  const groups = groupsOf(inventory).map((group) => {
    const members = group.items.flatMap(({ volume }) => toGroupMember(volume) ?? []);
    return { ...group, members, names: members.flatMap(({ name, record }) => [name, ...(record.group ?? [])]) };
  });
  const names = new Set([volumeName]);
  const found = new Set<(typeof groups)[number]>();
  for (const name of names)
    for (const group of groups) {
      if (found.has(group) || !group.names.includes(name)) continue;
      found.add(group);
      for (const other of group.names) names.add(other);
    }
  return {
    items: [...found].flatMap(({ items }) => items),
    workloads: [...found].flatMap(({ workloads }) => workloads),
    members: [...found].flatMap(({ members }) => members).sort((a, b) => (a.name < b.name ? -1 : 1)),
  };
}

/**
 * Returns the volumes that are snapshotted and copied together with `subject`, including `subject`, sorted by name.
 *
 * Returns undefined if any of them is in the state Promoting or Conflict, or has a different group or standby than
 * `subject`. The caller must then copy nothing, because copying only some volumes would overwrite the standby's last
 * consistent set of copies.
 */
export function volumesCopiedWith(
  subject: GroupMember,
  find: (name: string) => Volume | undefined,
): GroupMember[] | undefined {
  const { group, holder, standby } = subject.record;
  // A volume is copied alone if its record has no `group` field. A volume that does belong to a group can lack the
  // field too, because versions before 0.2.1 dropped the field when they rewrote the record.
  const members = (group ?? [subject.name])
    .flatMap((name) => (name === subject.name ? subject : (toGroupMember(find(name)) ?? [])))
    .filter((member) => member === subject || (member.record.holder === holder && member.record.group !== undefined));
  const isReady = ({ record }: GroupMember) =>
    isSameGroup(record.group, group) && record.standby === standby && !["Promoting", "Conflict"].includes(record.state);
  return members.every(isReady) ? members : undefined;
}
