/**
 * The result of each item's backups. A volume's is an annotation on its PersistentVolume. Those of the other items are
 * in one ConfigMap, because they have no object that outlives their pods.
 */
import * as z from "zod/mini";
import { backupStatusOf, VolumeBackupStatus } from "../wherry_api/storage/volume_backup.ts";
import type { InventoryInput } from "./inventory.ts";
import type { Item } from "./item.ts";

export const itemStatusObject = { namespace: "kube-system", name: "wherry-backup-items" };
/** The key in the ConfigMap's data. Its value is `ItemStatuses` as JSON. */
export const itemStatusKey = "items.json";

/** By item ID. `title` is recorded because only a backup finds out which images are local. */
export const ItemStatuses = z.record(z.string(), z.object({ ...VolumeBackupStatus.shape, title: z.string() }));
export type ItemStatuses = z.infer<typeof ItemStatuses>;

/** Data that cannot be read counts as no backup at all. */
export function parseItemStatuses(data: Readonly<Record<string, string>> | undefined): ItemStatuses {
  try {
    return ItemStatuses.parse(JSON.parse(data?.[itemStatusKey] ?? "{}"));
  } catch {
    return {};
  }
}

export function backupStatusOfItem({ id, volume }: Item, statuses: ItemStatuses): VolumeBackupStatus | undefined {
  return volume === undefined ? statuses[id] : backupStatusOf(volume);
}

/** The objects that only the backup findings need. Without them, workloads that have no pod are not considered. */
export interface BackupObjects
  extends Pick<InventoryInput, "deployments" | "statefulSets" | "daemonSets" | "cronJobs" | "namespaces"> {
  readonly itemStatuses?: ItemStatuses | undefined;
}
