/** What `wherry restore` does in each scope. Those in a running cluster return whether they have succeeded. */

import { findLocalNode } from "../../cluster/installation/local_node.ts";
import { BackupError } from "../../data/backup/backup_error.ts";
import { keyFileName } from "../../data/backup/names.ts";
import { objectNamesInBackup, readNamespaceFromBackup } from "../../data/backup/objects.ts";
import { checkHasNoCluster } from "../../data/backup/restore.ts";
import type { RestoreContext } from "../../data/volumes/restore/context.ts";
import { parseNodeMap } from "../../data/volumes/restore/node_map.ts";
import { findOtherReleases } from "../../data/volumes/restore/other_releases.ts";
import { planDataRestore, UnknownClaimError } from "../../data/volumes/restore/plan_data.ts";
import { BackupDataReader } from "../../data/volumes/restore/restore_data.ts";
import {
  describeNamespacePlan,
  planNamespaceRestore,
  previewObjects,
  runNamespacePlan,
} from "../../data/volumes/restore/restore_namespace.ts";
import { describePlan, readBackupOrigin, readClusterUid, runPlan } from "../../data/volumes/restore/run_plan.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { serverOnlyError } from "../help/server_only.ts";
import { absolutePath, baseName } from "../path.ts";
import { restoreCluster } from "./restore_cluster.ts";
import { createRestoreContext } from "./restore_context.ts";
import type { RestoreFlags } from "./restore_flags.ts";
import { checkLogins, confirmMissedTime, restoreAndCheckApps } from "./restore_in_place.ts";
import { type OpenedSource, openSource } from "./restore_source.ts";

export async function restoreIntoDataDirectory(cli: Cli, location: string, flags: RestoreFlags): Promise<void> {
  const { env } = cli;
  if (env.isClient) throw serverOnlyError("restoring a whole cluster (without --namespace or --volume)");
  if (flags.dataDir === "") throw new UsageError("--data-dir is empty: specify the directory to restore into");
  const dataDir = absolutePath(env.workingDirectory, flags.dataDir ?? (await findLocalNode(env)).dataDir);
  await checkHasNoCluster(env.disk, dataDir);
  await restoreCluster(cli, await openSource(cli, location, flags), { ...flags, dataDir });
}

interface Restore {
  readonly cli: Cli;
  readonly flags: RestoreFlags;
  readonly context: RestoreContext;
  readonly namespace: string;
  readonly source: OpenedSource;
  /** Undefined if the backup has no volume data. */
  readonly data: BackupDataReader | undefined;
  /** Prints a line of the plan, which is the output of a dry run. */
  readonly show: (line: string) => Promise<void>;
}

export async function openRestore(cli: Cli, location: string, flags: RestoreFlags): Promise<Restore> {
  // Fail on a bad kubeconfig before prompting for a passphrase.
  const { namespace } = await cli.session();
  const context = await createRestoreContext(cli);
  // A backup before a deploy has no dumps.
  const dataOf = flags.dump === undefined ? namespace : undefined;
  const opened = await openSource(cli, location, { ...flags, dataOf }, await readClusterUid(context.client));
  const { source, data } = await openVolumeData(context, opened, namespace, flags);
  if (
    flags.inPlace &&
    source.skipsExtraBackups &&
    !objectNamesInBackup(source.backup, "namespaces").includes(namespace)
  )
    throw new BackupError(
      `${namespace} is not in the last scheduled backup. If it has continuous backups, add --at and a time that wherry status shows, or --at 0s for the newest`,
    );
  return { cli, flags, context, namespace, source, data, show: flags.dryRun ? cli.print : cli.warn };
}

export async function restoreNamespace({
  cli,
  flags,
  context,
  namespace,
  source,
  data,
  show,
}: Restore): Promise<boolean> {
  if (data === undefined && (flags.inPlace || flags.mapNode)) throw noDataError(source);
  const options = { ...flags, data };
  const plan = await planNamespaceRestore(context, source.backup, namespace, flags.revision, options);
  const restore = () => runNamespacePlan(context, plan, options);
  if (flags.inPlace && !flags.dryRun && !(await confirmMissedTime(cli, plan.dataPlan))) return false;
  if (!flags.dryRun && flags.inPlace) return restoreAndCheckApps(cli, plan, restore, flags.timeout);
  if (!flags.dryRun)
    return (await restore()) && (data === undefined || checkLogins(cli, plan.namespace, flags.timeout));
  const { created } = await previewObjects(context.client, plan);
  for (const line of [...describeNamespacePlan(plan), ...created.map((name) => `${name} will be created`)])
    await show(line);
  return true;
}

export async function restoreVolumes({
  cli,
  flags,
  context,
  namespace,
  source,
  data,
  show,
}: Restore): Promise<boolean> {
  if (data === undefined) throw noDataError(source);
  const { backup } = source;
  const { revision } = flags;
  const origin = await readBackupOrigin(context.client, backup);
  const request = { ...flags, namespace, claim: flags.volume };
  const plan = await planDataRestore(context, data, request, origin.otherClusterUid).catch((error: unknown) => {
    throw error instanceof UnknownClaimError ? new UsageError(error.message) : error;
  });
  const isSaved = objectNamesInBackup(backup, "namespaces", revision).includes(namespace);
  const replacesVolume = flags.inPlace && isSaved && flags.path === undefined && flags.newName === undefined;
  const saved = replacesVolume ? readNamespaceFromBackup(backup, namespace, revision, cli.env.random).objects : [];
  const others = replacesVolume ? await findOtherReleases(context.client, namespace, saved, plan) : [];
  const warnings = others.flatMap(({ warning }) => (warning ? `WARNING: ${warning}` : []));
  for (const line of [origin.text, ...describePlan(plan), ...warnings]) await show(line);
  if (flags.dryRun) return true;
  if (flags.inPlace && !(await confirmMissedTime(cli, plan))) return false;
  const restore = async () => {
    await runPlan(context, data, plan);
    for (const line of others.flatMap(({ advice }) => advice)) await cli.warn(line);
    return true;
  };
  const outline = { namespace, dataPlan: plan, otherReleases: others };
  if (flags.timeout) return restoreAndCheckApps(cli, outline, restore, flags.timeout);
  return (await restore()) && (!replacesVolume || checkLogins(cli, namespace, flags.timeout));
}

export async function restoreDump({ cli, flags, context, namespace, source, data, show }: Restore): Promise<boolean> {
  if (data === undefined) throw noDataError(source);
  const origin = await readBackupOrigin(context.client, source.backup);
  const dump = data.dumpOf(namespace, flags.dump ?? "");
  await show(`${origin.text}\nThe dump is of ${dump.time} (${dump.backup})`);
  for (const warning of dump.warnings) await show(`WARNING: pod ${flags.dump}: ${warning}`);
  if (!flags.dryRun) for await (const chunk of await data.readDump(dump)) await cli.env.terminal.write(chunk);
  return true;
}

const noDataError = ({ path }: OpenedSource) =>
  new BackupError(
    `${path} has NO VOLUME DATA, so nothing was restored: it was made without volumes, or ${keyFileName(baseName(path))} is missing beside it`,
  );

/**
 * Opens the volume data of a backup. If the namespace or PVC was deleted before the backup was taken, prints a warning
 * and switches to the last backup that contains the data, if possible.
 */
async function openVolumeData(
  context: RestoreContext,
  source: OpenedSource,
  namespace: string,
  flags: RestoreFlags,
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
  const hasNamespace = objectNamesInBackup(source.backup, "namespaces", revision).includes(namespace);
  const whole = hasNamespace ? `app in the namespace ${namespace}` : `namespace ${namespace}`;
  const problem = `${baseName(source.path)} has no ${volume === undefined ? whole : item}`;
  await context.warn(`WARNING: ${problem}. The last backup with its data is ${earlierBackup}`);
  if (source.openOther === undefined || revision !== undefined) return { source, data };
  return openVolumeData(context, await source.openOther(earlierBackup), namespace, flags);
}
