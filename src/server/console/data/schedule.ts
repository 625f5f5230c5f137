/** Shows and changes the backup schedule for the console. The schedule's secrets are never shown. */

import type { Client } from "../../../client/client.ts";
import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import { BackupError } from "../../../data/backup/backup_error.ts";
import { backupProblem } from "../../../data/backup/backup_problem.ts";
import type { StoredFile } from "../../../data/backup/destination.ts";
import { encryptBackup } from "../../../data/backup/encryption.ts";
import { isFutureBackup } from "../../../data/backup/future.ts";
import { isIncompleteBackup, keyFileName, parseBackupName, releaseNamespaceOf } from "../../../data/backup/names.ts";
import { policyOf } from "../../../data/backup/retention.ts";
import { type BackupSchedule, type BackupState, reachOf, releasableBackupsOf } from "../../../data/backup/schedule.ts";
import { checkDestination, describeLostBackups } from "../../../data/volumes/backup/destination_history.ts";
import { preflightOperation } from "../../../data/volumes/backup/operations.ts";
import { readBackupObjects } from "../../../data/volumes/backup/read_protection.ts";
import { findRunningBackups } from "../../../data/volumes/backup/running_backups.ts";
import {
  findBackupState,
  findBuiltInSchedule,
  findBuiltInState,
  findSchedule,
  findScheduleToReplace,
  plannedSettings,
  setSchedule,
} from "../../../data/volumes/backup/schedule_objects.ts";
import { reportDestinationProblem } from "../../../data/volumes/backup/scheduler/destination_watch.ts";
import { readInventoryInput } from "../../../data/volumes/groups/read_inventory.ts";
import { findDestinationRecord, listDestinationRecords } from "../../../data/volumes/repository/destination_record.ts";
import { abortAfter } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { uuid } from "../../../env/random.ts";
import type { Finding } from "../../../health/diagnosis/finding.ts";
import { drillFindings } from "../../../health/diagnosis/storage/drill_findings.ts";
import {
  isNotBackedUpFinding,
  volumeBackupFindings,
} from "../../../health/diagnosis/storage/volume_backup_findings.ts";
import { type BackupScheduleStatus, backupStateOf } from "../../../health/diagnosis/storage/volume_protection.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { BackupListing, ListedBackup } from "../../../wherry_api/storage/backup_listing.ts";
import type { ScheduleSummary } from "../../../wherry_api/storage/data_api.ts";
import { drillsOf, summarizeDrills } from "../../../wherry_api/storage/drills.ts";
import type { BackupContext } from "./context.ts";
import type { ScheduleRequest } from "./requests.ts";

const preflightTimeoutMs = 15_000;

export async function backupsOverview(context: BackupContext): Promise<BackupListing> {
  const { client, clock, destinations } = context;
  const problems: string[] = [];
  const schedule = await findSchedule(client).catch((error: unknown) => {
    if (!(error instanceof BackupError)) throw error;
    problems.push(error.message);
    return undefined;
  });
  if (schedule === undefined) return overviewWithoutSchedule(context, problems);
  const state = await findBackupState(client);
  // `lossMessage` is set if backups have disappeared from the destination.
  const [files, lossMessage] = await destinations
    .runWithTimeout(schedule, (destination) =>
      Promise.all([destination.list(), describeLostBackups(client, destination)]),
    )
    .catch((error: unknown) => {
      problems.push(`The backups cannot be listed: ${describeError(error)}`);
      return [[], undefined] as const;
    });
  const destinationProblem = problems[0] ?? lossMessage;
  // If this write fails, the leader's own check finds the problem later.
  if (state !== undefined && destinationProblem !== undefined)
    await reportDestinationProblem(client, schedule, state, destinationProblem.replace(/^The /, "the ")).catch(
      () => undefined,
    );
  const lastRunReportedLoss = state?.vanished !== undefined;
  if (lossMessage !== undefined && !lastRunReportedLoss) problems.push(`The ${lossMessage}`);
  // The listing above is newer than the leader's last look at the destination.
  const scheduleProblem = state && backupProblem({ ...state, destinationProblem: undefined }, clock.now());
  if (scheduleProblem !== undefined) problems.push(scheduleProblem);
  const gaps = await backupCoverageGaps(client, { problem: scheduleProblem, state }, clock.now());
  const textOf = ({ finding }: Finding) => finding.charAt(0).toUpperCase() + finding.slice(1);
  // If scheduled backups are failing or late, every volume is overdue too. In that case, omit the failures of
  // individual volumes.
  const failures = gaps.filter(({ id }) => !isNotBackedUpFinding(id) && scheduleProblem === undefined).map(textOf);
  if (failures.length > 0) problems.push(...failures);
  else if (state?.volumeProblem) problems.push(`The last scheduled backup is incomplete: ${state.volumeProblem}`);
  if (state?.checkProblem) problems.push(`Volume data cannot be read back: ${state.checkProblem}`);
  const { items: namespaces } = await client.list(namespaceKind);
  const drills = drillFindings(namespaces, (await client.list(podKind)).items);
  const failedDrills = summarizeDrills(namespaces.flatMap(drillsOf)).flatMap(({ title, last: { namespace, app } }) =>
    drills
      .filter(({ id, about }) => id === "DrillFailed" && about === title)
      .map((one) => ({ namespace, app, text: textOf(one) })),
  );
  const warnings = [
    ...(schedule.volumes ? [] : ["This schedule does not save the data in volumes."]),
    ...(state?.onDataDisk ? ["The destination is on the same disk as the data, so both are lost with that disk."] : []),
    ...gaps
      .filter(({ id }) => isNotBackedUpFinding(id))
      .map((gap) => `${textOf(gap)}. For the remedy, run: wherry doctor`),
    ...(state?.pruneProblem ? [`Old backups cannot be deleted: ${state.pruneProblem}`] : []),
  ];
  const backups = newestFirst(
    [...(await listedBackups(context, files, state)), ...(await builtInBackups(context))],
    clock.now(),
  );
  const hasLostBackups = lastRunReportedLoss || lossMessage !== undefined;
  const { due, last } = state ?? {};
  return {
    schedule: summaryOf(schedule),
    due,
    last,
    running: runningOf(state),
    problems,
    warnings,
    failedDrills,
    hasVanished: hasLostBackups,
    destinationProblem,
    reach: await oldestBackups(client, state),
    backups,
  };
}

const runningOf = (state: BackupState | undefined) =>
  state?.running === undefined ? undefined : { since: state.running, progress: state.progress };

/** Lists the built-in backups, if there are any. */
async function overviewWithoutSchedule(context: BackupContext, problems: readonly string[]): Promise<BackupListing> {
  const { client, clock } = context;
  const records = await listDestinationRecords(client);
  const hadSchedule = records.some(({ retention }) => retention !== undefined);
  const earlierKeys = Object.fromEntries(
    records.flatMap(({ to, recipients }) => (recipients ? [[to, recipients]] : [])),
  );
  const state = await findBuiltInState(client);
  if (state === undefined) return { problems, warnings: [], backups: [], hadSchedule, earlierKeys };
  const { to, obstacle, problem, volumeProblem } = state;
  const schedule = await findBuiltInSchedule(client);
  const warnings = [
    obstacle === undefined
      ? `The built-in backups in ${to} keep a week, but no copy is off this server. They are lost with its disk.`
      : `The built-in backups do not run, because ${obstacle}.`,
    ...(problem === undefined ? [] : [`The last built-in backup failed: ${problem}`]),
    ...(volumeProblem === undefined ? [] : [`The last built-in backup is incomplete: ${volumeProblem}`]),
  ];
  const backups = newestFirst(await builtInBackups(context), clock.now());
  return {
    problems,
    warnings,
    backups,
    hadSchedule,
    earlierKeys,
    builtInDirectory: schedule?.to,
    running: runningOf(state),
    reach: reachOf(state),
  };
}

/** Of the schedule's backups and the built-in ones, which are listed together. */
async function oldestBackups(client: Client, state: BackupState | undefined): Promise<Record<string, string>> {
  const entries = [state, await findBuiltInState(client)].flatMap((one) => Object.entries(reachOf(one)));
  return Object.fromEntries(entries.sort(([, a], [, b]) => b.localeCompare(a)));
}

async function builtInBackups(context: BackupContext): Promise<ListedBackup[]> {
  const schedule = await findBuiltInSchedule(context.client);
  if (schedule === undefined) return [];
  const files = await context.destinations.runWithTimeout(schedule, (one) => one.list()).catch(() => []);
  const backups = await listedBackups(context, files, await findBuiltInState(context.client));
  return backups.map((one) => ({ ...one, isBuiltIn: true }));
}

/** The console offers the first backup by default, which must not be one from a clock that was ahead. */
function newestFirst(backups: readonly ListedBackup[], nowMs: number): ListedBackup[] {
  const isMisdated = ({ name }: ListedBackup) => Number(isFutureBackup(name, nowMs));
  return backups.toSorted((a, b) => isMisdated(a) - isMisdated(b) || (a.name < b.name ? 1 : -1));
}

/** Lists the backups that have ended. */
async function listedBackups(
  context: BackupContext,
  files: readonly StoredFile[],
  state: BackupState | undefined,
): Promise<ListedBackup[]> {
  const keepReasons = new Map(releasableBackupsOf(state).map(({ backup, reason }) => [backup, reason]));
  const names = files.map(({ name }) => name);
  const unfinished = await findRunningBackups(context, names);
  return files.flatMap(({ name, bytes }) => {
    const { created, owner, fork, isExtra } = parseBackupName(name) ?? {};
    if (created === undefined || unfinished.includes(name)) return [];
    return {
      name,
      bytes,
      created,
      isScheduled: owner !== undefined,
      hasVolumeData: names.includes(keyFileName(name)),
      keptBecause: keepReasons.get(name),
      fork: fork?.fork,
      releaseOf: releaseNamespaceOf(name),
      isExtra,
      isIncomplete: isIncompleteBackup(name, names) || undefined,
    };
  });
}

/**
 * Returns the diagnostic findings about data that is not backed up:
 * - Problems with the backup of a single item, such as a volume. The finding's `about` field names the item.
 * - Data that the schedule leaves out.
 */
async function backupCoverageGaps(client: Client, backups: BackupScheduleStatus, nowMs: number): Promise<Finding[]> {
  if (backupStateOf(backups)?.volumes !== "on") return [];
  const { volumes, claims, pods, ...workloads } = await readInventoryInput(client);
  const input = { volumes, claims, pods, backups, backupObjects: await readBackupObjects(client, workloads), nowMs };
  return volumeBackupFindings(input).filter(({ id, about }) => about !== undefined || isNotBackedUpFinding(id));
}

function summaryOf(stored: BackupSchedule): ScheduleSummary {
  // `to` is the destination. While volume backups are turned off, `pausedVolumes` holds their previous settings.
  const { schedule, drill, to, volumes, pausedVolumes, encryption, s3 } = stored;
  return {
    schedule,
    drill,
    to,
    retention: policyOf(stored),
    volumes: Boolean(volumes),
    bindMounts: (volumes || pausedVolumes)?.bindMounts === true,
    recipients: "recipients" in encryption ? encryption.recipients : undefined,
    s3: s3 && { endpoint: s3.endpoint, region: s3.region, accessKeyId: s3.accessKeyId },
  };
}

/** Sets the schedule, after checking that the key is valid, restic is installed and the destination is writable. */
export async function changeSchedule(context: BackupContext, request: ScheduleRequest): Promise<void> {
  const { client, disk } = context;
  const { recipient, bindMounts, acceptMissing } = request;
  const previousSchedule = await findScheduleToReplace(client);
  // A schedule that is set up again goes on with the key of the backups in its destination.
  const earlier = previousSchedule || !request.to ? undefined : await findDestinationRecord(client, request.to);
  const recipients = recipient === undefined ? earlier?.recipients : [recipient];
  const encryption = recipients && { recipients };
  const settings = await plannedSettings(client, previousSchedule, {
    ...request,
    encryption,
    volumeSettings: { bindMounts },
  });
  const { to, s3 } = settings;
  // Validate the public key by encrypting test data with it.
  if (encryption !== undefined) await Array.fromAsync(await encryptBackup(testContent(), encryption));
  if (settings.volumes) await checkRestic(context);
  await context.destinations.runWithTimeout(settings, async (destination) => {
    if ((await findDestinationRecord(client, to))?.isPaused) return void (await destination.list());
    const mustCreateDirectory = request.createDirectory && s3 === undefined && !(await disk.exists(to));
    if (!acceptMissing)
      await checkDestination(client, mustCreateDirectory ? { ...destination, list: async () => [] } : destination);
    if (mustCreateDirectory) await disk.makeDirectory(to);
    await destination.list();
    const name = `wherry-write-test-${uuid(context.random)}`;
    await destination.write(name, testContent(), async (content) => void (await Array.fromAsync(content)));
    // Ignore a failed deletion: a bucket may deny deletions, so that an intruder cannot destroy the backups.
    await destination.remove(name).catch(() => undefined);
  });
  await setSchedule(context, previousSchedule, settings, { acceptMissing });
}

async function* testContent(): AsyncGenerator<Uint8Array> {
  yield new TextEncoder().encode("Wherry wrote this file to test the destination. You can delete it.\n");
}

/**
 * Throws if a node that has volumes lacks restic, or if no node has restic. Unreachable nodes are ignored, because the
 * backup itself reports them.
 */
export async function checkRestic({ client, nodeRpc, clock }: BackupContext): Promise<void> {
  const [nodes, volumes] = await Promise.all([client.listAll(nodeKind), client.listAll(persistentVolumeKind)]);
  const nodesWithVolumes = new Set(volumes.items.map(nodeOfVolume));
  const { signal, cancel } = abortAfter(clock, preflightTimeoutMs);
  const preflightChecks = nodes.items.map(async ({ metadata: { name } }) => {
    const preflight = await nodeRpc.call(name, preflightOperation, { images: [] }, { signal }).catch(() => undefined);
    return preflight?.resticProblem === undefined ? [] : [{ name, problem: preflight.resticProblem }];
  });
  const nodesWithoutRestic = (await Promise.all(preflightChecks).finally(cancel)).flat();
  const blockingNodes = nodesWithoutRestic.filter(
    ({ name }) => nodesWithVolumes.has(name) || nodesWithoutRestic.length === nodes.items.length,
  );
  if (blockingNodes.length === 0) return;
  const problems = blockingNodes.map(({ name, problem }) => `on node ${name}, ${problem}`).join("; ");
  throw new BackupError(`volumes cannot be backed up, so nothing was changed: ${problems}`);
}

/**
 * Generates a key pair for the `age` encryption tool. `identity` is the private key, and `recipient` is the public key.
 */
export async function generateKey(): Promise<{ readonly identity: string; readonly recipient: string }> {
  const { generateIdentity, identityToRecipient } = await import("age-encryption");
  const identity = await generateIdentity();
  return { identity, recipient: await identityToRecipient(identity) };
}
