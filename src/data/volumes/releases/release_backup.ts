/** Saves one app's data before a release changes it, for `wherry rollback --with-data`. */

import { takeInventory } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import type { Random } from "../../../env/random.ts";
import type { ReleaseBackupRequest, ReleaseBackupResult } from "../../../wherry_api/storage/release_backup_api.ts";
import type { Destination } from "../../backup/destination.ts";
import { withLowWorkFactor } from "../../backup/encryption.ts";
import { incompleteMarkName, keyFileName, manifestFileName, releaseForkName } from "../../backup/names.ts";
import type { BackupSchedule } from "../../backup/schedule.ts";
import { belongsTo } from "../app_items.ts";
import { readClusterTag } from "../backup/cluster_tag.ts";
import { recordReach } from "../backup/record_reach.ts";
import { summariseProblems } from "../backup/report.ts";
import { takeBackup } from "../backup/take_backup.ts";
import type { VolumeCluster } from "../cluster.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";

export interface ReleaseBackupContext extends VolumeCluster {
  readonly random: Random;
  readonly signal: AbortSignal;
  readonly destination: Destination;
  createArchive(hasVolumeData: boolean): Promise<AsyncIterable<Uint8Array>>;
}

/** Lists the volumes and writable bind mounts of the app that backups are meant to save. */
export async function findAppData({ client }: VolumeCluster, request: ReleaseBackupRequest): Promise<Item[]> {
  return takeInventory(await readInventoryInput(client, request.namespace)).filter(
    (item) => item.kind !== "dump" && ["save", "invalid"].includes(item.coverage.action) && belongsTo(request, item),
  );
}

/** Only a backup that has all of the items at one instant stays. The next pruning removes the data of any other. */
export async function backUpForRelease(
  context: ReleaseBackupContext,
  { to, s3, volumes, encryption, builtIn }: BackupSchedule,
  { namespace, isFirstPass }: ReleaseBackupRequest,
  items: readonly Item[],
): Promise<ReleaseBackupResult> {
  const { client, destination } = context;
  const settings = { ...(volumes || {}), maxFreezeMs: isFirstPass ? 0 : undefined };
  const target = { to, s3, memoryLimitBytes: settings.memoryLimitBytes };
  let unwanted: string | undefined;
  try {
    const { name, report } = await takeBackup({
      ...context,
      builtIn,
      encryption: withLowWorkFactor(encryption),
      owner: { cluster: await readClusterTag(client), fork: releaseForkName(namespace) },
      volumes: { target, settings, only: new Set(items.map(({ id }) => id)) },
      onArchiveSaved(archive) {
        unwanted = archive.name;
      },
    });
    if (isFirstPass || report === undefined) return {};
    const problem = summariseProblems(report);
    if (problem !== undefined) return { problem };
    const unsaved = report.items.filter(({ saved }) => saved === undefined);
    if (unsaved.length === report.items.length) return { problem: unsaved[0]?.gap?.reason };
    unwanted = undefined;
    await recordReach(client, to, name, report);
    return { backup: name, leftOut: unsaved.map(({ item }) => item.title) };
  } finally {
    if (unwanted !== undefined) await removeBackup(destination, unwanted);
  }
}

/** A failure is harmless, because no release names the backup, and so it expires after a day. */
async function removeBackup(destination: Destination, name: string): Promise<void> {
  for (const file of [name, keyFileName(name), manifestFileName(name), incompleteMarkName(name)])
    await destination.remove(file).catch(() => undefined);
}
