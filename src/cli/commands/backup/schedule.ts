import { Command } from "@commander-js/extra-typings";
import { BackupError } from "../../../backup/backup_error.ts";
import { backupProblem } from "../../../backup/backup_problem.ts";
import { type BackupSchedule, scheduleIdOf } from "../../../backup/schedule.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { uuid } from "../../../env/random.ts";
import { scheduleProblem } from "../../../kinds/batch/cron_schedule.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { bucketHelp, isBucket, openDestination, resolveLocation, s3AccessOf } from "../../backup/destination.ts";
import { readEncryptionKey } from "../../backup/keys.ts";
import {
  findBackupState,
  findSchedule,
  schedulePath,
  statePath,
  writeBackupState,
  writeSchedule,
} from "../../backup/schedule.ts";
import type { Cli } from "../../cli.ts";
import type { ApiConnection } from "../../client/api_connection.ts";
import { UsageError } from "../../errors.ts";
import { collect, parseInteger } from "../../flags.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Schedule automatic backups. Without arguments, show the schedule and the result of the last backup")
    .argument("[schedule]", 'Schedule in cron format, such as "0 3 * * *" or @daily')
    .option("--to <destination>", "Directory on every server (such as a mounted share), or s3://BUCKET/PREFIX")
    .option("--keep <number>", "Number of this schedule's backups to retain", parseInteger, 7)
    .option(
      "--passphrase-file <file>",
      "Encrypt with the passphrase in this file (default: $WHERRY_BACKUP_PASSPHRASE, or a prompt)",
    )
    .option("-r, --recipient <key>", "Encrypt to this age public key (age1...); may be repeated", collect)
    .option("--off", "Turn off scheduled backups; existing backups are not deleted")
    .addHelpText("after", `${bucketHelp}\n\nExample:\n  wherry backup schedule "0 3 * * *" --to /mnt/backups --keep 14`)
    .action(async (schedule, { to, keep, off, ...flags }) => {
      const { api } = await cli.session();
      if (off === true) {
        for (const path of [schedulePath, statePath]) await remove(api, path);
        return cli.print("Scheduled backups are turned off.");
      }
      if (schedule === undefined) return show(cli, api);
      const problem = scheduleProblem(schedule);
      if (problem !== undefined) throw new UsageError(`invalid schedule "${schedule}": ${problem}`);
      if (to === undefined)
        throw new UsageError("--to is required: specify a directory or s3://BUCKET/PREFIX for the backups");
      if (keep < 1) throw new UsageError(`invalid --keep ${keep}: it must be at least 1`);
      const s3 = isBucket(to) ? await s3AccessOf(cli) : undefined;
      // Now rather than at three in the morning. A folder is the servers'.
      if (isBucket(to)) await (await openDestination(cli, to)).list();
      const encryption = await readEncryptionKey(cli, flags);
      const set = rfc3339(cli.env.clock.now());
      const location = resolveLocation(cli, to);
      const before = await findSchedule(api).catch((error: unknown) => {
        // An unreadable schedule is replaced.
        if (!(error instanceof BackupError)) throw error;
        return undefined;
      });
      const wanted: BackupSchedule = {
        version: 1,
        id: before === undefined ? uuid(cli.env.random) : scheduleIdOf(before),
        adopted: before?.to === location ? before.adopted : undefined,
        set,
        schedule,
        to: location,
        keep,
        seal:
          "passphrase" in encryption
            ? { passphrase: encryption.passphrase }
            : { recipients: [...encryption.recipients] },
        ...(s3 === undefined ? {} : { s3 }),
      };
      await writeBackupState(api, { set, to: location, due: set });
      await writeSchedule(api, wanted);
      if (s3?.sessionToken !== undefined)
        await cli.warn(
          "warning: AWS_SESSION_TOKEN is set. Scheduled backups fail when these temporary credentials expire: use a long-lived key",
        );
      await cli.print("The first backup starts within a minute. To check the result, run: wherry backup schedule");
    });
}

async function show(cli: Cli, api: ApiConnection): Promise<void> {
  const schedule = await findSchedule(api);
  if (schedule === undefined) return cli.print("No backups are scheduled: see wherry backup schedule --help");
  const state = await findBackupState(api);
  await cli.print(`"${schedule.schedule}" to ${schedule.to}, the ${schedule.keep} newest are kept`);
  const problem = state && backupProblem(state, cli.env.clock.now());
  if (problem !== undefined) return cli.print(problem);
  await cli.print(
    state?.last === undefined ? "no backup taken yet" : `last: ${state.last} (${state.file}), next: ${state.due}`,
  );
  if (state?.pruneProblem !== undefined) await cli.warn(`warning: cannot delete old backups: ${state.pruneProblem}`);
  if (state?.unadopted !== undefined)
    await cli.warn(
      `note: backups from before a restore or from an earlier schedule are not pruned (${state.unadopted} found). To include them: wherry backup adopt`,
    );
}

async function remove(api: ApiConnection, path: string): Promise<void> {
  await api.json({ method: "DELETE", path }).catch((error: unknown) => {
    if (!isNotFound(error)) throw error;
  });
}
