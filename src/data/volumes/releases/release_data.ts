/**
 * Restores one app's data from the backup that a release names. It uses the live objects in place of the backup's
 * archive, so it needs neither the archive's key nor access to the destination.
 */

import type { DataRollback, RestoreData } from "../../../apps/judge/rollback/data_rollback.ts";
import type { DeploymentRecord } from "../../../apps/model/record/record.ts";
import { rollbackCommand } from "../../../apps/model/releases/release.ts";
import { writablePathsOf } from "../../../apps/plan/facts/app_data.ts";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { quoted } from "../../../wherry_api/deploy/shell_argument.ts";
import { backupApiPath, readArchive } from "../../backup/archive.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { parseBackupName, releaseNamespaceOf } from "../../backup/names.ts";
import { belongsTo, runs } from "../app_items.ts";
import { preflightOperation } from "../backup/operations.ts";
import { findBuiltInSchedule, findSchedule } from "../backup/schedule_objects.ts";
import { listDestinationRecords } from "../repository/destination_record.ts";
import { findPassword } from "../repository/password.ts";
import { isConsistent } from "../repository/tags.ts";
import type { RestoreContext } from "../restore/context.ts";
import { isRestorableItem } from "../restore/members.ts";
import { planDataRestore } from "../restore/plan_data.ts";
import { BackupDataReader } from "../restore/restore_data.ts";
import { runPlan } from "../restore/run_plan.ts";

export interface ReleaseData {
  /** Says which writes will be lost. */
  readonly losses: string;
  readonly restore: RestoreData;
}

/** Changes nothing. Throws unless the backup has all of the release's data that backups cover. */
export async function planReleaseData(
  context: RestoreContext,
  api: RestClient,
  record: DeploymentRecord,
  { backup, rollback, codePaths }: DataRollback,
): Promise<ReleaseData> {
  const { namespace, name } = record.id;
  const refusal = (cause: string) => new BackupError(`nothing was changed, because ${cause}`);
  const time = parseBackupName(backup)?.created;
  if (time === undefined) throw refusal(`the release was edited: it does not name a backup`);
  const reader = await openWithLiveObjects(context, api, backup);
  if (reader === undefined) throw refusal(`the cluster has no backup destination. Set the one that has ${backup}`);
  const missingRefusal = async (cause: string) => {
    const earlier = await findEarlierDestination(context, reader.source.path, backup);
    if (earlier === undefined) return refusal(`${reader.source.path} is gone, or ${cause}`);
    return refusal(
      `the backup is in ${earlier}, which the cluster no longer backs up to. Schedule backups there again, and repeat this command. To restore only the data, run: wherry restore ${quoted(`${earlier}/${backup}`)} -n ${namespace} --in-place`,
    );
  };
  const { items, contents } = reader.readNamespace(namespace);
  const paths = rollback.content.services.flatMap(({ mounts }) => writablePathsOf(mounts));
  const { number } = rollback.release;
  const unknownPath = paths.find((path) => !codePaths.includes(path) && !items.some((item) => item.path === path));
  if (unknownPath !== undefined)
    throw refusal(
      `no service mounts ${unknownPath} now, so it cannot be replaced. To go back to that directory as it is, run: ${rollbackCommand({ name, namespace }, number)}\nAfter that, --with-data can restore the data of the backup`,
    );
  const app = { objects: record.objects, project: rollback.bundle.project };
  const own = items.filter((item) => isRestorableItem(item) && belongsTo(app, item));
  const replaced: Item[] = [];
  const kept: Item[] = [];
  const code = own.filter(({ path = "" }) => codePaths.includes(path));
  for (const item of own.filter((one) => !code.includes(one))) {
    const { chosen, missing } = contents.chooseForGroup([item]);
    const data = chosen.get(item.id);
    const existed = item.volume
      ? item.volume.metadata.creationTimestamp < time || missing.get(item.id)?.isInOtherBackup
      : paths.includes(item.path ?? "");
    // A release names its own backup only if nothing has failed, so what it lacks was left out on purpose.
    const isLeftOut = releaseNamespaceOf(backup) !== undefined && data?.backup !== backup;
    if (data?.backup === backup && isConsistent(data.snapshot)) replaced.push(item);
    else if (item.coverage.action !== "save" || isLeftOut || !(data || existed)) kept.push(item);
    else throw await missingRefusal(`has no good copy of the ${item.title}`);
  }
  if (replaced.length === 0 && code.length > 0)
    throw refusal(
      `${name} has no data in the backup apart from ${codePaths.join(", ")}, which has its code. To replace that too, with the newer code, run: wherry restore ${reader.source.path} -n ${namespace} --in-place`,
    );
  if (replaced.length === 0) throw await missingRefusal(`has no data of ${name}`);
  const restorable = new Set(own.flatMap(({ claim }) => claim?.metadata.name ?? []));
  const allowMixed = [...kept, ...code].some(({ coverage }) => coverage.action === "save");
  const request = { namespace, inPlace: true, allowMixed, keptPaths: codePaths };
  const all = await planDataRestore(context, reader, request, undefined, { restorable, surviving: new Set() });
  const groups = all.groups.filter((group) => group.some(({ saved }) => replaced.some(({ id }) => id === saved?.id)));
  const sharedNote = ({ workloads }: Item) => {
    const others = workloads.filter((one) => !runs(app, one)).map((one) => one.name);
    return others.length === 0 ? "" : `, which ${others.join(", ")} also uses`;
  };
  const age = humanDuration(context.clock.now() - Date.parse(time));
  const lines = [
    `${name} goes back to release ${number}. These go back to ${time} (${age} ago), and every write since then is lost. The newer data goes to the trash:`,
    ...replaced.map((item) => `  ${item.title}${sharedNote(item)}`),
    ...kept.map(({ title }) => `The ${title} keeps its newer data, because the backup does not have it.`),
    ...code.map(({ title }) => `The ${title} stays as it is, with any data in it, because it has the app's code.`),
  ];
  const finishCommand = rollbackCommand({ name, namespace }, number, "--with-data");
  return {
    losses: lines.join("\n"),
    restore: (beforeCommit) => runPlan(context, reader, { ...all, groups, finishCommand }, beforeCommit),
  };
}

async function openWithLiveObjects(context: RestoreContext, api: RestClient, name: string) {
  const schedule = await findScheduleWith(context, name);
  const password = schedule && (await findPassword(context.client, schedule.to));
  if (schedule === undefined || password === undefined) return undefined;
  const { to, s3 } = schedule;
  const request = { method: "GET", path: backupApiPath(false), accept: "*/*" } as const;
  const backup = await readArchive(name, await api.stream(request, new AbortController().signal));
  const source = { path: `${to}/${name}`, backup, repository: { to, s3, password }, hasLiveObjects: true };
  return BackupDataReader.open(context, source, {});
}

/** A built-in backup stays usable after the owner's schedule has replaced the built-in one. */
async function findScheduleWith({ client, nodeRpc }: RestoreContext, backup: string) {
  const own = await findSchedule(client);
  const builtIn = await findBuiltInSchedule(client);
  if (own === undefined || builtIn?.builtIn === undefined) return own ?? builtIn;
  const request = { images: [], file: `${builtIn.to}/${backup}` };
  const found = await nodeRpc
    .call(builtIn.builtIn.node, preflightOperation, request, { timeoutMs: 30_000 })
    .catch(() => undefined);
  return found?.hasFile ? builtIn : own;
}

/** Returns the directory of an earlier schedule that has the backup, which was expected at `path`. */
async function findEarlierDestination({ client, nodeRpc }: RestoreContext, path: string, backup: string) {
  const directories = (await listDestinationRecords(client))
    .filter(({ to, retention }) => retention !== undefined && to.startsWith("/") && `${to}/${backup}` !== path)
    .map(({ to }) => to);
  if (directories.length === 0) return undefined;
  const { items: nodes } = await client.listAll(nodeKind);
  const exists = async (file: string) => {
    const replies = nodes.map(({ metadata: { name } }) =>
      nodeRpc.call(name, preflightOperation, { images: [], file }, { timeoutMs: 10_000 }).catch(() => undefined),
    );
    return (await Promise.all(replies)).some((reply) => reply?.hasFile);
  };
  for (const to of directories) if (await exists(`${to}/${backup}`)) return to;
  return undefined;
}
