/** Has a server restore from a directory that this host cannot read, through the console's routes. */

import { BackupError } from "../../data/backup/backup_error.ts";
import { isFutureBackup } from "../../data/backup/future.ts";
import { parseBackupName } from "../../data/backup/names.ts";
import { readClusterTag } from "../../data/volumes/backup/cluster_tag.ts";
import { rfc3339, sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import {
  type BackupContentsSummary,
  type DataJob,
  dataPath,
  type RestorePreview,
} from "../../wherry_api/storage/data_api.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { printable } from "../output/table.ts";
import { listOnServer } from "./default_source.ts";
import { readText } from "./keys.ts";
import type { RestoreFlags } from "./restore_flags.ts";
import { clientOf } from "./schedule.ts";

const pollMs = 1000;
/** The server may restart or be unreachable for this long while its job is followed. */
const silenceLimitMs = 2 * 60_000;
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
  const [flag] =
    Object.entries({
      "--dump": flags.dump !== undefined,
      "--map-node": flags.mapNode !== undefined,
      "--revision": flags.revision !== undefined,
      "--allow-empty": flags.allowEmpty,
      "--recover-key": flags.recoverKey,
      "--no-volumes": !flags.volumes,
      "--timeout": Boolean(flags.timeout),
      "--volume with a bind mount's path": flags.volume?.startsWith("/"),
    }).find(([, isSet]) => isSet) ?? [];
  if (flag !== undefined)
    throw new UsageError(`${flag} needs to read ${to}, which this host cannot: run this command as root on a server`);
}

/** Returns this cluster's newest backup up to `--at` that has the namespace, and the volume of `--volume`. */
async function chooseBackup(cli: Cli, to: string, flags: RestoreFlags, key: string | undefined): Promise<string> {
  const { api, namespace } = await cli.session();
  const { backups, destinationProblem } = await listOnServer(cli);
  const cluster = await readClusterTag(clientOf(api));
  const nowMs = cli.env.clock.now();
  const candidates = backups.filter(({ name, created, fork, isExtra }) => {
    const isOwn = (parseBackupName(name)?.owner?.cluster ?? cluster) === cluster;
    // An extra backup can have the mistake of the deploy that it follows.
    const isSkipped = fork !== undefined || (isExtra && flags.inPlace && flags.at === undefined);
    return (
      isOwn &&
      !isSkipped &&
      !isFutureBackup(name, nowMs) &&
      Date.parse(created) <= (flags.at ?? Number.POSITIVE_INFINITY)
    );
  });
  const subject = flags.volume === undefined ? namespace : `the volume ${namespace}/${flags.volume}`;
  for (const { name: backup, created } of candidates.slice(0, maxSearched)) {
    const { namespaces } = await post<BackupContentsSummary>(cli, "contents", { backup, key });
    if (!namespaces.includes(namespace)) continue;
    const volumes =
      flags.volume && (await post<BackupContentsSummary>(cli, "contents", { backup, key, namespace })).claims;
    if (volumes && !volumes.some(({ name }) => name === flags.volume)) continue;
    if (backup !== candidates[0]?.name) await cli.warn(`WARNING: the newer backups do not have ${subject}`);
    await cli.warn(`Using ${backup}, the backup of ${created}`);
    return backup;
  }
  const period = flags.at === undefined ? "" : ` from ${rfc3339(flags.at)} or earlier`;
  throw new BackupError(destinationProblem ?? `${to} has no backup of ${subject}${period}: see wherry backup list`);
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

/** Prints the job's lines until it ends, and returns whether it has succeeded. */
async function follow(cli: Cli, started: DataJob): Promise<boolean> {
  const { api } = await cli.session();
  const { clock } = cli.env;
  const unknown = "The restore may still be running: see Data, Backups in the console";
  let job = started;
  let shownLines = 0;
  let answeredMs = clock.monotonicMs();
  for (;;) {
    // The server drops the oldest lines of a long job.
    for (const { text, isWarning } of job.lines.slice(Math.max(0, shownLines - job.omittedLines)))
      await (isWarning ? cli.warn : cli.print)(printable(text));
    shownLines = job.omittedLines + job.lines.length;
    if (job.state !== "running") break;
    await sleep(clock, pollMs);
    const jobs = await api.json({ method: "GET", path: `${dataPath}/jobs` }).catch((error: unknown) => {
      if (clock.monotonicMs() - answeredMs < silenceLimitMs) return undefined;
      throw new BackupError(`the server does not answer: ${describeError(error)}. ${unknown}`);
    });
    if (jobs === undefined) continue;
    answeredMs = clock.monotonicMs();
    // Safe cast: the server has built the response from that type.
    const found = (jobs as { items: DataJob[] }).items.find(({ id }) => id === started.id);
    if (found === undefined)
      throw new BackupError("another restore has started, so the result of this one is unknown: see wherry status");
    job = found;
  }
  if (job.state === "interrupted")
    throw new BackupError(`${job.server} stopped during the restore: run this command again`);
  if (job.state === "failed") throw new BackupError(job.error ?? "the restore has failed");
  return job.state === "succeeded";
}

/** Returns whether the restore is complete. */
export async function restoreOnServer(cli: Cli, to: string, flags: RestoreFlags): Promise<boolean> {
  rejectUnsupportedFlags(flags, to);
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
    backup: await chooseBackup(cli, to, flags, key),
    ...(flags.at === undefined ? { replaysLog: true } : { at: new Date(flags.at).toISOString() }),
  };
  if (flags.dryRun) {
    for (const line of previewLines(await post<RestorePreview>(cli, "preview", request)))
      await cli.print(printable(line));
    return true;
  }
  const job = await post<DataJob>(cli, "restore", request);
  const stopListening = cli.env.onInterrupt?.(() => [`the restore goes on, on ${job.server}`]);
  const isComplete = await follow(cli, job).finally(stopListening);
  if (isComplete && flags.inPlace)
    await cli.print(`Restored ${job.subject}. To check that the app serves, run: wherry status`);
  return isComplete;
}
