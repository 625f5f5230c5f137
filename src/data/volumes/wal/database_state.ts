/** What the leader knows about one database: its series, its periods, its problem, and when it needs a base. Pure. */
import { z } from "zod";
import { rfc3339 } from "../../../env/clock.ts";
import type { Period, WalProblem } from "../../../wherry_api/storage/continuous_backup.ts";
import type { DamagedSegment, ShippingState } from "./operations.ts";
import { endedBefore, later } from "./periods.ts";
import type { DatabaseLog } from "./retention.ts";

export const Damage = z.object({ message: z.string(), since: z.string() });
export type Damage = z.infer<typeof Damage>;

/** It changes only with a series, a base, a problem or a pruning. */
export const StoredState = z.object({
  series: z.string().optional(),
  /** True if the series has a conflict. */
  isEnded: z.boolean().optional(),
  periods: z.array(
    z.object({
      series: z.string(),
      after: z.string().default(""),
      from: z.string(),
      to: z.string(),
      isLast: z.boolean(),
    }),
  ),
  /** True if `periods` are those of the built-in backups. */
  isBuiltIn: z.boolean().optional(),
  /** What the built-in backups could recover when the owner's schedule replaced them. */
  builtInPeriods: z.array(z.object({ from: z.string(), to: z.string() })).optional(),
  /** The app's newest finished release when its newest backup was taken. */
  release: z.string().optional(),
  behindSince: z.string().optional(),
  withoutBaseSince: z.string().optional(),
  damage: Damage.optional(),
  /** The problem of the last backup in this series. */
  backupProblem: z.string().optional(),
  /** The last request of `backup free` that the periods reflect. */
  droppedAt: z.string().optional(),
});
export type StoredState = z.infer<typeof StoredState>;

export interface Observation extends Omit<ShippingState, "database"> {
  /** False if the database is stopped on purpose, lacks the setting, or has no destination that it may use. */
  readonly isExpected: boolean;
  /** True if it runs, and waits for a backup to create the repository. */
  readonly needsRepository: boolean;
  readonly release: string | undefined;
  /** True while the app is paused, or a new release is on trial. */
  readonly isPaused: boolean;
  readonly restoreDamage?: Damage | undefined;
  readonly droppedAt?: string | undefined;
  /** Those of all databases. */
  readonly damagedSegments?: readonly DamagedSegment[] | undefined;
}

export interface FinishedBackup {
  /** Undefined if no archive was written. */
  readonly name: string | undefined;
  /** Undefined if the destination could not be read. */
  readonly logs: readonly DatabaseLog[] | undefined;
  readonly problem: string | undefined;
  readonly isBuiltIn?: boolean | undefined;
  /** The databases that it was to save, as they were when it began. */
  readonly before: ReadonlyMap<string, DatabaseState["current"]>;
}

const maxCauseChars = 500;
const minuteMs = 60_000;
const behindMs = 5 * minuteMs;
const noBaseMs = 60 * minuteMs;
const dayMs = 1440 * minuteMs;
/** The time from a backup to the next extra one, by the number of misses. Each may freeze the database in vain. */
const extraDelaysMs = [minuteMs, 5 * minuteMs, 60 * minuteMs];

export class DatabaseState {
  readonly stored: StoredState;
  #seen: Observation | undefined;
  #confirmedAtMs = Number.NEGATIVE_INFINITY;
  #expectedSinceMs: number | undefined;
  #lastBackupAtMs = Number.NEGATIVE_INFINITY;
  /** The backups that have written an archive, and left the series without a base. */
  #misses = 0;
  /** True from a change of the destination until the first series in it. */
  #hasLackedRepository = false;

  constructor(stored: StoredState = { periods: [] }) {
    this.stored = stored;
  }

  get current(): Pick<StoredState, "release" | "series"> {
    return { release: this.#seen?.release, series: this.stored.series };
  }

  /** True while a new container has neither a reading nor a problem. Its data may not continue the series. */
  get isStarting(): boolean {
    return this.#seen?.isExpected === true && this.#seen.confirmed === undefined && this.#seen.problem === undefined;
  }

  get #currentPeriod() {
    return this.stored.periods.find(({ series, isLast }) => isLast && series === this.stored.series);
  }

  #isFresh(nowMs: number): boolean {
    return this.#seen?.isExpected === true && nowMs - this.#confirmedAtMs < behindMs;
  }

  /** A new container may have other data, so it counts only from its first reading. */
  #isStoring(nowMs: number): boolean {
    return this.#isFresh(nowMs) && this.#seen?.confirmed !== undefined && this.#seen.problem === undefined;
  }

  #endPeriod(): void {
    const period = this.#currentPeriod;
    if (period && this.#confirmedAtMs > 0) period.to = later(period.to, rfc3339(this.#confirmedAtMs));
  }

  #endPeriodsBefore(segment: DamagedSegment, nowMs: number): void {
    const { stored } = this;
    const periods = stored.periods.map((period) => endedBefore(period, segment));
    if (periods.every((period) => stored.periods.includes(period))) return;
    stored.periods = periods;
    stored.damage = { message: `has the missing or unreadable segment ${segment.name}`, since: rfc3339(nowMs) };
  }

  observe(seen: Observation, nowMs: number): void {
    const { stored } = this;
    const { confirmed, lost, isExpected, droppedAt, damagedSegments = [] } = seen;
    this.#seen = seen;
    this.#hasLackedRepository ||= seen.needsRepository && isExpected;
    if (droppedAt !== undefined && droppedAt !== stored.droppedAt) {
      [stored.droppedAt, stored.periods, stored.isEnded, stored.damage] = [droppedAt, [], true, undefined];
      this.#lastBackupAtMs = Number.NEGATIVE_INFINITY;
    }
    for (const segment of damagedSegments) this.#endPeriodsBefore(segment, nowMs);
    if (lost !== undefined && lost.series === stored.series) this.#endPeriodsBefore(lost, nowMs);
    if (confirmed !== undefined && confirmed.series !== stored.series) {
      this.#endPeriod();
      // The backup that has created the repository could not be a base.
      if (stored.series === undefined || this.#hasLackedRepository) this.#lastBackupAtMs = Number.NEGATIVE_INFINITY;
      this.#hasLackedRepository = false;
      [stored.series, stored.isEnded, stored.backupProblem, this.#misses] = [confirmed.series, undefined, undefined, 0];
    }
    if (confirmed !== undefined) this.#confirmedAtMs = Math.min(confirmed.atMs, nowMs);
    this.#expectedSinceMs = isExpected ? (this.#expectedSinceMs ?? nowMs) : undefined;
    const isFresh = this.#isFresh(nowMs);
    if (!this.#isStoring(nowMs)) this.#endPeriod();
    if (isFresh || !isExpected) stored.behindSince = undefined;
    else if (nowMs - (this.#expectedSinceMs ?? nowMs) >= behindMs) stored.behindSince ??= rfc3339(nowMs);
    const hasBase = this.#currentPeriod !== undefined && !seen.needsRepository;
    if (!isExpected || hasBase) stored.withoutBaseSince = undefined;
    else stored.withoutBaseSince ??= rfc3339(nowMs);
  }

  recordBackup(database: string, { name, logs, problem, before, isBuiltIn }: FinishedBackup, nowMs: number): void {
    const { stored } = this;
    const log = logs?.find((one) => one.database === database);
    const began = before.get(database);
    // A release needs only the archive, because an earlier base and the log give the data.
    if (began !== undefined && name !== undefined) stored.release = began.release;
    // A backup that began before the series must not delay its first base.
    if (began !== undefined && began.series === stored.series) {
      [this.#lastBackupAtMs, stored.backupProblem] = [nowMs, problem?.slice(0, maxCauseChars)];
      if (name !== undefined)
        this.#misses = log?.newestBase === name ? 0 : this.#misses + Number(this.#needsBase(nowMs));
    }
    if (logs === undefined) return;
    if (isBuiltIn) stored.builtInPeriods = undefined;
    else if (stored.isBuiltIn) {
      this.#endPeriod();
      stored.builtInPeriods = stored.periods.map(({ from, to }) => ({ from, to }));
    }
    stored.isBuiltIn = isBuiltIn || undefined;
    stored.periods = (log?.periods ?? []).map((period) => ({ ...period }));
    stored.isEnded = log?.conflictingSeries.includes(stored.series ?? "") || undefined;
    if (log?.damage !== undefined && log.damage !== stored.damage?.message)
      stored.damage = { message: log.damage, since: rfc3339(nowMs) };
  }

  #needsBase(nowMs: number): boolean {
    if (this.#seen?.needsRepository) return true;
    // A copy is a base only while its log is being stored.
    return this.#isStoring(nowMs) && !this.stored.isEnded && this.#currentPeriod === undefined;
  }

  wantsExtraBackup(nowMs: number): boolean {
    const seen = this.#seen;
    if (!seen?.isExpected || seen.isPaused) return false;
    const hasNewRelease = this.#currentPeriod !== undefined && seen.release !== this.stored.release;
    if (!this.#needsBase(nowMs) && !(hasNewRelease && this.#isFresh(nowMs))) return false;
    return nowMs - this.#lastBackupAtMs >= (extraDelaysMs[this.#misses] ?? dayMs);
  }

  periods(nowMs: number): Period[] {
    const open = this.#isStoring(nowMs) ? this.#currentPeriod : undefined;
    return this.stored.periods.map((one) => (one === open ? { from: one.from } : { from: one.from, to: one.to }));
  }

  /** The part of `builtInPeriods` that is left. `since` is the time of the oldest built-in backup of its namespace. */
  builtInPeriods(since: string | undefined): Period[] {
    if (since === undefined) return [];
    const periods = this.stored.builtInPeriods ?? [];
    return periods.filter(({ to }) => to > since).map(({ from, to }) => ({ from: later(from, since), to }));
  }

  /** Completes "New writes are not protected until ...". */
  waitsFor(): string | undefined {
    const { isExpected, problem, needsRepository } = this.#seen ?? {};
    const lacksBase = this.stored.withoutBaseSince !== undefined;
    // A base does not help while the log cannot be stored, unless it creates the repository.
    if (isExpected && problem && !(lacksBase && needsRepository))
      return `its log is stored again (${problem.slice(0, maxCauseChars)})`;
    if (lacksBase) return "its next base backup has finished";
    return this.isStarting ? "its log is stored again" : undefined;
  }

  /** The message completes "The continuous backup of DATABASE ...". */
  problem(nowMs: number): WalProblem | undefined {
    const { behindSince, withoutBaseSince } = this.stored;
    const because = (cause: string | undefined) => (cause === undefined ? "" : `: ${cause.slice(0, maxCauseChars)}`);
    if (behindSince !== undefined) {
      const end = this.#currentPeriod?.to;
      const message = `${end ? `has stopped at ${end}` : "stores nothing"}${because(this.#seen?.problem)}`;
      return { reason: "ContinuousBackupBehind", message, since: behindSince };
    }
    if (withoutBaseSince !== undefined && nowMs - Date.parse(withoutBaseSince) >= noBaseMs) {
      const message = `has had no base backup since ${withoutBaseSince}${because(this.stored.backupProblem)}`;
      return { reason: "ContinuousBackupHasNoBase", message, since: withoutBaseSince };
    }
    const damage = [this.#seen?.restoreDamage, this.stored.damage].find(
      (one) => one !== undefined && nowMs - Date.parse(one.since) < dayMs,
    );
    return damage && { reason: "ContinuousBackupDamaged", ...damage };
  }
}
