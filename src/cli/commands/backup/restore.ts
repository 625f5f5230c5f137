import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { findListedBackup, needsServer, scheduleToRestoreFrom } from "../../backup/default_source.ts";
import { checkedScopeOf } from "../../backup/restore_flags.ts";
import { restoreOnServer } from "../../backup/restore_on_server.ts";
import {
  openRestore,
  restoreDump,
  restoreIntoDataDirectory,
  restoreNamespace,
  restoreVolumes,
} from "../../backup/restore_scopes.ts";
import { parsePointInTime } from "../../backup/restore_source.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { commaSeparated, parseDurationMs, parseInteger } from "../../flags.ts";

const examples = `
Examples:
  wherry restore /mnt/backups --data-dir /var/lib/wherry
  wherry restore /mnt/backups/wherry-20261123T120000Z.tar.gz.age --namespace shop
  wherry restore -n shop --in-place --dry-run
  wherry restore /mnt/backups --at 2d -n shop --volume data --new-name data-old
  wherry restore /mnt/backups -n shop --volume uploads --path images/logo.png --in-place
  wherry restore /mnt/backups -n shop --dump db-0 > shop.sql`;

export function define(cli: Cli) {
  return new Command()
    .description(
      "Restore an app (--namespace) or a volume (--volume) from a backup into the running cluster. On a server, without these flags, restore the whole cluster into a new data directory, from which wherry up starts; wherry up --restore does both",
    )
    .argument(
      "[source]",
      "Backup file, a name from wherry backup list, or the directory or s3://BUCKET/PREFIX that contains the backups (default: the schedule's destination, or the built-in backups)",
    )
    .option(
      "--at <time>",
      "Use the last backup up to this time, date or age, such as 2026-11-23T12:00:00Z or 2d. A database with continuous backups gets that very second (default: the newest)",
      (text) => parsePointInTime(text, cli.env.clock.now()),
    )
    .option(
      "--data-dir <dir>",
      "Empty directory to restore into (default: $WHERRY_DATA_DIR, the service's directory, or /var/lib/wherry)",
    )
    .option(
      "--volume <claim>",
      "Restore only this claim or bind mount (its path on the host), and the volumes that its workload uses with it",
    )
    .option("--path <path>", "Restore only this file or directory, relative to the root of --volume", parsePathInVolume)
    .option(
      "--in-place",
      "Replace the data of existing claims and bind mounts. Their pods are restarted, and the old data goes to the trash",
    )
    .option(
      "--timeout <duration>",
      "With --in-place, how long the app may take to serve again; 0 does not wait (default: 5m, or 0 with --volume)",
      parseDurationMs,
    )
    .option("--allow-mixed", "Restore even if other volumes of the same workload keep newer data")
    .option("--allow-second-writer", "Re-create a workload even if another one now writes to its data")
    .option("--allow-new-users", "Continue if the namespace was created again and has other users")
    .option("--from-other-cluster", "With --in-place, allow another cluster's backup to replace data")
    .option("--dry-run", "Show which cluster and time each item would come from, and change nothing")
    .option("--new-name <name>", "Restore the namespace, or the claim of --volume, under this name")
    .option("--no-quarantine", "Let a copy reach outside services, run its CronJobs and raise alerts at once")
    .option("--practice", "Start the restored cluster in quarantine, because the original goes on")
    .option("--map-node <old=new>", "Restore the volumes of node OLD onto node NEW; repeatable", commaSeparated)
    .option("--dump <pod>", "Write the saved dump of this pod or Compose service to standard output")
    .option("--no-volumes", "Restore only the objects, without volume data and images")
    .option("--allow-empty", "Start a claim or bind mount empty if its data is gone and not in the backup")
    .option(
      "--revision <number>",
      "Restore the objects at an earlier revision that the backup contains (default: the latest)",
      parseInteger,
    )
    .option(
      "--passphrase-file <file>",
      "Decrypt with the passphrase in this file (default: $WHERRY_BACKUP_PASSPHRASE, or a prompt)",
    )
    .option("-i, --identity <file>", "Decrypt with the age private key in this file")
    .option("--recover-key", "If the backup's .restic-key file is lost, use the copy of that key in the archive")
    .addOption(new Option("--starting", "Set by wherry up --restore").hideHelp())
    .addHelpText("after", examples)
    .action(async (source, flags) => {
      const scope = checkedScopeOf(cli, flags);
      if (scope === "cluster") {
        if (source !== undefined) return restoreIntoDataDirectory(cli, source, flags);
        throw new UsageError("name the app to restore with -n, or the backups from which to restore a whole cluster");
      }
      const restore = { namespace: restoreNamespace, volume: restoreVolumes, dump: restoreDump }[scope];
      const run = async () => {
        const listed = source === undefined ? undefined : await findListedBackup(cli, source);
        if (source !== undefined && listed === undefined) return restore(await openRestore(cli, source, flags));
        if (listed !== undefined && flags.at !== undefined)
          throw new UsageError("--at chooses a backup: omit either it or the backup's name");
        const schedule = listed?.schedule ?? (await scheduleToRestoreFrom(cli, flags.at));
        if (await needsServer(cli, schedule)) return restoreOnServer(cli, schedule, flags, listed?.name);
        const location = listed === undefined ? schedule.to : `${schedule.to}/${listed.name}`;
        return restore(await openRestore(cli, location, { ...flags, schedule }));
      };
      if (!(await run())) throw new ExitError(1);
    });
}

function parsePathInVolume(text: string): string {
  const parts = text.split("/").filter((part) => part !== "" && part !== ".");
  if (parts.length > 0 && !parts.includes("..")) return parts.join("/");
  throw new InvalidArgumentError('It must be a file or directory inside the volume, without "..".');
}
