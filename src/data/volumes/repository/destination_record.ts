/**
 * Stores a record for each backup destination (a directory or an S3 bucket) in a ConfigMap. A destination holds one
 * archive of API objects per backup, and a restic repository with the volume data.
 *
 * The record is kept even if the backup schedule is removed. This lets Wherry detect lost backups, and lets a
 * re-enabled schedule keep its retention policy.
 */

import { z } from "zod";
import type { Client } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { BackupSchedule, BackupState, isSameDestination, VolumeSettings } from "../../backup/schedule.ts";

const historyConfigMapRef = { namespace: "kube-system", name: "wherry-backup-destinations" };
const historyKey = "destinations.json";
/** The maximum number of records. A limit is needed, because a script may back up to a new directory each day. */
const maxRecords = 100;

/**
 * The state of the daily integrity check, which reads a different part of the repository each day. It holds the number
 * of the last part that was checked, and the error if the check failed.
 */
export const IntegrityCheckState = BackupState.pick({ checkedPart: true, checkProblem: true });
export type IntegrityCheckState = z.infer<typeof IntegrityCheckState>;

const DestinationRecord = z.object({
  /** The destination's path or URL. */
  to: z.string(),
  /**
   * The name of the last archive that a scheduled backup wrote. It is null if that archive is missing and the user has
   * passed --accept-missing. Archives of manual backups are not tracked, because users may move them.
   */
  archive: z.string().nullish(),
  /** The name of the restic repository. Set once the repository has been created. */
  repository: z.string().optional(),
  /**
   * True if the user has run `backup schedule --accept-missing` to confirm that backups were removed on purpose. The
   * CLI only sets this flag, because it may not have access to the destination. The server's next `checkDestination`
   * call forgets the missing backups and clears the flag.
   */
  acceptsMissing: z.boolean().optional(),
  /**
   * True if the destination belongs to the cluster that this one was restored from (../backup/adoption.ts). False if it
   * had none of that cluster's archives when this one began to use it.
   */
  isPaused: z.boolean().optional(),
  /** True for the directory of the built-in backups, which may be deleted at any time. */
  isBuiltIn: z.boolean().optional(),
  /** The retention policy of the last schedule that wrote to this destination. */
  retention: BackupSchedule.shape.retention,
  /** The public keys of that schedule. A passphrase is not kept. */
  recipients: z.array(z.string()).optional(),
  /** The volume settings of that schedule. */
  volumes: VolumeSettings.optional(),
  /** The state of the integrity check when the schedule was last changed. */
  check: IntegrityCheckState.optional(),
});
export type DestinationRecord = z.infer<typeof DestinationRecord>;

async function readHistory(client: Client) {
  const object = await client.get(configMapKind, historyConfigMapRef).catch(ignoreNotFound);
  return { object, records: tryParseJsonAs(z.array(DestinationRecord), object?.data?.[historyKey]) ?? [] };
}

export const listDestinationRecords = async (client: Client): Promise<DestinationRecord[]> =>
  (await readHistory(client)).records;

export async function findDestinationRecord(client: Client, to: string): Promise<DestinationRecord | undefined> {
  return (await readHistory(client)).records.find((record) => isSameDestination(record.to, to));
}

/** Updates the record of the destination `to` with the fields in `change`. */
export async function updateDestinationRecord(
  client: Client,
  to: string,
  change: Omit<DestinationRecord, "to">,
): Promise<void> {
  await retryOnConflict(async () => {
    const { object, records } = await readHistory(client);
    const existingRecord = records.find((record) => isSameDestination(record.to, to));
    const record = { to, ...existingRecord, ...change };
    if (JSON.stringify(record) === JSON.stringify(existingRecord ?? { to })) return;
    const others = records.filter((other) => other !== existingRecord);
    // The record of the built-in directory selects its password, so it is never dropped.
    const kept = [record, ...others].filter(({ isBuiltIn }, index) => index < maxRecords || isBuiltIn);
    const data = { [historyKey]: JSON.stringify(kept) };
    if (object === undefined) await client.create(configMapKind, { metadata: historyConfigMapRef, data });
    else await client.update(configMapKind, { ...mutableCopy(object), data });
  });
}
