import type { RestClient } from "../../../client/rest/api_connection.ts";
import { BackupError } from "../../../data/backup/backup_error.ts";
import type { BackupSchedule } from "../../../data/backup/schedule.ts";
import { findScheduleInUse } from "../../../data/volumes/backup/schedule_objects.ts";
import type { VolumeCluster } from "../../../data/volumes/cluster.ts";
import type { Disk } from "../../../env/disk.ts";
import type { Random } from "../../../env/random.ts";
import type { Destinations } from "./destinations.ts";

/**
 * The dependencies of the console's HTTP handlers for backups. The inherited API clients and `createArchive` act with
 * the permissions of the user who sent the request.
 */
export interface BackupContext extends VolumeCluster {
  readonly api: RestClient;
  readonly random: Random;
  readonly disk: Disk;
  readonly destinations: Destinations;
  readonly stopSignal: AbortSignal;
  /** Creates a backup archive of the cluster. Set `hasVolumeData` if volume data will be stored next to the archive. */
  createArchive(hasVolumeData: boolean): Promise<AsyncIterable<Uint8Array>>;
  /** Runs `work` when no other backup is being decrypted. */
  withDecryptionLock<T>(work: () => Promise<T>): Promise<T>;
}

export async function requireSchedule({ client }: BackupContext): Promise<BackupSchedule> {
  const schedule = await findScheduleInUse(client);
  if (schedule !== undefined) return schedule;
  throw new BackupError("the cluster has no backup destination, because no backups are scheduled. Set them up first");
}
