/** Takes a backup on a server, like `wherry backup now`, with the destination and key of the backup schedule. */
import { lowScryptWorkFactor } from "../../../data/backup/encryption.ts";
import { saveBackup } from "../../../data/backup/save.ts";
import { addBackupToHistory, checkDestination } from "../../../data/volumes/backup/destination_history.ts";
import { prepareVolumeBackup } from "../../../data/volumes/backup/prepare_backup.ts";
import {
  describeMissingData,
  describeOutcome,
  describeProgress,
  overallResultOf,
} from "../../../data/volumes/backup/report.ts";
import { sleep } from "../../../env/clock.ts";
import { formatFileSize } from "../../../lib/byte_size.ts";
import { type BackupContext, requireSchedule } from "./context.ts";
import type { JobWork } from "./jobs.ts";
import { checkRestic } from "./schedule.ts";

const archiveTimeoutMs = 20 * 60_000;

/** Checks that the destination is usable and that restic is installed. Returns a job that takes the backup. */
export async function prepareBackup(context: BackupContext): Promise<{ subject: string; work: JobWork }> {
  const { client, clock, destinations, stopSignal: signal } = context;
  const schedule = await requireSchedule(context);
  // `to` is the destination. `schedule.encryption` is a passphrase, or public keys for the `age` tool.
  const { to, s3, volumes } = schedule;
  await destinations.runWithTimeout(schedule, (destination) => checkDestination(client, destination));
  if (volumes) await checkRestic(context);
  const encryption =
    "passphrase" in schedule.encryption
      ? { ...schedule.encryption, workFactor: lowScryptWorkFactor }
      : schedule.encryption;
  const work: JobWork = async ({ print, warn, showProgress }) => {
    showProgress({ text: "Saving the cluster's objects" });
    const volumeBackup = volumes
      ? await prepareVolumeBackup({
          ...context,
          target: { to, s3, memoryLimitBytes: volumes.memoryLimitBytes },
          destination: destinations.open(schedule, signal),
          encryption,
          settings: volumes,
          signal,
          /**
           * `progress.finished` is the result for one item, such as a volume. Its `gap` field is set if the item was
           * not saved properly. Successes are printed here, and problems are printed at the end of the backup.
           */
          onProgress(progress) {
            if (!("finished" in progress)) {
              const { doneBytes, totalBytes } = progress;
              showProgress({
                text: describeProgress(progress),
                fraction: totalBytes ? doneBytes / totalBytes : undefined,
              });
            } else if (progress.finished.gap === undefined) void print(describeOutcome(progress.finished));
          },
        })
      : undefined;
    const yieldToOthers = () => sleep(clock, 0);
    const { name, bytes, sha256 } = await destinations.runWithTimeout(
      schedule,
      async (destination) =>
        saveBackup({
          archive: await context.createArchive(volumeBackup?.hasVolumeData ?? false),
          encryption,
          destination,
          nowMs: clock.now(),
          yieldToOthers,
        }),
      archiveTimeoutMs,
    );
    await print(`${name} ${formatFileSize(bytes)}, read back and verified`);
    if (volumeBackup === undefined) return true;
    showProgress({ text: "Saving volumes" });
    const report = await volumeBackup.save(name, sha256);
    for (const { severity, text } of describeMissingData(report)) await (severity === "note" ? print : warn)(text);
    if (volumeBackup.hasVolumeData)
      await destinations.runWithTimeout(schedule, (destination) => addBackupToHistory(client, destination, name));
    return overallResultOf(report) === "saved";
  };
  return { subject: `to ${to}`, work };
}
