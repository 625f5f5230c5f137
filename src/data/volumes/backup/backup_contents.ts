/**
 * Determines the state of each item in a backup. An item is a volume, a host path, a database dump or an image. The
 * state comes from the backup's restic snapshots and from its manifest, a file that lists what the backup saved.
 */
import { claimItemId } from "../../../cluster/inventory/item.ts";
import { isConsistent, type LabelledSnapshot, type SnapshotLabel } from "../repository/tags.ts";
import type { DataManifest, ManifestItem } from "./manifest.ts";

/** An item that a backup saved, or tried to save. */
export interface BackupEntry {
  /** The item's ID, which is the same in every backup, such as "claim/shop/data". */
  readonly item: string;
  readonly title: string;
  readonly namespace?: string | undefined;
  /** The ID of the item's group. Items that are used by the same pods form a group, and must be restored together. */
  readonly group?: string | undefined;
  /** The PersistentVolume's name. It can differ between backups of the same item, and so can `claimUid`. */
  readonly volume?: string | undefined;
  readonly claimUid?: string | undefined;
  readonly isEphemeral?: boolean | undefined;
  /** "flawed": the item has a snapshot, but it is inconsistent or incomplete. "failed": it has no snapshot. */
  readonly state: "good" | "flawed" | "failed";
}

/** Returns the item ID for a snapshot's `label` (its parsed restic tags). */
export type ItemIdResolver = (label: SnapshotLabel) => string;

/**
 * Returns a function that maps a snapshot to its item's ID. A snapshot from a version before 0.2.1 has no `item` tag.
 * For such a snapshot, the function looks for a later backup of the same PersistentVolume or workload, and uses the ID
 * from that backup.
 */
export function createItemIdResolver(
  snapshots: readonly LabelledSnapshot[],
  manifests: readonly DataManifest[] = [],
): ItemIdResolver {
  const labels = snapshots.map(({ label }) => label);
  const items = manifests.flatMap((manifest) => manifest.items);
  const itemIdByVolume = new Map([
    ...items.map(({ volume, id }) => [volume, id] as const),
    ...labels.flatMap((label) => (label.kind === "volume" && label.item ? [[label.volume, label.item] as const] : [])),
  ]);
  const knownIds = new Set([...items.map(({ id }) => id), ...labels.map(({ item }) => item)]);
  return (label) => {
    if (label.item !== undefined) return label.item;
    if (label.kind === "image") return `image/${label.image}`;
    if (label.kind === "dump")
      return possibleDumpIds(label.pod).find((id) => knownIds.has(id)) ?? possibleDumpIds(label.pod)[0];
    if (label.kind === "path") return label.item;
    const [namespace = "", claim] = label.claim?.split("/") ?? [];
    return itemIdByVolume.get(label.volume) ?? (claim ? claimItemId(namespace, claim) : `volume/${label.volume}`);
  };
}

/**
 * Returns the possible item IDs for a dump of the pod "NAMESPACE/NAME". The pod's workload is guessed from its name,
 * because controllers name a pod by appending one or two suffixes to the workload's name.
 */
function possibleDumpIds(pod: string): [string, ...string[]] {
  const [namespace, name = ""] = pod.split("/");
  const withoutOneSuffix = /^(.+)-[a-z0-9]{5}$/.exec(name)?.[1];
  const withoutTwoSuffixes = /^(.+)-[a-z0-9]+$/.exec(withoutOneSuffix ?? "")?.[1];
  const owners = [
    ...(withoutOneSuffix === undefined
      ? []
      : [`daemonset/${withoutOneSuffix}`, `job/${withoutOneSuffix}`, `replicaset/${withoutOneSuffix}`]),
    ...(withoutTwoSuffixes === undefined ? [] : [`deployment/${withoutTwoSuffixes}`, `cronjob/${withoutTwoSuffixes}`]),
  ];
  return [`dump/${namespace}/pod/${name}`, ...owners.map((owner) => `dump/${namespace}/${owner}`)];
}

/**
 * Returns the state of each item, given the snapshots of one backup. If there is a manifest, it determines which
 * snapshots are good. An item counts as failed if the manifest lists a snapshot that the repository lacks.
 */
export function backupEntriesOf(
  snapshots: readonly LabelledSnapshot[],
  manifest: DataManifest | undefined,
  resolveItemId: ItemIdResolver,
): BackupEntry[] {
  if (manifest === undefined)
    return snapshots.map((snapshot) => ({
      ...descriptionFromLabel(snapshot.label),
      item: resolveItemId(snapshot.label),
      state: isConsistent(snapshot) ? "good" : "flawed",
    }));
  // An item's `gap` is the reason why it has no snapshot, or no consistent snapshot.
  return manifest.items
    .filter(({ snapshot, gap }) => snapshot !== undefined || gap?.cause === "failed")
    .map((item) => {
      const { snapshot, gap } = item;
      const storedSnapshot = snapshot && snapshots.find(({ id }) => id.startsWith(snapshot.id));
      const state =
        storedSnapshot === undefined ? "failed" : gap === undefined && isConsistent(storedSnapshot) ? "good" : "flawed";
      return { ...descriptionFromManifest(item), item: item.id, state };
    });
}

type ItemDescription = Omit<BackupEntry, "item" | "state">;

const descriptionFromManifest = ({
  title,
  namespace,
  group,
  volume,
  claim,
  isEphemeral,
}: ManifestItem): ItemDescription => ({
  title,
  namespace,
  group,
  volume,
  claimUid: claim?.uid,
  isEphemeral,
});

export function descriptionFromLabel(label: SnapshotLabel): ItemDescription {
  if (label.kind === "image") return { title: `image ${label.image}` };
  if (label.kind === "dump") return { title: `dump of pod ${label.pod}`, namespace: label.pod.split("/")[0] };
  const { group } = label;
  if (label.kind === "path")
    return { title: `path ${label.path} of ${label.namespace}`, namespace: label.namespace, group };
  const { volume, claim } = label;
  return { title: `volume ${claim ?? volume}`, namespace: claim?.split("/")[0], group, volume };
}
