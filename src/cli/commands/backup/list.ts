import { Command } from "@commander-js/extra-typings";
import { readList } from "../../../client/rest/object.ts";
import { isFutureBackup } from "../../../data/backup/future.ts";
import { isExtraBackup, isIncompleteBackup, parseBackupName, releaseNamespaceOf } from "../../../data/backup/names.ts";
import { listBackups } from "../../../data/backup/save.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { formatFileSize } from "../../../lib/byte_size.ts";
import { ageOf } from "../../../lib/duration.ts";
import { checkClientSees, openDestination } from "../../backup/destination.ts";
import { drillTable } from "../../backup/drill_report.ts";
import { runningBackupsAmong } from "../../backup/running_backups.ts";
import { findBackupState, findScheduleInUse } from "../../backup/schedule.ts";
import { keptBackupsText } from "../../backup/schedule_report.ts";
import { backupAgeTable, readVolumeAges } from "../../backup/volume_ages.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { eventsOption } from "../../output/events.ts";
import { alignTabs, kubectlDescribeTabStops } from "../../output/tab_writer.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

const kindOf = (name: string): "fork" | "extra" | "full" =>
  parseBackupName(name)?.fork ? "fork" : isExtraBackup(name) ? "extra" : "full";

export function define(cli: Cli) {
  return new Command()
    .description("List the backups in a directory or S3 bucket, newest first")
    .argument("[destination]", "Local directory or s3://BUCKET/PREFIX (default: the schedule's destination)")
    .option("--volumes", "List only the cluster's volumes, with the age of each one's last good backup")
    .addOption(eventsOption("listed"))
    .addHelpText("after", "\nExample:\n  wherry backup list /mnt/backups")
    .action(async (destinationArgument, { volumes }) => {
      const readVolumes = async () => readVolumeAges((await connectVolumeCluster(cli)).client);
      const volumeTable = async () => backupAgeTable(await readVolumes(), cli.env.clock.now());
      if (volumes && destinationArgument !== undefined)
        throw new UsageError("--volumes lists the cluster's volumes, in any destination: omit the destination");
      if (volumes && cli.events) return cli.events.setResult({ volumes: await readVolumes() });
      if (volumes) return cli.print((await volumeTable()) ?? "The cluster has no volumes.");
      const schedule =
        destinationArgument === undefined ? await findScheduleInUse((await cli.session()).api) : undefined;
      const location = destinationArgument ?? schedule?.to;
      if (location === undefined)
        throw new UsageError(
          "no destination given, and the cluster has no backup schedule: use wherry backup list DIRECTORY",
        );
      await checkClientSees(cli, location);
      const destination = await openDestination(cli, location, schedule?.s3);
      const backups = await listBackups(destination);
      if (backups.length === 0 && !cli.events) return cli.print(`There are no backups in ${destination.name}.`);
      const now = cli.env.clock.now();
      const files = (await destination.list()).map(({ name }) => name);
      const running = await runningBackupsAmong(cli, files);
      const isIncomplete = (name: string) => !running.includes(name) && isIncompleteBackup(name, files);
      if (cli.events) {
        const items = backups.map(({ name, created, bytes }) => ({
          name,
          created,
          bytes,
          kind: kindOf(name),
          running: running.includes(name),
          incomplete: isIncomplete(name),
        }));
        return cli.events.setResult({
          destination: destination.name,
          items,
          ...(schedule && { volumes: await readVolumes() }),
        });
      }
      const remarkOn = (name: string) => {
        const fork = parseBackupName(name)?.fork?.fork;
        const released = releaseNamespaceOf(name);
        if (released !== undefined) return ` (not a full backup: taken before a deploy in ${released})`;
        if (fork !== undefined) return ` (not a full backup: taken for the fork ${fork})`;
        if (running.includes(name)) return " (running)";
        if (isFutureBackup(name, now)) return " (dated in the future: restored only if you name it)";
        if (isIncomplete(name)) return " (INCOMPLETE: wherry backup verify shows what it lacks)";
        return isExtraBackup(name) ? " (extra: taken for continuous backups, without dumps)" : "";
      };
      const lines = backups.map(
        ({ name, created, bytes }) => `${name}\t${formatFileSize(bytes)}\t${ageOf(created, now)}${remarkOn(name)}`,
      );
      await cli.print(alignTabs(["NAME\tSIZE\tAGE", ...lines].join("\n"), kubectlDescribeTabStops));
      const keptBackupsNote = schedule && keptBackupsText(await findBackupState((await cli.session()).api));
      if (keptBackupsNote !== undefined) await cli.warn(`\n${keptBackupsNote}`);
      // Print the age of each volume's last backup to stderr, because scripts parse stdout. Skip this if the user named
      // a destination, because the ages come from the cluster, and that form of the command must work without a
      // cluster.
      const table = destinationArgument === undefined ? await volumeTable() : undefined;
      if (table !== undefined) await cli.warn(`\n${table}`);
      if (destinationArgument === undefined) {
        const drills = drillTable(await readList((await cli.session()).api, namespaceKind, undefined), now);
        if (drills !== undefined) await cli.warn(`\n${drills}`);
      } else if (cli.env.terminal.outputIsTerminal)
        await cli.warn("\nFor the age of each volume's last good backup, run: wherry backup list --volumes");
    });
}
