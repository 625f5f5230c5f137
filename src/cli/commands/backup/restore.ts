import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { findLocalNode } from "../../../cluster/installation/local_node.ts";
import { BackupError } from "../../../data/backup/backup_error.ts";
import { keyFileName } from "../../../data/backup/names.ts";
import { objectNamesInBackup, readNamespaceFromBackup } from "../../../data/backup/objects.ts";
import { checkHasNoCluster } from "../../../data/backup/restore.ts";
import type { RestoreContext } from "../../../data/volumes/restore/context.ts";
import { parseNodeMap } from "../../../data/volumes/restore/node_map.ts";
import { findOtherReleases } from "../../../data/volumes/restore/other_releases.ts";
import { planDataRestore, UnknownClaimError } from "../../../data/volumes/restore/plan_data.ts";
import { BackupDataReader } from "../../../data/volumes/restore/restore_data.ts";
import {
  describeNamespacePlan,
  planNamespaceRestore,
  previewObjects,
  runNamespacePlan,
} from "../../../data/volumes/restore/restore_namespace.ts";
import { describePlan, readBackupOrigin, readClusterUid, runPlan } from "../../../data/volumes/restore/run_plan.ts";
import { dnsLabelProblems, dnsSubdomainProblems } from "../../../kinds/machinery/names.ts";
import { restoreCluster } from "../../backup/restore_cluster.ts";
import { createRestoreContext } from "../../backup/restore_context.ts";
import { restoreAndCheckApps } from "../../backup/restore_in_place.ts";
import { type OpenedSource, openSource, parsePointInTime } from "../../backup/restore_source.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { commaSeparated, parseDurationMs, parseInteger } from "../../flags.ts";
import { rejectEmptyNamespace } from "../../global_flags.ts";
import { absolutePath, baseName } from "../../path.ts";

const examples = `
Examples:
  wherry restore /mnt/backups --data-dir /var/lib/wherry
  wherry restore /mnt/backups/wherry-20261123T120000Z.tar.gz.age --namespace shop
  wherry restore /mnt/backups -n shop --in-place --dry-run
  wherry restore /mnt/backups --at 2d -n shop --volume data --new-name data-old
  wherry restore /mnt/backups -n shop --volume uploads --path images/logo.png --in-place
  wherry restore /mnt/backups -n shop --dump db-0 > shop.sql`;

type Scope = "cluster" | "namespace" | "volume" | "dump";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Restore a backup into a new data directory, from which wherry up starts the first server; wherry up --restore does both. With --namespace or --volume, restore into the running cluster instead",
    )
    .argument("<source>", "Backup file, or the directory or s3://BUCKET/PREFIX that contains the backups")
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
    .action(async (sourceArgument, flags) => {
      const { env } = cli;
      const { volume, dump, revision, inPlace = false } = flags;
      rejectEmptyNamespace(cli.flags);
      const scope = scopeOf(cli, flags);
      checkFlags(scope, flags);
      if (scope === "cluster") {
        if (flags.dataDir === "") throw new UsageError("--data-dir is empty: specify the directory to restore into");
        const dataDir = absolutePath(env.workingDirectory, flags.dataDir ?? (await findLocalNode(env)).dataDir);
        await checkHasNoCluster(env.disk, dataDir);
        return restoreCluster(cli, await openSource(cli, sourceArgument, flags), { ...flags, dataDir });
      }
      // Fail on a bad kubeconfig before prompting for a passphrase.
      const { namespace } = await cli.session();
      const context = await createRestoreContext(cli);
      const opened = await openSource(cli, sourceArgument, flags, await readClusterUid(context.client));
      const { source, data } = await openVolumeData(context, opened, namespace, flags);
      if (inPlace && source.skipsExtraBackups && !objectNamesInBackup(source.backup, "namespaces").includes(namespace))
        throw new BackupError(
          `${namespace} is not in the last scheduled backup. If it has continuous backups, add --at and a time that wherry status shows, or --at 0s for the newest`,
        );
      const { backup } = source;
      const show = flags.dryRun ? cli.print : cli.warn;
      if (scope === "namespace" && (data !== undefined || !(inPlace || flags.mapNode))) {
        const options = { ...flags, data };
        const plan = await planNamespaceRestore(context, backup, namespace, revision, options);
        if (!flags.dryRun) {
          const restore = () => runNamespacePlan(context, plan, options);
          if (await (inPlace ? restoreAndCheckApps(cli, plan, restore, flags.timeout) : restore())) return;
          throw new ExitError(1);
        }
        const { created } = await previewObjects(context.client, plan);
        for (const line of [...describeNamespacePlan(plan), ...created.map((name) => `${name} will be created`)])
          await show(line);
        return;
      }
      if (data === undefined)
        throw new BackupError(
          `${source.path} has NO VOLUME DATA, so nothing was restored: it was made without volumes, or ${keyFileName(baseName(source.path))} is missing beside it`,
        );
      const origin = await readBackupOrigin(context.client, backup);
      if (dump !== undefined) {
        const chosenDump = data.dumpOf(namespace, dump);
        await show(`${origin.text}\nThe dump is of ${chosenDump.time} (${chosenDump.backup})`);
        for (const warning of chosenDump.warnings) await show(`WARNING: pod ${dump}: ${warning}`);
        if (!flags.dryRun) for await (const chunk of await data.readDump(chosenDump)) await env.terminal.write(chunk);
        return;
      }
      const plan = await planDataRestore(
        context,
        data,
        { ...flags, namespace, claim: volume },
        origin.otherClusterUid,
      ).catch((error: unknown) => {
        throw error instanceof UnknownClaimError ? new UsageError(error.message) : error;
      });
      const isSaved = objectNamesInBackup(backup, "namespaces", revision).includes(namespace);
      const replacesVolume = inPlace && isSaved && flags.path === undefined && flags.newName === undefined;
      const saved = replacesVolume ? readNamespaceFromBackup(backup, namespace, revision, env.random).objects : [];
      const others = replacesVolume ? await findOtherReleases(context.client, namespace, saved, plan) : [];
      const warnings = others.flatMap(({ warning }) => (warning ? `WARNING: ${warning}` : []));
      for (const line of [origin.text, ...describePlan(plan), ...warnings]) await show(line);
      if (flags.dryRun) return;
      const restore = async () => {
        await runPlan(context, data, plan);
        for (const line of others.flatMap(({ advice }) => advice)) await cli.warn(line);
        return true;
      };
      const outline = { namespace, dataPlan: plan, otherReleases: others };
      if (!(await (flags.timeout ? restoreAndCheckApps(cli, outline, restore, flags.timeout) : restore())))
        throw new ExitError(1);
    });
}

interface DataFlags {
  readonly mapNode?: readonly string[] | undefined;
  readonly revision?: number | undefined;
  readonly volume?: string | undefined;
  readonly dump?: string | undefined;
}

/**
 * Opens the volume data of a backup. If the namespace or PVC was deleted before the backup was taken, prints a warning
 * and switches to the last backup that contains the data, if possible.
 */
async function openVolumeData(
  context: RestoreContext,
  source: OpenedSource,
  namespace: string,
  flags: DataFlags,
): Promise<{ readonly source: OpenedSource; readonly data: BackupDataReader | undefined }> {
  const { mapNode = [], revision, volume, dump } = flags;
  const data = await BackupDataReader.open(
    context,
    source,
    parseNodeMap(mapNode, objectNamesInBackup(source.backup, "nodes", revision)),
  );
  const earlierBackup = dump === undefined ? data?.earlierBackupFor(namespace, volume, revision) : undefined;
  if (earlierBackup === undefined) return { source, data };
  const item = volume?.startsWith("/") ? `path ${volume}` : `claim ${namespace}/${volume}`;
  const problem = `${baseName(source.path)} has no ${volume === undefined ? `namespace ${namespace}` : item}`;
  await context.warn(`WARNING: ${problem}. The last backup with its data is ${earlierBackup}`);
  if (source.openOther === undefined || revision !== undefined) return { source, data };
  return openVolumeData(context, await source.openOther(earlierBackup), namespace, flags);
}

type Flags = Readonly<Record<string, unknown>> & { readonly newName?: string };

function scopeOf(cli: Cli, { volume, dump }: Flags): Scope {
  if (dump !== undefined) return "dump";
  if (volume !== undefined) return "volume";
  return cli.flags.namespace === undefined ? "cluster" : "namespace";
}

/** The restore scopes in which each flag is allowed, and the explanation to print if it is used in another scope. */
const flagRules: readonly (readonly [key: string, flag: string, scopes: readonly Scope[], rule: string])[] = [
  ["dataDir", "--data-dir", ["cluster"], "a namespace or volume is restored into the running cluster"],
  ["volume", "--volume", ["volume"], "a dump belongs to a pod"],
  ["path", "--path", ["volume"], "it requires --volume"],
  ["inPlace", "--in-place", ["namespace", "volume"], "it requires --namespace or --volume"],
  ["timeout", "--timeout", ["namespace", "volume"], "it requires --namespace or --volume"],
  ["allowMixed", "--allow-mixed", ["namespace", "volume"], "it requires --namespace or --volume"],
  ["allowSecondWriter", "--allow-second-writer", ["namespace"], "it requires --namespace, without --volume"],
  ["allowNewUsers", "--allow-new-users", ["namespace"], "it requires --namespace, without --volume"],
  ["fromOtherCluster", "--from-other-cluster", ["namespace", "volume"], "it requires --namespace or --volume"],
  ["dryRun", "--dry-run", ["namespace", "volume", "dump"], "it requires --namespace, --volume or --dump"],
  ["newName", "--new-name", ["namespace", "volume"], "it requires --namespace or --volume"],
  ["allowEmpty", "--allow-empty", ["namespace"], "it requires --namespace, without --volume"],
  ["mapNode", "--map-node", ["cluster", "namespace", "volume"], "a dump is not written to a node"],
  ["revision", "--revision", ["cluster", "namespace", "volume"], "a dump has no revisions"],
];

function checkFlags(scope: Scope, flags: Flags): void {
  for (const [key, flag, scopes, rule] of flagRules)
    if (flags[key] !== undefined && !scopes.includes(scope))
      throw new UsageError(
        scope === "cluster"
          ? `${flag} cannot be used here: ${rule}`
          : `--${scope} and ${flag} cannot be used together: ${rule}`,
      );
  const flagNeedingData =
    scope === "volume" || scope === "dump"
      ? `--${scope}`
      : (flags.inPlace && "--in-place") || (flags.recoverKey && "--recover-key");
  if (flags.volumes === false && flagNeedingData)
    throw new UsageError(`--no-volumes and ${flagNeedingData} cannot be used together`);
  if (flags.fromOtherCluster && !flags.inPlace)
    throw new UsageError("--from-other-cluster requires --in-place: a restore that replaces nothing needs neither");
  if (flags.timeout !== undefined && !flags.inPlace)
    throw new UsageError("--timeout requires --in-place: no other restore waits for the app");
  const { newName } = flags;
  const [problem] =
    newName === undefined ? [] : (scope === "volume" ? dnsSubdomainProblems : dnsLabelProblems)(newName);
  if (problem !== undefined) throw new UsageError(`--new-name "${newName}" is invalid: ${problem}`);
}

function parsePathInVolume(text: string): string {
  const parts = text.split("/").filter((part) => part !== "" && part !== ".");
  if (parts.length > 0 && !parts.includes("..")) return parts.join("/");
  throw new InvalidArgumentError('It must be a file or directory inside the volume, without "..".');
}
