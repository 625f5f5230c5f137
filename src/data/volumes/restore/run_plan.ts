/**
 * Shows the user a plan for restoring volumes and host paths (see plan_data.ts), and executes it one group at a time.
 *
 * A group is the volumes and host paths that the same pods use. Each volume or path is a "member" of its group.
 * `member.saved` is its entry in the backup, and `member.live` is its current state in the cluster. Data is first
 * staged (written next to its target) and then committed (moved into place).
 */

import type { Client } from "../../../client/client.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { replayedText, unprotectedNote } from "../../../wherry_api/storage/continuous_backup.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import type { Backup } from "../../backup/archive.ts";
import { parentOf } from "../paths.ts";
import { waitForReplacedVolumesOnStandbys } from "../replication/wait_for_round.ts";
import { trashIdOf } from "../trash/trash.ts";
import { timeOfData } from "../wal/replay/choose.ts";
import type { RestoreContext } from "./context.ts";
import { memberDisplayName } from "./members.ts";
import { pathHoldOf } from "./paths/path_hold.ts";
import { willBeWritten } from "./plan.ts";
import type { DataPlan, PreparedMember } from "./plan_data.ts";
import type { BackupDataReader } from "./restore_data.ts";
import { type RestoredMember, restoreGroup, type StagedMember } from "./restore_group.ts";
import { restoreHoldOf, restoreOperationName } from "./restore_volume.ts";

/** Returns the cluster's UID, or undefined if the user may not read it. */
export function readClusterUid(client: Client): Promise<string | undefined> {
  return client.get(namespaceKind, { name: "kube-system" }).then(
    ({ metadata }) => metadata.uid,
    (error: unknown) => {
      if (error instanceof StatusError && error.code === 403) return undefined;
      throw error;
    },
  );
}

export interface BackupOrigin {
  /**
   * The UID of the cluster that the backup was taken from. Undefined if the backup is known to come from the running
   * cluster.
   */
  readonly otherClusterUid: string | undefined;
  readonly text: string;
}

export async function readBackupOrigin(
  client: Client,
  { manifest: { clusterUid, created } }: Backup,
): Promise<BackupOrigin> {
  const runningClusterUid = await readClusterUid(client);
  const cluster =
    runningClusterUid === undefined
      ? "cluster"
      : runningClusterUid === clusterUid
        ? "this cluster,"
        : "ANOTHER CLUSTER,";
  const text = `The backup of ${created} is of ${cluster} ${clusterUid}`;
  return { otherClusterUid: runningClusterUid === clusterUid ? undefined : clusterUid, text };
}

/** Returns the volumes and paths to report to the user. Omits host paths that the user never opted to back up. */
export function shownMembers({ groups, request }: DataPlan): PreparedMember[] {
  return groups
    .flat()
    .filter(({ saved, data }) => saved !== undefined && (data !== undefined || saved.coverage.action !== "on-request"))
    .filter((member) => request.claim === undefined || willBeWritten(member));
}

export function describePlan(plan: DataPlan): string[] {
  const { request } = plan;
  const members = shownMembers(plan);
  const lines = members.flatMap((member) => {
    const { action, data, missing, write, warnings, claimName } = member;
    const label = memberDisplayName(member);
    if (action === "keep") return [`${label} keeps the data that it has. To replace it, add --in-place`];
    if (data === undefined) {
      // Do not warn here about a PVC that has no data in the backup. That is reported later, when the PVC is bound.
      if (!request.inPlace && claimName !== undefined && !missing?.isInOtherBackup) return [];
      return [`WARNING: the backup has NO DATA for ${label}, because ${missing?.reason}`];
    }
    const what = request.path === undefined ? label : `${request.path} in ${label}`;
    const verb = action === "replace" ? "replaced with" : "created from";
    return [
      `${what} will be ${verb} the data of ${timeOfData(data)} (${data.backup}${data.replay ? " and its log" : ""}), on node ${write?.nodeName}`,
      ...warnings.map((warning) => `WARNING: ${label}: ${warning}`),
    ];
  });
  if (request.claim === undefined || members.length < 2) return lines;
  return [
    ...lines,
    `These are restored together, because one workload uses them. For only ${request.claim}, add --allow-mixed`,
  ];
}

const isWritten = ({ write }: PreparedMember) => write !== undefined;
const hasWrites = (group: readonly PreparedMember[]) => group.some(isWritten);

const shellQuote = (text: string) => (/^[\w./:=@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

/**
 * Returns the command that the user must run to finish the restore if it is interrupted at this group. For the last
 * group, it names one of its volumes if possible, so that the finished groups are not restored again. For any other, it
 * repeats the whole restore, because the app would otherwise run on data from two points in time.
 */
function finishCommandFor(
  { source, nodeMap }: BackupDataReader,
  plan: DataPlan,
  group: readonly PreparedMember[],
): string {
  const { namespace, newName, path, revision, inPlace, allowMixed, fromOtherCluster } = plan.request;
  const canNarrowToVolume = inPlace && !allowMixed && plan.namespace === namespace;
  const named = canNarrowToVolume && group === plan.groups.findLast(hasWrites) ? group.findLast(isWritten) : undefined;
  const claim = plan.request.claim ?? named?.claimName ?? named?.saved?.path;
  // A backup that is named gets no replay.
  const replays = plan.groups.flat().some(({ data }) => data?.replay);
  const values = {
    namespace,
    at: replays && typeof source.until === "number" ? new Date(source.until).toISOString() : undefined,
    volume: claim,
    "new-name": newName === namespace && claim ? undefined : newName,
    path,
    revision,
    // Without this, the restore of one volume does not check the app, as the whole restore would have.
    timeout: named && plan.request.claim === undefined ? "5m" : undefined,
  };
  const switches = {
    "in-place": inPlace,
    "allow-mixed": allowMixed,
    "allow-second-writer": plan.request.allowSecondWriter && claim === undefined,
    "allow-new-users": plan.request.allowNewUsers && claim === undefined,
    "from-other-cluster": fromOtherCluster,
    "recover-key": source.usesPasswordFromArchive,
  };
  return [
    ...["wherry", "restore", replays ? parentOf(source.path) || "/" : source.path],
    ...Object.entries(values).flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}`, String(value)])),
    ...Object.entries(nodeMap).flatMap(([from, to]) => ["--map-node", `${from}=${to}`]),
    ...Object.entries(switches).flatMap(([flag, isSet]) => (isSet ? [`--${flag}`] : [])),
  ]
    .map(shellQuote)
    .join(" ");
}

/** Generates an ID for this restore. If replaced data is kept as a snapshot, the snapshot's name includes this ID. */
function newRunId({ clock, random }: RestoreContext): string {
  const time = new Date(clock.now()).toISOString().replace(/\D/g, "").slice(0, 14);
  return `${time}-${Buffer.from(random.bytes(2)).toString("hex")}`;
}

/**
 * If an earlier restore of the group was interrupted, returns its ID. An interrupted restore leaves holds behind
 * (markers that keep pods off the data), and each hold records the ID. The new attempt reuses the ID, so that the data
 * that both attempts replaced stays together in the trash.
 */
async function interruptedRunId({ client }: RestoreContext, group: readonly PreparedMember[]) {
  for (const { live, saved, claimName, write } of group) {
    const path = claimName === undefined ? saved?.path : undefined;
    const hold = path && write ? await pathHoldOf(client, { nodeName: write.nodeName, path }) : undefined;
    const runId = hold?.data?.runId ?? (live?.volume && restoreHoldOf(live.volume)?.runId);
    if (runId !== undefined) return runId;
  }
  return undefined;
}

/**
 * Prepares a group's restore. The result includes:
 * - `writes`: the members whose data will be written.
 * - `stages`: one function for each of these members. It stages the member's data, unless it has already done so.
 * - `staged`: the results of the functions that have run so far.
 */
async function prepareRun(
  context: RestoreContext,
  backupReader: BackupDataReader,
  plan: DataPlan,
  group: readonly PreparedMember[],
) {
  const writes = group.flatMap((member) => (member.write === undefined ? [] : [{ ...member, ...member.write }]));
  const finishCommand = plan.finishCommand ?? finishCommandFor(backupReader, plan, group);
  const runId = (await interruptedRunId(context, group)) ?? newRunId(context);
  const staged: StagedMember[] = [];
  const stages = writes.map((member, index) => async () => {
    const progress = context.progress(memberDisplayName(member));
    const listener = { onProgress: progress.show, report: (line: string) => void context.warn(line) };
    const result = staged[index] ?? (await member.stage({ finishCommand, runId }, listener).finally(progress.clear));
    staged[index] = result;
    return result;
  });
  const paths = writes.flatMap(({ claimName, saved }) => (claimName === undefined ? (saved?.path ?? []) : []));
  return { group, writes, finishCommand, stages, staged, paths, labels: writes.map(memberDisplayName).join(", ") };
}

type GroupRun = Awaited<ReturnType<typeof prepareRun>>;

/**
 * Whether two groups have overlapping host paths. Such groups cannot be staged at the same time: they would share a
 * staging directory, or one group's staging directory could be inside the other group's path.
 */
const haveOverlappingPaths = (first: GroupRun, second: GroupRun) =>
  first.paths.some((a) => second.paths.some((b) => isWithin(a, b) || isWithin(b, a)));

/**
 * Executes the plan. It first stages the groups and only then commits them, so that a damaged backup or a full disk
 * stops the restore before any data changes. As an exception, a group whose paths overlap an earlier group's is staged
 * just before its own commit.
 */
export async function runPlan(
  context: RestoreContext,
  backupReader: BackupDataReader,
  plan: DataPlan,
  beforeCommit?: () => Promise<void>,
): Promise<void> {
  const runs: GroupRun[] = [];
  for (const group of plan.groups.filter(hasWrites)) runs.push(await prepareRun(context, backupReader, plan, group));
  let finishedCount = 0;
  let changedGroupCount = 0;
  let stopListening: (() => void) | undefined;
  const interruptionNotes = () =>
    runs
      .slice(finishedCount, finishedCount + 1)
      .map((run) => `the restore is unfinished, and the app may stay stopped. To finish it, run: ${run.finishCommand}`);
  try {
    for (const [index, run] of runs.entries())
      if (!runs.slice(0, index).some((earlier) => haveOverlappingPaths(earlier, run)))
        for (const stage of run.stages) await stage();
    await beforeCommit?.();
    // A caller that has its own command also has its own note.
    if (plan.finishCommand === undefined) stopListening = context.onInterrupt?.(interruptionNotes);
    for (const { group, writes, finishCommand, stages, labels } of runs) {
      // The callback runs only if the group fails partway through its commit.
      const restored = await restoreGroup(stages, () => {
        changedGroupCount++;
        return context.warn(
          `The restore of ${labels} is unfinished, and their pods stay stopped. To finish it, run: ${finishCommand}`,
        );
      });
      [finishedCount, changedGroupCount] = [finishedCount + 1, changedGroupCount + 1];
      for (const [index, member] of writes.entries())
        for (const line of describeResult(plan, member, restored[index] ?? { bytes: 0 })) await context.print(line);
      if (plan.request.path === undefined && !canUndoWithOneCommand(group, restored))
        await context.print(
          "No single command brings back all the data that the workload had. To undo this restore, stop the workload first, and add --allow-mixed to each command above",
        );
    }
  } catch (error) {
    const unchangedRuns = runs.slice(changedGroupCount);
    // Ignore errors, because the next restore removes leftover staged data.
    for (const member of unchangedRuns.flatMap(({ staged }) => staged)) await member.discard().catch(() => undefined);
    if (finishedCount > 0) {
      const labels = runs.slice(0, finishedCount).map((run) => run.labels);
      await context.warn(
        `Restored before the failure: ${labels.join(", ")}. Replaced data is kept, as described above`,
      );
    }
    const [next] = unchangedRuns;
    if (changedGroupCount > 0 && next !== undefined) {
      const labels = unchangedRuns.map((run) => run.labels);
      await context.warn(`Not restored: ${labels.join(", ")}. To continue, run: ${next.finishCommand}`);
    }
    throw error;
  } finally {
    stopListening?.();
  }
  // For each replicated volume, wait until the restored data has reached the standby node. `holder` is the node that
  // serves the volume.
  const replacedVolumes = plan.groups
    .flat()
    .flatMap(({ live, write }) =>
      live?.volume && write ? { volumeName: live.volume.metadata.name, holder: write.nodeName } : [],
    );
  for (const warning of await waitForReplacedVolumesOnStandbys(context, restoreOperationName, replacedVolumes))
    await context.warn(warning);
}

/**
 * Whether a single command can undo the group's restore. `wherry undelete` brings back only trash entries, and `wherry
 * volume rollback` brings back only snapshots. So the replaced data must be either all in the trash or all in
 * snapshots. Also true if nothing was replaced.
 */
function canUndoWithOneCommand(group: readonly PreparedMember[], restored: readonly RestoredMember[]): boolean {
  const trashEntryCount = restored.filter(({ trashPath }) => trashPath !== undefined).length;
  const snapshotCount = restored.filter(({ keptSnapshot }) => keptSnapshot !== undefined).length;
  const members = group.filter((member) => willBeWritten(member) || member.live?.coverage.action === "save");
  return trashEntryCount + snapshotCount === 0 || Math.max(trashEntryCount, snapshotCount) === members.length;
}

function describeResult({ namespace, request }: DataPlan, member: PreparedMember, restored: RestoredMember): string[] {
  const { bytes, trashPath, keptSnapshot, replayed } = restored;
  const { claimName, saved, write } = member;
  const what = request.path ?? `its data (${formatBytes(bytes && (member.data?.savedBytes ?? bytes))})`;
  const lines = [`${memberDisplayName(member)} restored with ${what} on node ${write?.nodeName}`];
  if (replayed !== undefined) lines.push(`Its log was replayed, and ${replayedText(replayed)}`);
  if (member.data?.hasLog && request.newName === undefined) lines.push(unprotectedNote);
  if (trashPath !== undefined) {
    const subject = claimName === undefined ? `path ${shellQuote(saved?.path ?? "")}` : `pvc ${claimName}`;
    lines.push(`The replaced data is in the trash of node ${write?.nodeName} until you purge it: ${trashPath}`);
    const flags = `-n ${namespace} --id ${trashIdOf(trashPath)}`;
    if (request.path === undefined) lines.push(`To get it back, run: wherry undelete ${subject} ${flags} --replace`);
    else if (claimName !== undefined)
      lines.push(`To get it back, run: wherry undelete file ${shellQuote(`${claimName}/${request.path}`)} ${flags}`);
  }
  if (keptSnapshot !== undefined)
    lines.push(
      `The replaced data is kept as the snapshot ${keptSnapshot}`,
      `To get it back, run: wherry volume rollback ${claimName} ${keptSnapshot} -n ${namespace}`,
    );
  return lines;
}
