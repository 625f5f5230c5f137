import { Command } from "@commander-js/extra-typings";
import { backupProblem } from "../../../backup/backup_problem.ts";
import { describeRetention, retentionFields } from "../../../backup/retention.ts";
import type { BackupSchedule } from "../../../backup/schedule.ts";
import type { ApiConnection } from "../../../client/rest/api_connection.ts";
import { scheduleProblem } from "../../../kinds/batch/cron_schedule.ts";
import { findReplacedSchedule, removeSchedule, setSchedule } from "../../../volumes/backup/schedule_objects.ts";
import { bucketHelp, isBucket, openDestination, resolveLocation, s3AccessOf } from "../../backup/destination.ts";
import { readEncryptionKey } from "../../backup/keys.ts";
import { clientOf, findBackupState, findSchedule } from "../../backup/schedule.ts";
import { memoryLimitOption } from "../../backup/volume_data.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, parseInteger } from "../../flags.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Schedule automatic backups. Without arguments, show the schedule and the result of the last backup")
    .argument("[schedule]", 'Schedule in cron format, such as "0 3 * * *" or @daily')
    .option("--to <destination>", "Directory on every server (such as a mounted share), or s3://BUCKET/PREFIX")
    .option("--keep <number>", "Number of this schedule's backups to retain", parseInteger, 7)
    .option("--keep-daily <number>", "Also retain the last backup of this many days", parseInteger, 0)
    .option("--keep-weekly <number>", "Also retain the last backup of this many weeks", parseInteger, 0)
    .option("--keep-monthly <number>", "Also retain the last backup of this many months", parseInteger, 0)
    .option(
      "--volumes",
      "Save volumes and local images (default for a new schedule); alone, change the current schedule",
    )
    .option("--no-volumes", "Save only the cluster's objects")
    .addOption(memoryLimitOption)
    .option(
      "--passphrase-file <file>",
      "Encrypt with the passphrase in this file (default: $WHERRY_BACKUP_PASSPHRASE, or a prompt)",
    )
    .option("-r, --recipient <key>", "Encrypt to this age public key (age1...); may be repeated", collect)
    .option("--off", "Turn off scheduled backups; existing backups are not deleted")
    .addHelpText("after", `${bucketHelp}\n\nExample:\n  wherry backup schedule "0 3 * * *" --to /mnt/backups --keep 14`)
    .action(
      async (
        schedule,
        { to, keep, keepDaily, keepWeekly, keepMonthly, volumes, memoryLimit, off, ...flags },
        command,
      ) => {
        const { api } = await cli.session();
        if (off === true) {
          await removeSchedule(clientOf(api));
          return cli.print("Scheduled backups are turned off.");
        }
        if (schedule === undefined) {
          const isChange = volumes !== undefined || memoryLimit !== undefined;
          const given = (name: string) => command.getOptionValueSource(name) === "cli";
          const needsSchedule = ["keepDaily", "keepWeekly", "keepMonthly", ...(isChange ? scheduleFlags : [])];
          if (needsSchedule.some(given))
            throw new UsageError(
              'these flags need the schedule too: wherry backup schedule "0 3 * * *" --to DESTINATION ...',
            );
          return isChange ? changeVolumes(cli, api, volumes, memoryLimit) : show(cli, api);
        }
        const problem = scheduleProblem(schedule);
        if (problem !== undefined) throw new UsageError(`invalid schedule "${schedule}": ${problem}`);
        if (to === undefined)
          throw new UsageError("--to is required: specify a directory or s3://BUCKET/PREFIX for the backups");
        if (keep < 1) throw new UsageError(`invalid --keep ${keep}: it must be at least 1`);
        const policy = { last: keep, daily: keepDaily, weekly: keepWeekly, monthly: keepMonthly };
        for (const [unit, count] of Object.entries(policy))
          if (count < 0) throw new UsageError(`invalid --keep-${unit} ${count}: it must not be negative`);
        const s3 = isBucket(to) ? await s3AccessOf(cli) : undefined;
        // Check a bucket now, before the first backup. A directory is on the servers, so the CLI cannot check it.
        if (isBucket(to)) await (await openDestination(cli, to)).list();
        const encryption = await readEncryptionKey(cli, flags);
        const client = clientOf(api);
        const before = await findReplacedSchedule(client);
        const wanted = {
          schedule,
          to: resolveLocation(cli, to),
          ...retentionFields(policy),
          volumes: volumeSettings(before === undefined ? {} : before.volumes, volumes, memoryLimit),
          seal:
            "passphrase" in encryption
              ? { passphrase: encryption.passphrase }
              : { recipients: [...encryption.recipients] },
          ...(s3 === undefined ? {} : { s3 }),
        };
        await setSchedule({ ...cli.env, client }, before, wanted);
        if (wanted.volumes === undefined) await cli.warn(withoutVolumes);
        if (s3?.sessionToken !== undefined)
          await cli.warn(
            "warning: AWS_SESSION_TOKEN is set. Scheduled backups fail when these temporary credentials expire: use a long-lived key",
          );
        await cli.print("The first backup starts within a minute. To check the result, run: wherry backup schedule");
      },
    );
}

const scheduleFlags = ["to", "keep", "passphraseFile", "recipient"];
const withoutVolumes = "warning: this schedule does not save volume data. To add it: wherry backup schedule --volumes";

/** A setting whose flag is not given stays as it is. */
function volumeSettings(
  before: BackupSchedule["volumes"],
  wanted: boolean | undefined,
  memoryLimitBytes: number | undefined,
): BackupSchedule["volumes"] {
  const settings = wanted === undefined ? before : wanted && (before || {});
  if (memoryLimitBytes === undefined) return settings;
  if (settings) return { memoryLimitBytes };
  throw new UsageError("--memory-limit has no effect on a schedule without volumes: add --volumes");
}

async function changeVolumes(cli: Cli, api: ApiConnection, wanted: boolean | undefined, memoryLimitBytes?: number) {
  const before = await findSchedule(api);
  if (before === undefined)
    throw new UsageError("the cluster has no backup schedule: see wherry backup schedule --help");
  const volumes = volumeSettings(before.volumes, wanted, memoryLimitBytes);
  await setSchedule({ ...cli.env, client: clientOf(api) }, before, { ...before, volumes });
  await cli.print(
    `The schedule saves ${volumes ? "volume data" : "only objects"}. The next backup starts within a minute.`,
  );
}

async function show(cli: Cli, api: ApiConnection): Promise<void> {
  const schedule = await findSchedule(api);
  if (schedule === undefined) return cli.print("No backups are scheduled: see wherry backup schedule --help");
  const state = await findBackupState(api);
  await cli.print(`"${schedule.schedule}" to ${schedule.to}, ${describeRetention(schedule)} are kept`);
  if (schedule.volumes === undefined) await cli.warn(withoutVolumes);
  const problem = state && backupProblem(state, cli.env.clock.now());
  if (problem !== undefined) return cli.print(problem);
  await cli.print(
    state?.last === undefined ? "no backup taken yet" : `last: ${state.last} (${state.file}), next: ${state.due}`,
  );
  if (state?.checked !== undefined) await cli.print(`volume data was last read back: ${state.checked}`);
  if (state?.volumeProblem !== undefined)
    await cli.warn(`WARNING: the last backup is INCOMPLETE: ${state.volumeProblem}`);
  if (state?.checkProblem !== undefined)
    await cli.warn(`WARNING: volume data cannot be read back: ${state.checkProblem}`);
  if (state?.pruneProblem !== undefined) await cli.warn(`warning: cannot delete old backups: ${state.pruneProblem}`);
  if (state?.unadopted !== undefined)
    await cli.warn(
      `note: backups from before a restore or from an earlier schedule are not pruned (${state.unadopted} found). To include them: wherry backup adopt`,
    );
}
