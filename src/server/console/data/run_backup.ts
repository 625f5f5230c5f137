/** Takes a backup on a server, like `wherry backup now`, with the destination and key of the backup schedule. */
import { withLowWorkFactor } from "../../../data/backup/encryption.ts";
import { checkDestination } from "../../../data/volumes/backup/destination_history.ts";
import {
  describeMissingData,
  describeOutcome,
  describeProgress,
  overallResultOf,
} from "../../../data/volumes/backup/report.ts";
import { takeBackup } from "../../../data/volumes/backup/take_backup.ts";
import type { BackupProgress } from "../../../data/volumes/backup/volume_backup.ts";
import { formatFileSize } from "../../../lib/byte_size.ts";
import { type BackupContext, requireSchedule } from "./context.ts";
import type { JobWork } from "./jobs.ts";
import { checkRestic } from "./schedule.ts";

const archiveTimeoutMs = 20 * 60_000;

/** Checks that the destination is usable and that restic is installed. Returns a job that takes the backup. */
export async function prepareBackup(context: BackupContext): Promise<{ subject: string; work: JobWork }> {
  const { client, destinations, stopSignal: signal } = context;
  const schedule = await requireSchedule(context);
  const { to, s3, volumes } = schedule;
  await destinations.runWithTimeout(schedule, (destination) => checkDestination(client, destination));
  if (volumes) await checkRestic(context);
  const work: JobWork = async ({ print, warn, showProgress }) => {
    // An item that was not saved properly has a `gap`, and is reported at the end.
    const onProgress = (progress: BackupProgress) => {
      if (!("finished" in progress)) {
        const { doneBytes, totalBytes } = progress;
        showProgress({ text: describeProgress(progress), fraction: totalBytes ? doneBytes / totalBytes : undefined });
      } else if (progress.finished.gap === undefined) void print(describeOutcome(progress.finished));
    };
    showProgress({ text: "Saving the cluster's objects" });
    const { report } = await takeBackup({
      ...context,
      signal,
      destination: destinations.open(schedule, signal),
      encryption: withLowWorkFactor(schedule.encryption),
      builtIn: schedule.builtIn,
      volumes: volumes
        ? { target: { to, s3, memoryLimitBytes: volumes.memoryLimitBytes }, settings: volumes, onProgress }
        : undefined,
      withTimeLimit: (step) => destinations.runWithTimeout(schedule, step, archiveTimeoutMs),
      async onArchiveSaved({ name, bytes }) {
        await print(`${name} ${formatFileSize(bytes)}, read back and verified`);
        if (volumes) showProgress({ text: "Saving volumes" });
      },
    });
    if (report === undefined) return true;
    for (const { severity, text } of describeMissingData(report)) await (severity === "note" ? print : warn)(text);
    return overallResultOf(report) === "saved";
  };
  return { subject: `to ${to}`, work };
}
