import type { Client } from "../../client/client.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { backupStatusOf } from "../../kinds/storage/volume_backup.ts";

/** The archives in `to` that belong to the last good backup of an existing volume. A restore needs them. */
export async function lastGoodBackups(client: Client, to: string): Promise<string[]> {
  const { items } = await client.listAll(persistentVolumeKind);
  return items.flatMap((volume) => {
    const status = backupStatusOf(volume);
    return status?.lastGood?.to === to && status.lastAttempt.result !== "excluded" ? [status.lastGood.backup] : [];
  });
}
