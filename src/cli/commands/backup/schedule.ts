import { Command } from "@commander-js/extra-typings";
import type { Client } from "../../../client/client.ts";
import { BackupError } from "../../../data/backup/backup_error.ts";
import { whyPaused } from "../../../data/backup/backup_problem.ts";
import {
  type BackupSchedule,
  type BackupState,
  isSameDestination,
  keptBackupsOf,
} from "../../../data/backup/schedule.ts";
import type { ScheduleChange } from "../../../data/backup/schedule_change.ts";
import {
  findBackupState,
  findBuiltInState,
  findSchedule,
  findScheduleToReplace,
  plannedSettings,
  removeSchedule,
  setSchedule,
} from "../../../data/volumes/backup/schedule_objects.ts";
import { scheduleProblem } from "../../../kinds/batch/cron_schedule.ts";
import { backupNameIn } from "../../backup/backup_name.ts";
import { bucketHelp, isBucket, openDestination, resolveLocation, s3AccessOf } from "../../backup/destination.ts";
import { drillEgressOption } from "../../backup/drill_egress.ts";
import { type EncryptionFlags, passphraseVariable, readEncryptionKey } from "../../backup/keys.ts";
import { clientOf } from "../../backup/schedule.ts";
import { checkScheduleDirectory } from "../../backup/schedule_directory.ts";
import { keptBackupsText, printLogProblems, printResult, printSettings } from "../../backup/schedule_report.ts";
import { commandLimitOption, dumpLimitOption, memoryLimitOption } from "../../backup/volume_data.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, parseInteger } from "../../flags.ts";
import { builtInLines } from "../../status/backup_reach.ts";

const help = `
A setting that you do not mention stays as it is. The defaults apply to a new schedule. Each change starts a backup,
unless it changes only the drills.
${bucketHelp}

Examples:
  wherry backup schedule "0 3 * * *" --to /mnt/backups --keep 14
  wherry backup schedule --keep-monthly 12
  wherry backup schedule --drill "0 5 * * 0"`;

export function define(cli: Cli) {
  return new Command()
    .description("Schedule automatic backups. Without arguments, show the schedule and the result of the last backup")
    .argument("[schedule]", 'Schedule in cron format, such as "0 3 * * *" or @daily')
    .option("--to <destination>", "Directory on every server (such as a mounted share), or s3://BUCKET/PREFIX")
    .option("--keep <number>", "Number of good backups to retain (default: 7)", parseInteger)
    .option("--keep-daily <number>", "Also retain the last good backup of this many days (default: 7)", parseInteger)
    .option("--keep-weekly <number>", "Also retain the last good backup of this many weeks (default: 4)", parseInteger)
    .option(
      "--keep-monthly <number>",
      "Also retain the last good backup of this many months (default: 0)",
      parseInteger,
    )
    .option("--volumes", "Save volumes, dumps and local images (default)")
    .option("--no-volumes", "Save only the cluster's objects")
    .option("--bind-mounts", "Save the bind mounts of Compose projects (default)")
    .option("--no-bind-mounts", "Leave bind mounts out")
    .option("--drill <schedule>", "Run wherry backup drill on this schedule in cron format, such as @weekly")
    .option("--no-drill", "Run no scheduled drills (default)")
    .addOption(drillEgressOption('Let apps in drills reach HOST[:PORT] or a range, or "" for none; repeatable'))
    .option("--public-images", "Save the images that were pulled without a login (default)")
    .option("--no-public-images", "Leave those images out. A restore pulls an app's images by their digests")
    .addOption(memoryLimitOption)
    .addOption(commandLimitOption)
    .addOption(dumpLimitOption)
    .option(
      "--passphrase-file <file>",
      "Encrypt with the passphrase in this file (default: $WHERRY_BACKUP_PASSPHRASE, or a prompt)",
    )
    .option("-r, --recipient <key>", "Encrypt to this age public key (age1...); may be repeated", collect)
    .option("--release <file>", "Delete a backup that is kept beyond the policy; may be repeated", collect)
    .option("--accept-missing", "Continue although earlier backups have vanished from the destination")
    .option("--off", "Turn off the schedule, and keep its backups; a single server returns to its built-in backups")
    .addHelpText("after", help)
    .action(async (schedule, flags) => {
      const client = clientOf((await cli.session()).api);
      const retention = {
        last: flags.keep,
        daily: flags.keepDaily,
        weekly: flags.keepWeekly,
        monthly: flags.keepMonthly,
      };
      const volumeSettings = {
        bindMounts: flags.bindMounts,
        publicImages: flags.publicImages,
        memoryLimitBytes: flags.memoryLimit,
        commandLimitMs: flags.commandLimit,
        dumpLimitBytes: flags.dumpLimit,
      };
      const otherFlags = [
        flags.to,
        flags.volumes,
        flags.drill,
        flags.allowEgress,
        flags.passphraseFile,
        flags.recipient,
        flags.release,
        flags.acceptMissing,
      ];
      const specified = [schedule, ...otherFlags, ...Object.values(retention), ...Object.values(volumeSettings)];
      const hasSettings = specified.some((value) => value !== undefined);
      if (flags.off === true) {
        if (hasSettings) await cli.warn("warning: a schedule and other settings have no effect with --off");
        await removeSchedule(client);
        return cli.print("Scheduled backups are turned off.");
      }
      if (!hasSettings) return printSchedule(cli, client);
      checkValues({ schedule, "--drill": flags.drill }, retention);
      const previous = await findScheduleToReplace(client);
      if (previous === undefined && schedule === undefined)
        throw new UsageError("the cluster has no backup schedule: see wherry backup schedule --help");
      if (previous === undefined && flags.to === undefined)
        throw new UsageError("--to is required: specify a directory or s3://BUCKET/PREFIX for the backups");
      const to = flags.to === undefined ? undefined : resolveLocation(cli, flags.to);
      const s3 = to !== undefined && isBucket(to) ? await readAndTestBucketAccess(cli, to, previous) : undefined;
      if (to !== undefined && !isBucket(to) && !isSameDestination(previous?.to ?? "", to))
        await checkScheduleDirectory(cli, to);
      const change: ScheduleChange = {
        schedule,
        to,
        s3,
        retention,
        drill: flags.drill,
        drillEgress: flags.allowEgress,
        volumes: flags.volumes,
        volumeSettings,
        encryption: await readNewEncryptionKey(cli, flags, previous, schedule !== undefined && to !== undefined),
      };
      const settings = await plannedSettings(client, previous, change).catch((error: unknown) => {
        throw error instanceof BackupError ? new UsageError(error.message) : error;
      });
      const state = flags.release === undefined ? undefined : await findBackupState(client);
      const release = flags.release?.map((file) => backupNameToRelease(cli, settings.to, state, file));
      const countOf = (values: readonly unknown[]) => values.filter((value) => value !== undefined).length;
      const namesOnlyDrill = countOf(specified) === countOf([flags.drill, flags.allowEgress]);
      const actions = { release, acceptMissing: flags.acceptMissing, namesOnlyDrill };
      const stored = await setSchedule({ ...cli.env, client }, previous, settings, actions);
      await printSettings(cli, client, stored);
      if (previous !== undefined && JSON.stringify(previous.encryption) !== JSON.stringify(stored.encryption))
        await cli.warn("note: the key has changed. Keep the old one, because earlier backups need it");
      if (previous !== undefined && !isSameDestination(previous.to, stored.to))
        await cli.warn(`note: the backups in ${previous.to} stay there, and are no longer pruned`);
      if (s3?.sessionToken !== undefined)
        await cli.warn(
          "warning: AWS_SESSION_TOKEN is set. Scheduled backups fail when these temporary credentials expire: use a long-lived key",
        );
      if (release !== undefined) await cli.print(`Deleted after the next backup: ${release.join(", ")}`);
      if ((await findBackupState(client))?.paused)
        return cli.warn(`warning: backups are paused: ${whyPaused(stored.to)}`);
      if (stored.drillSetAt !== undefined) return;
      const ordinal = previous === undefined ? "first" : "next";
      await cli.print(`The ${ordinal} backup starts within a minute. To check the result, run: wherry backup schedule`);
    });
}

function checkValues(
  schedules: Readonly<Record<string, string | false | undefined>>,
  retention: Readonly<Record<string, number | undefined>>,
): void {
  for (const [name, schedule] of Object.entries(schedules)) {
    const problem = typeof schedule === "string" ? scheduleProblem(schedule) : undefined;
    if (problem !== undefined) throw new UsageError(`invalid ${name} "${schedule}": ${problem}`);
  }
  const { last = 1, ...periods } = retention;
  if (last < 1) throw new UsageError(`invalid --keep ${last}: it must be at least 1`);
  for (const [unit, count = 0] of Object.entries(periods))
    if (count < 0) throw new UsageError(`invalid --keep-${unit} ${count}: it must not be negative`);
}

/**
 * Reads the S3 settings from the environment, and lists the bucket so that a mistake is reported before the first
 * backup.
 */
async function readAndTestBucketAccess(cli: Cli, to: string, previous: BackupSchedule | undefined) {
  const environmentAccess = await s3AccessOf(cli);
  const { AWS_REGION, AWS_DEFAULT_REGION, AWS_S3_ADDRESSING_STYLE } = cli.env.environment;
  const storedAccess = previous?.s3?.endpoint === environmentAccess?.endpoint ? previous?.s3 : undefined;
  // If an environment variable is unset, `environmentAccess` contains a default for it. Prefer the schedule's stored
  // setting to that default.
  const access = environmentAccess && {
    ...environmentAccess,
    region:
      AWS_REGION || AWS_DEFAULT_REGION ? environmentAccess.region : (storedAccess?.region ?? environmentAccess.region),
    addressingStyle:
      AWS_S3_ADDRESSING_STYLE || storedAccess === undefined
        ? environmentAccess.addressingStyle
        : storedAccess.addressingStyle,
    caPem: environmentAccess.caPem ?? storedAccess?.caPem,
  };
  await (await openDestination(cli, to, access ?? previous?.s3)).list();
  return access;
}

/**
 * Returns the new encryption key, or undefined to keep the current key.
 *
 * The user may have set WHERRY_BACKUP_PASSPHRASE for another command, without meaning to change the key. The variable
 * therefore replaces an existing key only if both conditions are met:
 * - The existing key is a passphrase.
 * - The command line defines a complete schedule, with a cron expression and a destination.
 */
async function readNewEncryptionKey(
  cli: Cli,
  flags: EncryptionFlags,
  previous: BackupSchedule | undefined,
  hasScheduleAndDestination: boolean,
) {
  const hasFlag = flags.passphraseFile !== undefined || flags.recipient !== undefined;
  const hasVariable = hasScheduleAndDestination && Boolean(cli.env.environment[passphraseVariable]);
  if (previous !== undefined && !hasFlag && !(hasVariable && "passphrase" in previous.encryption)) {
    if (hasVariable)
      await cli.warn(
        `note: ${passphraseVariable} does not replace the schedule's key. To replace it, use --passphrase-file`,
      );
    return undefined;
  }
  const key = await readEncryptionKey(cli, flags);
  return "passphrase" in key ? { passphrase: key.passphrase } : { recipients: [...key.recipients] };
}

/**
 * Validates an argument of --release, and returns the backup's name. Some backups are kept for longer than the
 * retention policy requires, for example because they have the last copy of a volume. Only such a backup can be
 * released, which lets it be deleted.
 */
function backupNameToRelease(cli: Cli, to: string, state: BackupState | undefined, file: string): string {
  const name = backupNameIn(cli, to, file);
  if (isSameDestination(state?.to ?? "", to) && keptBackupsOf(state).some(({ backup }) => backup === name)) return name;
  throw new UsageError(`${name} is not kept beyond the policy: wherry backup schedule lists the backups that are`);
}

async function printSchedule(cli: Cli, client: Client): Promise<void> {
  const schedule = await findSchedule(client);
  if (schedule === undefined) {
    const builtIn = await findBuiltInState(client);
    const exception = builtIn === undefined || builtIn.obstacle !== undefined ? "" : " besides the built-in ones";
    await cli.print(`No backups are scheduled${exception}: see wherry backup schedule --help`);
    return builtIn && cli.print(`Backups: ${builtInLines(builtIn).join("\n")}`);
  }
  const state = await findBackupState(client);
  await printSettings(cli, client, schedule);
  await printResult(cli, state);
  await printLogProblems(cli, client);
  const kept = keptBackupsText(state);
  if (kept !== undefined) await cli.print(`\n${kept}`);
}
