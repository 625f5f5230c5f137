/** The backup scheduler: decides when a backup is due, supervises the attempt and records the result. */
import { BackupError } from "../../additions/backup/backup_error.ts";
import { vanishedPhrase } from "../../additions/backup/backup_problem.ts";
import { parseBackupName } from "../../additions/backup/names.ts";
import { type BackupSchedule, BackupState, scheduleObject, stateOfSchedule } from "../../additions/backup/schedule.ts";
import { lastArchive } from "../../additions/volumes/backup/destination_history.ts";
import { findSchedule } from "../../additions/volumes/backup/schedule_objects.ts";
import type { Client } from "../../client/client.ts";
import { EventRecorder } from "../../client/events.ts";
import { nextTime } from "../../control/workloads/cron_job/schedule_times.ts";
import { nextAlignedTick, rfc3339 } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { parseSchedule } from "../../kinds/batch/cron_schedule.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { editable } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { type Attempt, type BackupResult, type BackupSources, runScheduledBackup } from "./scheduled_backup.ts";

export interface ScheduledBackupsOptions extends BackupSources {
  readonly nodeName: string;
  /** Default: `runScheduledBackup`. */
  readonly save?: (attempt: Attempt) => Promise<BackupResult>;
}

const pollMs = 15_000;
const retryMs = 10 * 60_000;
/** An attempt that finds the earlier backups missing writes nothing, so it can be repeated sooner. */
const vanishedRetryMs = 60_000;
/** Keeps the state far below the size limit of a ConfigMap. Only the oldest retained backups are listed. */
const maxKeptListed = 500;
/** An attempt that moves no data for this long fails. Requests to a bucket have shorter timeouts of their own. */
const stallMs = 20 * 60_000;
/** A backup of volumes can take hours. It is recorded as active this often, so that it is not reported as missed. */
const activeMs = 10 * 60_000;

/** When the next backup is due; undefined if never. A `state` that belongs to another schedule is ignored. */
export function dueAt(schedule: BackupSchedule, state: BackupState | undefined, timeZone: string): number | undefined {
  if (state?.set !== schedule.set) return Date.parse(schedule.set);
  if (state.tried !== undefined)
    return Date.parse(state.tried) + (state.problem?.includes(vanishedPhrase) ? vanishedRetryMs : retryMs);
  if (state.last === undefined || state.restored !== undefined) return Date.parse(schedule.set);
  const parsed = parseSchedule(schedule.schedule);
  if (typeof parsed === "string") return undefined;
  return nextTime(parsed.times, Date.parse(state.last), parsed.timeZone ?? timeZone);
}

/**
 * Runs on the leader until `signal` is aborted. Missed backups are made up for by a single one. A failure is reported
 * as an event and in the state, and is retried every ten minutes.
 */
export async function runBackupSchedule(options: ScheduledBackupsOptions, signal: AbortSignal): Promise<void> {
  const scheduler = new Scheduler(options, signal);
  while (!signal.aborted) {
    try {
      await scheduler.backUpIfDue();
    } catch (error) {
      options.log.warn("cannot process the backup schedule; retrying", { error: describeError(error) });
    }
    await nextAlignedTick(options.clock, pollMs, signal);
  }
}

type Outcome = { readonly result: BackupResult } | { readonly error: unknown };

class Scheduler {
  readonly #options: ScheduledBackupsOptions;
  readonly #signal: AbortSignal;
  readonly #events: EventRecorder;
  /** Directories with an unfinished attempt. A call into a hung file system cannot be cancelled and holds a thread. */
  readonly #busy = new Set<string>();

  constructor(options: ScheduledBackupsOptions, signal: AbortSignal) {
    const { client, clock, log, nodeName } = options;
    this.#options = options;
    this.#signal = signal;
    this.#events = new EventRecorder({ client, clock, log, component: "wherry-backup", host: nodeName });
  }

  async backUpIfDue(): Promise<void> {
    const { client, clock } = this.#options;
    const schedule = await findSchedule(client);
    if (schedule === undefined) return;
    const { data: before } = BackupState.safeParse((await findState(client))?.data);
    const due = dueAt(schedule, before, clock.timeZone ?? "UTC");
    if (due === undefined || clock.now() < due) return;
    const startedAt = rfc3339(clock.now());
    const outcome = await this.#supervise(schedule, before?.set === schedule.set ? before : undefined);
    // The state belongs to the new schedule, or was deleted with the old one.
    if (outcome === undefined || (await this.#reread(schedule)) === undefined) return;
    if ("result" in outcome) await this.#recordSuccess(schedule, startedAt, outcome.result);
    else await this.#recordFailure(schedule, startedAt, before, outcome.error);
  }

  /** The stored schedule, or undefined if it was changed or turned off. An adoption is not a change. */
  async #reread(schedule: BackupSchedule): Promise<BackupSchedule | undefined> {
    const current = await findSchedule(this.#options.client);
    const settings = (one: BackupSchedule) => JSON.stringify({ ...one, adopted: undefined });
    return current !== undefined && settings(current) === settings(schedule) ? current : undefined;
  }

  /** Runs one attempt. Returns undefined, without waiting for it, if the schedule changes or leadership is lost. */
  async #supervise(schedule: BackupSchedule, before: BackupState | undefined): Promise<Outcome | undefined> {
    const options = this.#options;
    const { clock, save = (attempt: Attempt) => runScheduledBackup(options, attempt) } = options;
    const { to } = schedule;
    if (this.#busy.has(to))
      return { error: new BackupError(`an earlier backup to ${to} is still blocked: check that it responds`) };
    const ended = new AbortController();
    const signal = AbortSignal.any([this.#signal, ended.signal]);
    let progressMs = clock.monotonicMs();
    const progressed = () => {
      progressMs = clock.monotonicMs();
    };
    let outcome: Outcome | undefined;
    let recordedMs = progressMs;
    if (schedule.s3 === undefined) this.#busy.add(to);
    void save({ schedule, before, signal, progressed, reread: () => this.#reread(schedule) })
      .then(
        (result): Outcome => ({ result }),
        (error: unknown): Outcome => ({ error }),
      )
      .then((settled) => {
        outcome = settled;
        this.#busy.delete(to);
        ended.abort();
      });
    try {
      for (;;) {
        await nextAlignedTick(clock, pollMs, signal);
        if (this.#signal.aborted) return undefined;
        if (outcome !== undefined) return outcome;
        // A short API outage is no reason to give up an upload.
        if ((await this.#reread(schedule).catch(() => schedule)) === undefined) return undefined;
        if (clock.monotonicMs() - progressMs >= stallMs)
          return { error: new BackupError(`${to} did not respond for ${stallMs / 60_000} minutes`) };
        if (!schedule.volumes || before === undefined || progressMs - recordedMs < activeMs) continue;
        recordedMs = progressMs;
        await this.#writeState({ ...before, active: rfc3339(clock.now()) }).catch(() => undefined);
      }
    } finally {
      ended.abort();
    }
  }

  async #recordSuccess(
    schedule: BackupSchedule,
    startedAt: string,
    { name, pruned, kept = [], volumes }: BackupResult,
  ): Promise<void> {
    const { clock, log } = this.#options;
    const { to } = schedule;
    const state: BackupState = {
      ...stateOfSchedule(schedule),
      ...volumes,
      due: startedAt,
      last: startedAt,
      file: name,
    };
    const next = dueAt(schedule, state, clock.timeZone ?? "UTC");
    const subject = await this.#writeState({
      ...state,
      // A schedule with no next time is never late.
      due: next === undefined ? "9999-12-31T23:59:59Z" : rfc3339(next),
      pruneProblem: pruned?.problem,
      kept: kept.length === 0 ? undefined : JSON.stringify(kept.slice(-maxKeptListed)),
      unadopted: pruned?.unadopted ? String(pruned.unadopted) : undefined,
    });
    log.info("the cluster was backed up", { to, file: name });
    this.#events.report(subject, "Normal", "BackupMade", `${name} to ${to}`);
    for (const [reason, problem] of [
      ["VolumeBackupFailed", volumes?.volumeProblem],
      ["BackupCheckFailed", volumes?.checkProblem],
    ] as const) {
      if (problem === undefined) continue;
      log.error("volume data is not completely backed up", { to, reason, error: problem });
      this.#events.report(subject, "Warning", reason, problem);
    }
    if (pruned?.problem === undefined) return;
    log.warn("cannot delete old backups; retrying after the next backup", { to, error: pruned.problem });
    this.#events.report(subject, "Warning", "BackupPruneFailed", pruned.problem);
  }

  async #recordFailure(
    schedule: BackupSchedule,
    tried: string,
    before: BackupState | undefined,
    error: unknown,
  ): Promise<void> {
    const { client, log, nodeName } = this.#options;
    const { set, to } = schedule;
    const problem = `on ${nodeName}: ${describeError(error)}`;
    const due = before?.set === set ? before.due : set;
    // A change to the schedule resets the state.
    const last = before?.last ?? parseBackupName((await lastArchive(client, to)) ?? "")?.created;
    const { file, kept, volumeProblem, checked, checkedPart, checkProblem } = before ?? {};
    const earlier = { last, file, kept, volumeProblem, checked, checkedPart, checkProblem };
    const subject = await this.#writeState({ ...stateOfSchedule(schedule), ...earlier, due, problem, tried });
    log.error("the cluster could not be backed up", { to, error: problem });
    this.#events.report(subject, "Warning", "BackupFailed", problem);
  }

  async #writeState(state: BackupState) {
    const { client } = this.#options;
    const data: Record<string, string> = {};
    for (const [name, value] of Object.entries(state)) if (value !== undefined) data[name] = value;
    const known = await findState(client);
    const object = await (known === undefined
      ? client.create(configMapKind, { metadata: scheduleObject, data })
      : client.update(configMapKind, { ...editable(known), data }));
    return { ...object, apiVersion: "v1", kind: "ConfigMap" };
  }
}

const findState = (client: Client) => client.get(configMapKind, scheduleObject).catch(ignoreNotFound);

function ignoreNotFound(error: unknown): undefined {
  if (!isNotFound(error)) throw error;
  return undefined;
}
