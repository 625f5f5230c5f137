/**
 * The backup status of each inventory item: a volume, host path, database dump or local image. A volume's status is an
 * annotation on its PersistentVolume. The other items have no Kubernetes object that outlives their pods, so their
 * statuses are stored together in one ConfigMap.
 */
import * as z from "zod/mini";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { backupStatusOf, VolumeBackupStatus } from "../../wherry_api/storage/volume_backup.ts";
import type { InventoryInput } from "./inventory.ts";
import type { Item } from "./item.ts";

export const itemStatusConfigMap = { namespace: "kube-system", name: "wherry-backup-items" };
/** The key in the ConfigMap's data. Its value is `ItemStatuses` as JSON. */
export const itemStatusKey = "items.json";

/**
 * The backup statuses by item ID. Each status also stores the item's display title, because a report cannot always get
 * the title from the inventory: local images are listed there only while a backup runs.
 */
export const ItemStatuses = z.record(z.string(), z.object({ ...VolumeBackupStatus.shape, title: z.string() }));
export type ItemStatuses = z.infer<typeof ItemStatuses>;

/** Parses the ConfigMap's data. If the data is malformed, every item is treated as never backed up. */
export function parseItemStatuses(data: Readonly<Record<string, string>> | undefined): ItemStatuses {
  return tryParseJsonAs(ItemStatuses, data?.[itemStatusKey]) ?? {};
}

export function backupStatusOfItem({ id, volume }: Item, statuses: ItemStatuses): VolumeBackupStatus | undefined {
  return volume === undefined ? statuses[id] : backupStatusOf(volume);
}

/**
 * Optional cluster objects that are used only to diagnose backup problems. If they are omitted, workloads that
 * currently have no pod are not checked.
 */
export interface BackupObjects
  extends Pick<InventoryInput, "deployments" | "statefulSets" | "daemonSets" | "cronJobs" | "jobs" | "namespaces"> {
  readonly itemStatuses?: ItemStatuses | undefined;
}
