/** Has a server restore from a directory that this host cannot read, through the console's routes. */

import { BackupError } from "../../data/backup/backup_error.ts";
import { isFutureBackup } from "../../data/backup/future.ts";
import { isBeforeDeployIn, parseBackupName } from "../../data/backup/names.ts";
import type { BackupSchedule } from "../../data/backup/schedule.ts";
import { readClusterTag } from "../../data/volumes/backup/cluster_tag.ts";
import { rfc3339 } from "../../env/clock.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { ListedBackup } from "../../wherry_api/storage/backup_listing.ts";
import {
  type BackupContentsSummary,
  type DataJob,
  dataPath,
  type RestorePreview,
} from "../../wherry_api/storage/data_api.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { printable } from "../output/table.ts";
import { listedIn, listOnServer } from "./default_source.ts";
import { readText } from "./keys.ts";
import type { RestoreFlags } from "./restore_flags.ts";
import { clientOf, findBackupState, findBuiltInState } from "./schedule.ts";
import { followJob } from "./server_job.ts";

/** Each backup that is searched for a removed app must be decrypted. */
const maxSearched = 20;

async function post<Result>(cli: Cli, route: string, body: object): Promise<Result> {
  const { api } = await cli.session();
  try {
    // Safe cast: the server has built the response from that type.
    return (await api.json({ method: "POST", path: `${dataPath}/backups/${route}`, body })) as Result;
  } catch (error) {
    if (!(error instanceof StatusError && error.code === 422)) throw error;
    throw new UsageError(`${error.message} Name its key with --identity FILE or --passphrase-file FILE`);
  }
}

function rejectUnsupportedFlags(flags: RestoreFlags, to: string): void {
  if (flags.timeout)
    throw new UsageError(
      `--timeout has no effect: this host cannot read ${to}, so a server restores, and does not wait for the app. Leave it out, and run wherry status afterwards`,
    );
  const [flag] =
    Object.entries({
      "--dump": flags.dump !== undefined,
      "--map-node": flags.mapNode !== undefined,
      "--revision": flags.revision !== undefined,
      "--allow-empty": flags.allowEmpty,
      "--recover-key": flags.recoverKey,
      "--no-volumes": !flags.volumes,
      "--volume with a bind mount's path": flags.volume?.startsWith("/"),
    }).find(([, isSet]) => isSet) ?? [];
  if (flag !== undefined)
    throw new UsageError(`${flag} needs to read ${to}, which this host cannot: run this command as root on a server`);
}

const appObject = /^(persistentvolumeclaims|deployments|statefulsets|daemonsets|replicasets|cronjobs|jobs|pods)\//;

/** Returns this cluster's newest backup up to `--at` that has the app, and the volume of `--volume`. */
async function chooseBackup(cli: Cli, { to, builtIn }: BackupSchedule, flags: RestoreFlags, key: string | undefined) {
  const { api, namespace } = await cli.session();
  const listing = await listOnServer(cli);
  const cluster = await readClusterTag(clientOf(api));
  const nowMs = cli.env.clock.now();
  const candidates = listedIn(listing, builtIn !== undefined).filter(({ name, created, isExtra, isIncomplete }) => {
    const { fork, owner = fork } = parseBackupName(name) ?? {};
    const isOwn = (owner?.cluster ?? cluster) === cluster;
    const isOfOtherApp = fork !== undefined && (isIncomplete || !isBeforeDeployIn(name, namespace));
    // An extra backup can have the mistake of the deploy that it follows.
    const isSkipped = isOfOtherApp || (isExtra && flags.inPlace && flags.at === undefined);
    return (
      isOwn &&
      !isSkipped &&
      !isFutureBackup(name, nowMs) &&
      Date.parse(created) <= (flags.at ?? Number.POSITIVE_INFINITY)
    );
  });
  const subject = flags.volume === undefined ? namespace : `the volume ${namespace}/${flags.volume}`;
  const use = async ({ name, created }: ListedBackup) => {
    if (name !== candidates[0]?.name) await cli.warn(`WARNING: the newer backups do not have ${subject}`);
    await cli.warn(`Using ${name}, the backup of ${created}`);
    return name;
  };
  // Removing an app leaves its namespace, so such a backup is the last resort.
  let withoutApp: ListedBackup | undefined;
  for (const candidate of candidates.slice(0, maxSearched)) {
    const reference = { backup: candidate.name, key };
    const { namespaces } = await post<BackupContentsSummary>(cli, "contents", reference);
    if (!namespaces.includes(namespace)) continue;
    const { objects, claims } = await post<BackupContentsSummary>(cli, "contents", { ...reference, namespace });
    if (flags.volume !== undefined && !claims.some(({ name }) => name === flags.volume)) continue;
    if (objects.some((name) => appObject.test(name))) return use(candidate);
    withoutApp ??= candidate;
  }
  if (withoutApp !== undefined) return use(withoutApp);
  const state = await (builtIn === undefined ? findBackupState(api) : findBuiltInState(api));
  const advice =
    state?.running === undefined
      ? ": see wherry backup list"
      : ". A backup is still running: try again when it has finished";
  const period = flags.at === undefined ? "" : ` from ${rfc3339(flags.at)} or earlier`;
  throw new BackupError(listing.destinationProblem ?? `${to} has no backup of ${subject}${period}${advice}`);
}

function previewLines({ origin, warnings, created, claims }: RestorePreview): string[] {
  const outcomes = {
    create: "will be created",
    replace: "will be replaced",
    keep: "keeps its data",
    none: "has no data in the backup",
  };
  return [
    origin,
    ...claims.flatMap(({ name, action, time, warnings: own }) => [
      `${name} ${outcomes[action]}${time === undefined ? "" : `, with the data of ${time}`}`,
      ...own.map((warning) => `WARNING: ${name}: ${warning}`),
    ]),
    ...warnings.map((warning) => `WARNING: ${warning}`),
    ...created.map((name) => `${name} will be created`),
  ];
}

/** Returns whether the restore is complete. A backup that is `named` is restored as it is, without a database's log. */
export async function restoreOnServer(
  cli: Cli,
  schedule: BackupSchedule,
  flags: RestoreFlags,
  named?: string,
): Promise<boolean> {
  rejectUnsupportedFlags(flags, schedule.to);
  const { namespace } = await cli.session();
  const keyFile = flags.identity ?? flags.passphraseFile;
  const key =
    keyFile === undefined
      ? undefined
      : await readText(cli, keyFile, flags.identity ? "--identity" : "--passphrase-file");
  const request = {
    namespace,
    claim: flags.volume,
    path: flags.path,
    newName: flags.newName,
    inPlace: flags.inPlace,
    allowMixed: flags.allowMixed,
    allowSecondWriter: flags.allowSecondWriter,
    allowNewUsers: flags.allowNewUsers,
    fromOtherCluster: flags.fromOtherCluster,
    key,
    backup: named ?? (await chooseBackup(cli, schedule, flags, key)),
    ...(flags.at === undefined ? { replaysLog: named === undefined } : { at: new Date(flags.at).toISOString() }),
  };
  if (flags.dryRun) {
    for (const line of previewLines(await post<RestorePreview>(cli, "preview", request)))
      await cli.print(printable(line));
    return true;
  }
  const job = await post<DataJob>(cli, "restore", request);
  const isComplete = await followJob(cli, job);
  if (isComplete && flags.inPlace)
    await cli.print(`Restored ${job.subject}. To check that the app serves, run: wherry status`);
  return isComplete;
}
