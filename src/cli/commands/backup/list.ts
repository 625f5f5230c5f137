import { Command } from "@commander-js/extra-typings";
import { readList } from "../../../client/rest/object.ts";
import { BackupError } from "../../../data/backup/backup_error.ts";
import { isFutureBackup } from "../../../data/backup/future.ts";
import { isExtraBackup, isIncompleteBackup, parseBackupName, releaseNamespaceOf } from "../../../data/backup/names.ts";
import { listBackups, type StoredBackup } from "../../../data/backup/save.ts";
import type { BackupSchedule } from "../../../data/backup/schedule.ts";
import { findBuiltInSchedule } from "../../../data/volumes/backup/schedule_objects.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { formatFileSize } from "../../../lib/byte_size.ts";
import { ageOf } from "../../../lib/duration.ts";
import { listedIn, listOnServer, needsServer } from "../../backup/default_source.ts";
import { checkClientSees, openDestination } from "../../backup/destination.ts";
import { drillTable } from "../../backup/drill_report.ts";
import { runningBackupsAmong } from "../../backup/running_backups.ts";
import { clientOf, findBackupState, findBuiltInState, findScheduleInUse } from "../../backup/schedule.ts";
import { keptBackupsText } from "../../backup/schedule_report.ts";
import { backupAgeTable, readVolumeAges } from "../../backup/volume_ages.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { eventsOption } from "../../output/events.ts";
import { alignTabs, kubectlDescribeTabStops } from "../../output/tab_writer.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

const kindOf = (name: string): "fork" | "extra" | "full" =>
  parseBackupName(name)?.fork ? "fork" : isExtraBackup(name) ? "extra" : "full";

interface ListedItem extends StoredBackup {
  readonly kind: ReturnType<typeof kindOf>;
  readonly running: boolean;
  readonly incomplete: boolean;
}

async function listHere(cli: Cli, location: string, s3: BackupSchedule["s3"]) {
  await checkClientSees(cli, location);
  const destination = await openDestination(cli, location, s3);
  const backups = await listBackups(destination);
  const files = (await destination.list()).map(({ name }) => name);
  const unfinished = backups.length === 0 ? [] : await runningBackupsAmong(cli, files);
  const items = backups.map(({ name, created, bytes }): ListedItem => {
    const running = unfinished.includes(name);
    return {
      name,
      created,
      bytes,
      kind: kindOf(name),
      running,
      incomplete: !running && isIncompleteBackup(name, files),
    };
  });
  return { destination: destination.name, items };
}

/** The server leaves out the backups that are still running. */
async function listRemotely(cli: Cli, { to: destination, builtIn }: BackupSchedule) {
  const listing = await listOnServer(cli);
  const backups = listedIn(listing, builtIn !== undefined);
  const problem = builtIn === undefined ? listing.destinationProblem : undefined;
  if (problem !== undefined && backups.length === 0) throw new BackupError(problem);
  const items = backups.map(
    ({ name, created, bytes, isIncomplete = false }): ListedItem => ({
      name,
      created,
      bytes,
      kind: kindOf(name),
      running: false,
      incomplete: isIncomplete,
    }),
  );
  return { destination, items };
}

/** Beside the owner's schedule, the state of the built-in backups is deleted with the last of them. */
async function mentionBuiltInBackups(cli: Cli): Promise<void> {
  const state = await findBuiltInState((await cli.session()).api);
  if (state === undefined) return;
  await cli.warn(`\nEarlier built-in backups are in ${state.to}. To list them, run: wherry backup list ${state.to}`);
}

/** A named directory must also be listed without a cluster, so only one that this host cannot read is looked up. */
async function findBuiltInAt(cli: Cli, location: string): Promise<BackupSchedule | undefined> {
  if (!location.startsWith("/") || !location.endsWith("-backups") || !(await needsServer(cli, { to: location })))
    return undefined;
  const find = async () => findBuiltInSchedule(clientOf((await cli.session()).api));
  const builtIn = await find().catch(() => undefined);
  return builtIn?.to === location ? builtIn : undefined;
}

async function noDestinationError(cli: Cli): Promise<UsageError> {
  const obstacle = (await findBuiltInState((await cli.session()).api))?.obstacle;
  const note = obstacle === undefined ? "" : `. The built-in backups do not run, because ${obstacle}, and none is left`;
  return new UsageError(
    `no destination given, and the cluster has no backup schedule: use wherry backup list DIRECTORY${note}`,
  );
}

export function define(cli: Cli) {
  return new Command()
    .description("List the backups in a directory or S3 bucket, newest first")
    .argument(
      "[destination]",
      "Local directory or s3://BUCKET/PREFIX (default: the schedule's destination, or the built-in backups)",
    )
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
      if (location === undefined) throw await noDestinationError(cli);
      const known = schedule ?? (await findBuiltInAt(cli, location));
      const isRemote = known !== undefined && (await needsServer(cli, known));
      const { destination, items } = isRemote
        ? await listRemotely(cli, known)
        : await listHere(cli, location, schedule?.s3);
      if (cli.events)
        return cli.events.setResult({ destination, items, ...(schedule && { volumes: await readVolumes() }) });
      const isOwnSchedule = schedule !== undefined && schedule.builtIn === undefined;
      if (items.length === 0) {
        await cli.print(`There are no backups in ${destination}.`);
        if (isOwnSchedule) await mentionBuiltInBackups(cli);
        return;
      }
      const now = cli.env.clock.now();
      const remarkOn = ({ name, running, incomplete }: ListedItem) => {
        const fork = parseBackupName(name)?.fork?.fork;
        const released = releaseNamespaceOf(name);
        if (released !== undefined) return ` (not a full backup: taken before a deploy in ${released})`;
        if (fork !== undefined) return ` (not a full backup: taken for the fork ${fork})`;
        if (running) return " (running)";
        if (isFutureBackup(name, now)) return " (dated in the future: restored only if you name it)";
        if (incomplete) return " (INCOMPLETE: wherry backup verify shows what it lacks)";
        return isExtraBackup(name) ? " (extra: taken for continuous backups, without dumps)" : "";
      };
      const lines = items.map(
        (item) => `${item.name}\t${formatFileSize(item.bytes)}\t${ageOf(item.created, now)}${remarkOn(item)}`,
      );
      await cli.print(alignTabs(["NAME\tSIZE\tAGE", ...lines].join("\n"), kubectlDescribeTabStops));
      if (isOwnSchedule) await mentionBuiltInBackups(cli);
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
