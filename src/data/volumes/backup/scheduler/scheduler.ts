/**
 * The backup scheduler: decides when a backup is due, supervises the attempt and records the result in a state
 * ConfigMap. A schedule's `to` field is the backup destination.
 */

import type { Client } from "../../../../client/client.ts";
import { EventRecorder } from "../../../../client/events.ts";
import { dumpAnnotation } from "../../../../cluster/inventory/item.ts";
import { isPodReady, isPodTerminal } from "../../../../control/pod_state.ts";
import { nextScheduledTime } from "../../../../control/workloads/cron_job/schedule_times.ts";
import { rfc3339, sleepUntilNextTick } from "../../../../env/clock.ts";
import { describeError } from "../../../../env/log.ts";
import { parseSchedule } from "../../../../kinds/batch/cron_schedule.ts";
import { configMapKind } from "../../../../kinds/core/config_map.ts";
import { nodeKind } from "../../../../kinds/core/node.ts";
import { type Pod, podKind } from "../../../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../../kinds/meta/status_error.ts";
import { isMemoryShort, sandboxChangedAt } from "../../../../wherry_api/node/memory_short.ts";
import { BackupError, OverridableError } from "../../../backup/backup_error.ts";
import { isInFuture } from "../../../backup/future.ts";
import { parseBackupName } from "../../../backup/names.ts";
import {
  type BackupSchedule,
  BackupState,
  type KeptBackup,
  objectRefOf,
  publicSettingsOf,
} from "../../../backup/schedule.ts";
import type { WalController } from "../../wal/controller.ts";
import type { NewData } from "../built_in/new_data.ts";
import { lastArchive } from "../destination_history.ts";
import { findScheduleInUse } from "../schedule_objects.ts";
import type { DestinationWatch } from "./destination_watch.ts";
import {
  type BackupAttempt,
  type BackupDependencies,
  type BackupResult,
  runScheduledBackup,
} from "./scheduled_backup.ts";

export interface ScheduledBackupsOptions extends BackupDependencies {
  readonly nodeName: string;
  /** Takes one backup (default: `runScheduledBackup`). */
  readonly save?: (attempt: BackupAttempt) => Promise<BackupResult>;
  /** Called at each poll at which drills are scheduled and no backup is due. A drill must not delay the backups. */
  readonly startDrillIfDue?: (schedule: BackupSchedule) => void;
  /** Asked at each poll at which no backup is due. */
  readonly destinationWatch?: Pick<DestinationWatch, "checkIfDue">;
  /** Asks for extra backups, and learns what each backup has done for the databases' logs. */
  readonly wal?: Pick<WalController, "namespacesToBackUp" | "beginBackup">;
  /** Makes a built-in backup due before its time. */
  readonly newData?: Pick<NewData, "needsBackup">;
}

const pollMs = 15_000;
const retryMs = 10 * 60_000;
const builtInRetryMs = 60 * 60_000;
/** The built-in backups begin during an app's first deploy, which their first one should not disturb. */
const builtInDelayMs = 90_000;
/**
 * The retry delay if an attempt failed because earlier backups are missing from the destination. Such an attempt writes
 * nothing, so it is cheap to retry often.
 */
const lostBackupsRetryMs = 60_000;
/**
 * The maximum length of the state ConfigMap's list of backups that are kept beyond the retention policy. The limit
 * prevents the ConfigMap from growing too large.
 */
const maxListedKeptBackups = 500;
/** An attempt fails if it transfers no data for this long. S3 requests also have separate, shorter timeouts. */
const stallTimeoutMs = 20 * 60_000;
/**
 * How often a running backup writes a heartbeat to the state's `active` field. Without the heartbeat, a volume backup
 * that takes hours would be reported as missed.
 */
const heartbeatIntervalMs = 10 * 60_000;
const maxDatabaseWaitMs = 10 * 60_000;

/**
 * Returns when the next backup is due, or undefined if the schedule is paused or has no next time.
 *
 * A schedule is identified by its `configuredAt` time, which the state stores as `state.set`. If the two differ, the
 * state is left over from an earlier schedule and is ignored.
 *
 * A stored time in the future comes from a clock that was ahead. The backup is then due now, and replaces that time.
 */
export function dueAt(
  schedule: BackupSchedule,
  state: BackupState | undefined,
  timeZone: string,
  nowMs: number,
): number | undefined {
  if (state?.paused !== undefined) return undefined;
  const setMs = Date.parse(schedule.configuredAt);
  const configuredMs = isInFuture(setMs, nowMs)
    ? nowMs
    : Math.min(setMs, nowMs) + (schedule.builtIn ? builtInDelayMs : 0);
  if (state?.set !== schedule.configuredAt) return configuredMs;
  if (isInFuture(Date.parse(state.tried ?? state.last ?? ""), nowMs)) return nowMs;
  // `tried` is the time of the last attempt, and is set only if that attempt failed. `last` is the time of the last
  // successful backup. `restored` is set if the cluster has just been restored from a backup.
  if (state.tried !== undefined && schedule.builtIn) return Date.parse(state.tried) + builtInRetryMs;
  if (state.tried !== undefined) return Date.parse(state.tried) + (state.vanished ? lostBackupsRetryMs : retryMs);
  if (state.last === undefined || state.restored !== undefined) return configuredMs;
  const parsed = parseSchedule(schedule.schedule);
  if (typeof parsed === "string") return undefined;
  return nextScheduledTime(parsed.times, Date.parse(state.last), parsed.timeZone ?? timeZone);
}

/**
 * Takes the scheduled backups. Runs on the leader until `signal` is aborted. If several backups were missed, a single
 * backup catches up. A failure is reported as an event and in the state ConfigMap, and is retried every ten minutes.
 */
export async function runBackupSchedule(options: ScheduledBackupsOptions, signal: AbortSignal): Promise<void> {
  const scheduler = new Scheduler(options, signal);
  while (!signal.aborted) {
    try {
      await scheduler.backUpIfDue();
    } catch (error) {
      options.log.warn("cannot process the backup schedule; retrying", { error: describeError(error) });
    }
    await sleepUntilNextTick(options.clock, pollMs, signal);
  }
}

type ResultOrError = { readonly result: BackupResult } | { readonly error: unknown };

class Scheduler {
  readonly #options: ScheduledBackupsOptions;
  readonly #signal: AbortSignal;
  readonly #events: EventRecorder;
  /** Until then, a pod's status may be from before a reboot. */
  readonly #staleUntilMs: number;
  #databaseDeadlineMs: number | undefined;
  #hasNewData = false;

  constructor(options: ScheduledBackupsOptions, signal: AbortSignal) {
    const { client, clock, log, nodeName } = options;
    this.#options = options;
    this.#signal = signal;
    this.#staleUntilMs = clock.monotonicMs() + 60_000;
    this.#events = new EventRecorder({ client, clock, log, component: "wherry-backup", host: nodeName });
  }

  async backUpIfDue(): Promise<void> {
    const { client, clock } = this.#options;
    const schedule = await findScheduleInUse(client);
    if (schedule === undefined || schedule.builtIn?.obstacle !== undefined) return;
    const { data: previousState } = BackupState.safeParse((await findState(client, schedule))?.data);
    const due = dueAt(schedule, previousState, clock.timeZone ?? "UTC", clock.now());
    if (schedule.builtIn !== undefined && (await this.#options.newData?.needsBackup())) this.#hasNewData = true;
    // The first backup, and the retry of a failed one, have their own times.
    const isEarly = this.#hasNewData && previousState?.last !== undefined && previousState.tried === undefined;
    if (!isEarly && (due === undefined || clock.now() < due)) {
      const extraFor = this.#options.wal?.namespacesToBackUp() ?? [];
      if (schedule.volumes && previousState && !previousState.paused && extraFor.length > 0)
        return this.#takeExtraBackup(schedule, previousState, extraFor);
      if (previousState !== undefined) this.#options.destinationWatch?.checkIfDue(schedule, previousState);
      if (schedule.drill !== undefined && !previousState?.paused) this.#options.startDrillIfDue?.(schedule);
      return;
    }
    if (schedule.volumes && (await this.#waitsForDatabase(previousState?.restored !== undefined))) return;
    this.#databaseDeadlineMs = undefined;
    this.#hasNewData = false;
    const startedAt = rfc3339(clock.now());
    const outcome = await this.#runSupervisedAttempt(
      schedule,
      previousState?.set === schedule.configuredAt ? previousState : undefined,
      startedAt,
    );
    // Record nothing if the schedule was changed or turned off meanwhile, because the state ConfigMap no longer
    // describes the schedule that started this backup.
    const current = outcome && (await this.#rereadSchedule(schedule));
    if (outcome === undefined || current === undefined) return;
    if ("result" in outcome) await this.#recordSuccess(current, startedAt, outcome.result);
    else await this.#recordFailure(current, startedAt, previousState, outcome.error);
  }

  /** It leaves the schedule's times and results as they are, apart from those of the maintenance that follows it. */
  async #takeExtraBackup(schedule: BackupSchedule, previousState: BackupState, extraFor: readonly string[]) {
    const { client, clock, log } = this.#options;
    const outcome = await this.#runSupervisedAttempt(schedule, previousState, rfc3339(clock.now()), extraFor);
    if (outcome === undefined || (await this.#rereadSchedule(schedule)) === undefined) return;
    const { to } = schedule;
    let changes: Partial<BackupState> = { running: undefined, progress: undefined, active: undefined };
    if ("result" in outcome) {
      const { name, pruned, kept = [], reach, volumes: { checked, checkedPart, checkProblem } = {} } = outcome.result;
      changes = { ...changes, checked, checkedPart, checkProblem, kept: keptText(kept), pruneProblem: pruned?.problem };
      if (reach !== undefined) changes.reach = JSON.stringify(reach);
      log.info("took an extra backup for continuous backups", { to, file: name });
    } else log.warn("cannot take an extra backup; retrying", { to, error: describeError(outcome.error) });
    const data = Object.fromEntries(Object.entries(changes).map(([key, value]) => [key, value ?? null]));
    await client.patch(configMapKind, objectRefOf(schedule), "application/merge-patch+json", { data });
  }

  /**
   * After a restore, or a reboot while memory is short, a database may still be starting. Its dump would fail, and be
   * retried only by the next backup.
   */
  async #waitsForDatabase(isRestored: boolean): Promise<boolean> {
    const { client, clock } = this.#options;
    this.#databaseDeadlineMs ??= clock.monotonicMs() + maxDatabaseWaitMs;
    if (clock.monotonicMs() >= this.#databaseDeadlineMs) return false;
    if (!isRestored && !(await client.list(nodeKind)).items.some(isMemoryShort)) return false;
    const databases = (await client.list(podKind)).items.filter(
      (pod) => pod.metadata.annotations?.[dumpAnnotation] && !isPodTerminal(pod),
    );
    if (isRestored) return !databases.every(isPodReady);
    const isRecent = (pod: Observed<Pod>) => clock.now() - Date.parse(sandboxChangedAt(pod) ?? "") < maxDatabaseWaitMs;
    return databases.some((pod) => clock.monotonicMs() < this.#staleUntilMs || (!isPodReady(pod) && isRecent(pod)));
  }

  /**
   * Reads the schedule again. Returns undefined if it was turned off or changed. The comparison ignores `adopted`,
   * which lists the older backups that this schedule may prune, and the drills.
   */
  async #rereadSchedule(schedule: BackupSchedule): Promise<BackupSchedule | undefined> {
    const current = await findScheduleInUse(this.#options.client);
    const settingsJson = (candidate: BackupSchedule) =>
      JSON.stringify({
        ...candidate,
        adopted: undefined,
        drill: undefined,
        drillEgress: undefined,
        drillSetAt: undefined,
      });
    return current !== undefined && settingsJson(current) === settingsJson(schedule) ? current : undefined;
  }

  /**
   * Runs one backup attempt and returns its outcome. If the schedule changes or leadership is lost, returns undefined
   * without waiting for the attempt.
   */
  async #runSupervisedAttempt(
    schedule: BackupSchedule,
    previousState: BackupState | undefined,
    startedAt: string,
    extraFor?: readonly string[],
  ): Promise<ResultOrError | undefined> {
    const options = this.#options;
    const { clock, save = (attempt: BackupAttempt) => runScheduledBackup(options, attempt) } = options;
    const { to } = schedule;
    // Recording the outcome replaces the whole state, which removes these keys.
    const recordActivity = (data: Readonly<Record<string, string | null>>) =>
      options.client
        .patch(configMapKind, objectRefOf(schedule), "application/merge-patch+json", { data })
        .catch(() => undefined);
    await recordActivity({ running: startedAt, progress: null });
    const attemptAbort = new AbortController();
    const signal = AbortSignal.any([this.#signal, attemptAbort.signal]);
    let lastProgressMs = clock.monotonicMs();
    let unrecordedProgress: string | undefined;
    const reportProgress = (text?: string) => {
      unrecordedProgress = text ?? unrecordedProgress;
      lastProgressMs = clock.monotonicMs();
    };
    let outcome: ResultOrError | undefined;
    let lastHeartbeatMs = lastProgressMs;
    const onEnded = options.wal?.beginBackup(extraFor);
    const rereadSchedule = () => this.#rereadSchedule(schedule);
    void save({ schedule, previousState, signal, extraFor, reportProgress, rereadSchedule })
      .then(
        (result): ResultOrError => ({ result }),
        (error: unknown): ResultOrError => ({ error }),
      )
      .then((settled) => {
        const result = "result" in settled ? settled.result : undefined;
        const problem = "error" in settled ? describeError(settled.error) : result?.volumes?.volumeProblem;
        onEnded?.({ name: result?.name, logs: result?.logs, problem, isBuiltIn: schedule.builtIn !== undefined });
        outcome = settled;
        attemptAbort.abort();
      });
    try {
      for (;;) {
        await sleepUntilNextTick(clock, pollMs, signal);
        if (this.#signal.aborted) return undefined;
        if (outcome !== undefined) return outcome;
        // If the schedule cannot be read, assume that it is unchanged, so that a short API outage does not abort the
        // upload.
        if ((await this.#rereadSchedule(schedule).catch(() => schedule)) === undefined) return undefined;
        if (clock.monotonicMs() - lastProgressMs >= stallTimeoutMs)
          return { error: new BackupError(`${to} did not respond for ${stallTimeoutMs / 60_000} minutes`) };
        const progress = unrecordedProgress;
        unrecordedProgress = undefined;
        if (progress !== undefined) await recordActivity({ progress });
        if (!schedule.volumes || previousState === undefined || lastProgressMs - lastHeartbeatMs < heartbeatIntervalMs)
          continue;
        lastHeartbeatMs = lastProgressMs;
        await recordActivity({ active: rfc3339(clock.now()) });
      }
    } finally {
      attemptAbort.abort();
    }
  }

  async #recordSuccess(
    schedule: BackupSchedule,
    startedAt: string,
    { name, isOnDataDisk, pruned, kept = [], reach, volumes }: BackupResult,
  ): Promise<void> {
    const { clock, log } = this.#options;
    const { to } = schedule;
    const state: BackupState = {
      ...publicSettingsOf(schedule),
      ...volumes,
      due: startedAt,
      last: startedAt,
      file: name,
      onDataDisk: isOnDataDisk ? "true" : undefined,
    };
    const next = dueAt(schedule, state, clock.timeZone ?? "UTC", clock.now());
    const stateConfigMap = await this.#writeState(schedule, {
      ...state,
      reach: reach && JSON.stringify(reach),
      // If the schedule has no next time, use a date in the far future, so that it is never reported as late.
      due: next === undefined ? "9999-12-31T23:59:59Z" : rfc3339(next),
      pruneProblem: pruned?.problem,
      kept: keptText(kept),
      // The number of old backups that this schedule may not prune, because another schedule wrote them.
      unadopted: pruned?.unadoptedCount ? String(pruned.unadoptedCount) : undefined,
    });
    log.info("the cluster was backed up", { to, file: name });
    this.#events.report(stateConfigMap, "Normal", "BackupMade", `${name} to ${to}`);
    for (const [reason, problem] of [
      ["VolumeBackupFailed", volumes?.volumeProblem],
      ["BackupCheckFailed", volumes?.checkProblem],
    ] as const) {
      if (problem === undefined) continue;
      log.error("volume data is not completely backed up", { to, reason, error: problem });
      this.#events.report(stateConfigMap, "Warning", reason, problem);
    }
    if (pruned?.problem === undefined) return;
    log.warn("cannot delete old backups; retrying after the next backup", { to, error: pruned.problem });
    this.#events.report(stateConfigMap, "Warning", "BackupPruneFailed", pruned.problem);
  }

  async #recordFailure(
    schedule: BackupSchedule,
    triedAt: string,
    previousState: BackupState | undefined,
    error: unknown,
  ): Promise<void> {
    const { client, log, nodeName } = this.#options;
    const { configuredAt, to } = schedule;
    const problem = `on ${nodeName}: ${describeError(error)}`;
    const due = previousState?.set === configuredAt ? previousState.due : configuredAt;
    // Find the time of the last successful backup. The state loses this time when the schedule is changed, so fall back
    // to the timestamp in the last archive's file name.
    const last = previousState?.last ?? parseBackupName((await lastArchive(client, to)) ?? "")?.created;
    // `checked`, `checkedPart` and `checkProblem` describe the last integrity check of the volume data.
    const { file, onDataDisk, reach, kept, volumeProblem, checked, checkedPart, checkProblem } = previousState ?? {};
    const carriedOverFields = {
      last,
      file,
      onDataDisk,
      reach,
      kept,
      volumeProblem,
      checked,
      checkedPart,
      checkProblem,
    };
    const stateConfigMap = await this.#writeState(schedule, {
      ...publicSettingsOf(schedule),
      ...carriedOverFields,
      due,
      problem,
      vanished: error instanceof OverridableError && error.option === "acceptMissing" ? "true" : undefined,
      tried: triedAt,
    });
    log.error("the cluster could not be backed up", { to, error: problem });
    this.#events.report(stateConfigMap, "Warning", "BackupFailed", problem);
  }

  async #writeState(schedule: BackupSchedule, state: BackupState) {
    const { client } = this.#options;
    const data: Record<string, string> = {};
    for (const [name, value] of Object.entries(state)) if (value !== undefined) data[name] = value;
    const existing = await findState(client, schedule);
    const object = await (existing === undefined
      ? client.create(configMapKind, { metadata: objectRefOf(schedule), data })
      : client.update(configMapKind, { ...mutableCopy(existing), data }));
    return { ...object, apiVersion: "v1", kind: "ConfigMap" };
  }
}

const keptText = (kept: readonly KeptBackup[]) =>
  kept.length === 0 ? undefined : JSON.stringify(kept.slice(-maxListedKeptBackups));

const findState = (client: Client, schedule: BackupSchedule) =>
  client.get(configMapKind, objectRefOf(schedule)).catch(ignoreNotFound);
