import { Command } from "@commander-js/extra-typings";
import { BackupError } from "../../../data/backup/backup_error.ts";
import type { Destination } from "../../../data/backup/destination.ts";
import { backupOwnerOf, parseBackupName } from "../../../data/backup/names.ts";
import { checkDestination } from "../../../data/volumes/backup/destination_history.ts";
import { findSchedule } from "../../../data/volumes/backup/schedule_objects.ts";
import type { VolumeCluster } from "../../../data/volumes/cluster.ts";
import { findPassword } from "../../../data/volumes/repository/password.ts";
import { readyNodes } from "../../../data/volumes/restore/group_node.ts";
import { readManifests } from "../../../data/volumes/restore/source.ts";
import { WalArchive } from "../../../data/volumes/wal/archive.ts";
import { databaseIdOf } from "../../../data/volumes/wal/databases.ts";
import { dropSegments, type FreePlan, planFree } from "../../../data/volumes/wal/free.ts";
import { walNewestOperation } from "../../../data/volumes/wal/operations.ts";
import { isAmong } from "../../../data/volumes/wal/periods.ts";
import { announceDrop, readStateObject } from "../../../data/volumes/wal/state_object.ts";
import { rfc3339, sleep } from "../../../env/clock.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { formatFileSize } from "../../../lib/byte_size.ts";
import { hasContinuousBackupMark } from "../../../wherry_api/deploy/databases.ts";
import { isBucket, openDestination } from "../../backup/destination.ts";
import type { Cli } from "../../cli.ts";
import { localNodeName } from "../../client/local_node_name.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { printable } from "../../output/table.ts";
import { askForConfirmation } from "../../volumes/replica_prompts.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

const leaveLimitMs = 60_000;
const baseLimitMinutes = 15;

export function define(cli: Cli) {
  return new Command()
    .description(
      "Free the schedule's destination: drop the log of continuous backups, keep the last base backup, and take a new one",
    )
    .option("-y, --yes", "Do not ask for confirmation")
    .addHelpText("after", "\nExample:\n  wherry backup free")
    .action(async ({ yes }) => {
      const cluster = await connectVolumeCluster(cli);
      const { client, clock } = cluster;
      const { destination, password, to } = await openOwnDestination(cli, cluster).catch((error: unknown) => {
        const isRefused = error instanceof StatusError && error.code === 403;
        throw isRefused ? new BackupError("only an administrator may free the destination", { cause: error }) : error;
      });
      const archive = new WalArchive(destination, password);
      const deployments = (await client.listAll(deploymentKind)).items.filter(({ status }) => status.availableReplicas);
      const input = { ...(await readBases(cluster, destination, password)), running: deployments.map(databaseIdOf) };
      const plan = planFree({ ...input, segments: await archive.list() });
      for (const database of plan.spared)
        await cli.print(
          `${database} keeps its log, because it does not run, and may have writes that are nowhere else`,
        );
      if (plan.segments.length === 0) return cli.print(`${destination.name} has no log to drop`);
      const bytes = await archive.size(isAmong(plan.segments));
      const size = formatFileSize(bytes);
      await cli.print([`This deletes ${size} of log from ${destination.name}.`, ...describeLosses(plan)].join("\n"));
      const baseBytes = plan.losses.reduce((sum, { base }) => sum + (base?.entry.snapshot?.bytes ?? 0), 0);
      if (baseBytes > bytes)
        await cli.print(`The new base may not fit: it saves what has changed in ${formatFileSize(baseBytes)} of data.`);
      if (yes !== true && !(await askForConfirmation(cli))) {
        await cli.warn("Nothing was deleted");
        throw new ExitError(1);
      }

      const series = new Set(plan.segments.map((segment) => segment.series));
      const { states } = await readStateObject(client);
      const databases = input.running.filter(
        (one) => series.has(states[one]?.series ?? "") || plan.losses.some(({ database }) => database === one),
      );
      await announceDrop(client, databases, rfc3339(clock.now()));
      await cli.warn("Waiting for the servers to stop adding to that log");
      await awaitSeriesEnd(
        cluster,
        to,
        databases,
        new Set([...series, ...databases.map((one) => states[one]?.series)]),
      );
      // A base may have finished meanwhile.
      const current = { ...input, ...(await readBases(cluster, destination, password)) };
      // A node that has not left adds to its series until it misses the last segment. The second pass finds those.
      for (let pass = 0; pass < 2; pass++) {
        const segments = (await archive.list()).filter((segment) => series.has(segment.series));
        await dropSegments(archive, planFree({ ...current, segments }).segments, current.bases.at(-1)?.wal.capturedAt);
      }
      await cli.print(`Deleted ${size}`);
      const marked = deployments.filter(hasContinuousBackupMark).map(databaseIdOf);
      await awaitBases(
        cli,
        cluster,
        databases.filter((one) => marked.includes(one)),
      );
    });
}

async function openOwnDestination(cli: Cli, cluster: VolumeCluster) {
  const { client, nodeRpc } = cluster;
  const schedule = await findSchedule(client);
  const password = schedule && (await findPassword(client, schedule.to));
  if (schedule === undefined || password === undefined)
    throw new UsageError("the cluster has no scheduled backups of volumes, so it has no log to drop");
  const { to, s3 } = schedule;
  // This fails for anyone but an administrator, and on a release that would not take the new base.
  await nodeRpc.call((await readyNodes(cluster))[0], walNewestOperation, { to });
  if (!isBucket(to) && (await localNodeName(cli)) === undefined)
    throw new UsageError(`the schedule's destination ${to} is on the servers: run this command on one`);
  const destination = await openDestination(cli, to, s3);
  // A restored cluster has the password of its original, and so sees that cluster's log as its own.
  await checkDestination(client, destination);
  return { destination, password, to };
}

async function readBases({ client }: VolumeCluster, destination: Destination, password: string) {
  // The name sorts after that of every backup.
  const { bases, manifests } = await readManifests(destination, "~", password, undefined);
  const { cluster } = backupOwnerOf((await client.get(namespaceKind, { name: "kube-system" })).metadata.uid, "", "");
  const own = [...manifests].filter(([name]) => parseBackupName(name)?.owner?.cluster === cluster);
  return { bases, hasAllManifests: own.every(([, manifest]) => !(manifest instanceof BackupError)) };
}

function describeLosses({ losses }: FreePlan): string[] {
  if (losses.length === 0) return ["No period is lost, because that log has no base backup."];
  const lines = losses.map(({ database, periods, base }) => {
    const lost = periods[0] ? `loses the period from ${periods[0].from} until now` : "loses no period";
    return `  ${database} ${lost}${base ? `, and keeps its base backup of ${base.wal.capturedAt}` : ""}`;
  });
  return [...lines, "All other backups stay. Until the new base has finished, a lost server goes back to them."];
}

/** A node that is still in its series would fill the freed space with its backlog, after a hole. */
async function awaitSeriesEnd(
  cluster: VolumeCluster,
  to: string,
  databases: readonly string[],
  series: ReadonlySet<string | undefined>,
): Promise<void> {
  const { client, clock, nodeRpc } = cluster;
  const hasLeft = (node: string) =>
    nodeRpc.call(node, walNewestOperation, { to }, { timeoutMs: 10_000 }).then(
      (newest) => !newest.some((segment) => series.has(segment.series)),
      () => false,
    );
  for (const endMs = clock.monotonicMs() + leaveLimitMs; clock.monotonicMs() < endMs; await sleep(clock, 1000)) {
    const { states, droppedAt } = await readStateObject(client);
    if (databases.some((one) => one in states && states[one]?.droppedAt !== droppedAt(one))) continue;
    if ((await Promise.all((await readyNodes(cluster)).map(hasLeft))).every(Boolean)) return;
  }
}

async function awaitBases(cli: Cli, { client, clock }: VolumeCluster, databases: readonly string[]): Promise<void> {
  if (databases.length === 0) return;
  await cli.warn("Waiting for a new base backup. The server takes it, so it goes on without this command");
  const unprotected = (cause: string) =>
    new BackupError(`the log was dropped, but new writes are NOT protected, because ${cause}`);
  for (const endMs = clock.monotonicMs() + baseLimitMinutes * 60_000; clock.monotonicMs() < endMs;) {
    const { states, droppedAt } = await readStateObject(client);
    const lines = databases.flatMap((database) => {
      const state = states[database];
      if (state === undefined || state.isEnded || state.droppedAt !== droppedAt(database)) return [];
      const period = state.periods.find(({ series, isLast }) => series === state.series && isLast);
      if (period !== undefined) return `${database} can be recovered to any second from ${period.from}`;
      if (state.backupProblem === undefined) return [];
      throw unprotected(`the base backup of ${database} has failed: ${printable(state.backupProblem)}`);
    });
    if (lines.length === databases.length) return cli.print(lines.join("\n"));
    await sleep(clock, 1000);
  }
  throw unprotected(
    `no base backup has finished within ${baseLimitMinutes} minutes. For the cause, run: wherry status`,
  );
}
