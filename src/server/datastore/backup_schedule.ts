import { removeOldest, type SavedBackup, saveBackup } from "../../backup/save.ts";
import { type BackupSchedule, BackupState, placeAt, readSchedule, scheduleObject } from "../../backup/schedule.ts";
import type { Client } from "../../client/client.ts";
import { EventRecorder } from "../../client/events.ts";
import { nextTime } from "../../control/workloads/cron_times.ts";
import { nextBeat, rfc3339, sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { parseSchedule } from "../../kinds/batch/cron_schedule.ts";
import { type ConfigMap, configMapKind } from "../../kinds/core/config_map.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { editable, type Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/status_error.ts";

export interface ScheduledBackupsOptions extends Pick<Env, "clock" | "log" | "disk" | "httpClient"> {
  readonly client: Client;
  readonly nodeName: string;
  /** backup/archive.ts */
  readonly archive: () => AsyncIterable<Uint8Array>;
  /** Default: seals the archive and keeps it where the schedule says. */
  readonly save?: (schedule: BackupSchedule) => Promise<Pick<SavedBackup, "name">>;
}

const lookEveryMs = 15_000;
const retryMs = 10 * 60_000;
/** Of scrypt: a tenth of a second and 32 MiB, for a server has other things to do. */
const workFactor = 15;

/** When a backup is to be made; undefined: never. `state` is of this schedule, or of none. */
export function dueAt(schedule: BackupSchedule, state: BackupState | undefined, timeZone: string): number | undefined {
  if (state?.set !== schedule.set) return Date.parse(schedule.set);
  if (state.tried !== undefined) return Date.parse(state.tried) + retryMs;
  if (state.last === undefined) return Date.parse(schedule.set);
  const parsed = parseSchedule(schedule.schedule);
  if (typeof parsed === "string") return undefined;
  return nextTime(parsed.times, Date.parse(state.last), parsed.timeZone ?? timeZone);
}

/**
 * As the leader: makes the backups that are due, until `signal` is aborted. What was missed while no server ran is made up for by one. One that
 * fails is an event, stands in the state, and is tried again every ten minutes.
 */
export async function keepBackups(options: ScheduledBackupsOptions, signal: AbortSignal): Promise<void> {
  const { clock, client, log, nodeName } = options;
  const events = new EventRecorder({ client, clock, log, component: "wherry-backup", host: nodeName });
  while (!signal.aborted) {
    try {
      await tend(options, events);
    } catch (error) {
      log.warn("the schedule of backups could not be looked after; it is tried again", { error: describeError(error) });
    }
    await nextBeat(clock, lookEveryMs, signal);
  }
}

async function tend(options: ScheduledBackupsOptions, events: EventRecorder): Promise<void> {
  const { client, clock, log, nodeName } = options;
  const secret = await client.get(secretKind, scheduleObject).catch(absent);
  if (secret === undefined) return;
  const schedule = readSchedule(secret.data);
  const known = await client.get(configMapKind, scheduleObject).catch(absent);
  const { data: before } = BackupState.safeParse(known?.data);
  const timeZone = clock.timeZone ?? "UTC";
  const due = dueAt(schedule, before, timeZone);
  if (due === undefined || clock.now() < due) return;
  const startedAt = rfc3339(clock.now());
  const save = options.save ?? ((wanted: BackupSchedule) => saveScheduled(options, wanted));
  let state: BackupState;
  let failure: string | undefined;
  try {
    const { name } = await save(schedule);
    const made: BackupState = { set: schedule.set, to: schedule.to, due: startedAt, last: startedAt, file: name };
    const next = dueAt(schedule, made, timeZone);
    // A schedule without an end: it is never late.
    state = { ...made, due: next === undefined ? "9999-12-31T23:59:59Z" : rfc3339(next) };
  } catch (error) {
    failure = `on ${nodeName}: ${describeError(error)}`;
    const { last, file } = before ?? {};
    state = {
      set: schedule.set,
      to: schedule.to,
      due: before?.set === schedule.set ? before.due : schedule.set,
      ...(last === undefined ? {} : { last }),
      ...(file === undefined ? {} : { file }),
      problem: failure,
      tried: startedAt,
    };
  }
  const object = await writeState(client, known, state);
  const subject = { ...object, apiVersion: "v1", kind: "ConfigMap" };
  if (failure === undefined) {
    log.info("the cluster was backed up", { to: schedule.to, file: state.file });
    events.report(subject, "Normal", "BackupMade", `${state.file} to ${schedule.to}`);
  } else {
    log.error("the cluster could not be backed up", { to: schedule.to, error: failure });
    events.report(subject, "Warning", "BackupFailed", failure);
  }
}

function writeState(client: Client, known: Observed<ConfigMap> | undefined, state: BackupState) {
  const data: Record<string, string> = {};
  for (const [name, value] of Object.entries(state)) if (value !== undefined) data[name] = value;
  if (known === undefined) return client.create(configMapKind, { metadata: scheduleObject, data });
  return client.update(configMapKind, { ...editable(known), data });
}

async function saveScheduled(
  { archive, clock, disk, httpClient }: ScheduledBackupsOptions,
  { to, keep, seal, s3 }: BackupSchedule,
): Promise<SavedBackup> {
  const place = placeAt(to, s3, { disk, httpClient });
  const saved = await saveBackup({
    archive: archive(),
    seal: "passphrase" in seal ? { ...seal, workFactor } : seal,
    place,
    nowMs: clock.now(),
    rest: () => sleep(clock, 0),
  });
  await removeOldest(place, keep);
  return saved;
}

function absent(error: unknown): undefined {
  if (!isNotFound(error)) throw error;
  return undefined;
}
