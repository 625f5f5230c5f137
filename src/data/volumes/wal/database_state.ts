/** What the leader knows about one database: its series, its periods, its problem, and when it needs a base. Pure. */
import { z } from "zod";
import { rfc3339 } from "../../../env/clock.ts";
import type { Period, WalProblem } from "../../../wherry_api/storage/continuous_backup.ts";
import type { ShippingState } from "./operations.ts";
import { later } from "./periods.ts";
import type { DatabaseLog } from "./retention.ts";

/** It changes only with a series, a base, a problem or a pruning. */
export const StoredState = z.object({
  series: z.string().optional(),
  /** True if the series has a conflict. */
  isEnded: z.boolean().optional(),
  periods: z.array(z.object({ series: z.string(), from: z.string(), to: z.string(), isLast: z.boolean() })),
  /** The app's newest finished release when the newest base was taken. */
  release: z.string().optional(),
  behindSince: z.string().optional(),
  withoutBaseSince: z.string().optional(),
  damage: z.object({ message: z.string(), since: z.string() }).optional(),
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
  readonly isOnTrial: boolean;
}

export interface FinishedBackup {
  /** Undefined if no archive was written. */
  readonly name: string | undefined;
  readonly isExtra: boolean;
  /** Undefined if the destination could not be read. */
  readonly logs: readonly DatabaseLog[] | undefined;
  readonly problem: string | undefined;
  /** The releases before it began, by database. */
  readonly releases: ReadonlyMap<string, string | undefined>;
}

const minuteMs = 60_000;
const [behindMs, extraDelayMs, noBaseMs, damageMs] = [5 * minuteMs, 5 * minuteMs, 60 * minuteMs, 1440 * minuteMs];

export class DatabaseState {
  readonly stored: StoredState;
  #seen: Observation | undefined;
  #confirmedAtMs = Number.NEGATIVE_INFINITY;
  #expectedSinceMs: number | undefined;
  #lastExtra: { readonly atMs: number; readonly series: string | undefined; readonly hasArchive: boolean } | undefined;
  /** The extra backups in a row that have written an archive, and given no base. */
  #misses = 0;
  #backupProblem: string | undefined;

  constructor(stored: StoredState = { periods: [] }) {
    this.stored = stored;
  }

  get release(): string | undefined {
    return this.#seen?.release;
  }

  get #currentPeriod() {
    return this.stored.periods.find(({ series, isLast }) => isLast && series === this.stored.series);
  }

  #isFresh(nowMs: number): boolean {
    return this.#seen?.isExpected === true && nowMs - this.#confirmedAtMs < behindMs;
  }

  #endPeriod(): void {
    const period = this.#currentPeriod;
    if (period && this.#confirmedAtMs > 0) period.to = later(period.to, rfc3339(this.#confirmedAtMs));
  }

  observe(seen: Observation, nowMs: number): void {
    const { stored } = this;
    const { confirmed, isExpected } = seen;
    this.#seen = seen;
    if (confirmed !== undefined && confirmed.series !== stored.series) {
      this.#endPeriod();
      // The backup that has created the repository could not be a base.
      if (stored.series === undefined) [this.#misses, this.#lastExtra] = [0, undefined];
      [stored.series, stored.isEnded] = [confirmed.series, undefined];
    }
    if (confirmed !== undefined) this.#confirmedAtMs = Math.min(confirmed.atMs, nowMs);
    this.#expectedSinceMs = isExpected ? (this.#expectedSinceMs ?? nowMs) : undefined;
    const isFresh = this.#isFresh(nowMs);
    if (!isFresh) this.#endPeriod();
    if (isFresh || !isExpected) stored.behindSince = undefined;
    else if (nowMs - (this.#expectedSinceMs ?? nowMs) >= behindMs) stored.behindSince ??= rfc3339(nowMs);
    if (!isExpected || this.#currentPeriod !== undefined) stored.withoutBaseSince = undefined;
    else stored.withoutBaseSince ??= rfc3339(nowMs);
  }

  recordBackup(database: string, { name, isExtra, logs, problem, releases }: FinishedBackup, nowMs: number): void {
    const { stored } = this;
    const log = logs?.find((one) => one.database === database);
    const isBase = name !== undefined && log?.newestBase === name;
    if (isBase) stored.release = releases.get(database);
    if (isBase || !isExtra) this.#misses = 0;
    else if (name !== undefined && this.#needsBackup(nowMs)) this.#misses++;
    if (isExtra) this.#lastExtra = { atMs: nowMs, series: stored.series, hasArchive: name !== undefined };
    this.#backupProblem = problem;
    if (logs === undefined) return;
    stored.periods = (log?.periods ?? []).map((period) => ({ ...period }));
    stored.isEnded = log?.conflictingSeries.includes(stored.series ?? "") || undefined;
    if (log?.damage !== undefined && log.damage !== stored.damage?.message)
      stored.damage = { message: log.damage, since: rfc3339(nowMs) };
  }

  #needsBackup(nowMs: number): boolean {
    const [seen, { release, isEnded }] = [this.#seen, this.stored];
    if (!seen?.isExpected || seen.isPaused) return false;
    if (seen.needsRepository) return true;
    // A copy is a base only while its log is being stored.
    if (seen.confirmed === undefined || seen.problem !== undefined || isEnded || !this.#isFresh(nowMs)) return false;
    return this.#currentPeriod === undefined || (seen.release !== release && !seen.isOnTrial);
  }

  wantsExtraBackup(nowMs: number): boolean {
    if (!this.#needsBackup(nowMs)) return false;
    if (this.#lastExtra === undefined) return true;
    const { atMs, series, hasArchive } = this.#lastExtra;
    const isUrgent = !hasArchive || (series !== this.stored.series && this.#misses === 0);
    return nowMs - atMs >= (isUrgent ? minuteMs : extraDelayMs * 2 ** Math.max(0, this.#misses - 1));
  }

  periods(nowMs: number): Period[] {
    const open = this.#isFresh(nowMs) ? this.#currentPeriod : undefined;
    return this.stored.periods.map((one) => (one === open ? { from: one.from } : { from: one.from, to: one.to }));
  }

  /** The message completes "The continuous backup of DATABASE ...". */
  problem(nowMs: number): WalProblem | undefined {
    const { behindSince, withoutBaseSince, damage } = this.stored;
    const because = (cause: string | undefined) => (cause === undefined ? "" : `: ${cause.slice(0, 500)}`);
    if (behindSince !== undefined) {
      const end = this.#currentPeriod?.to;
      const message = `${end ? `has stopped at ${end}` : "stores nothing"}${because(this.#seen?.problem)}`;
      return { reason: "ContinuousBackupBehind", message, since: behindSince };
    }
    if (withoutBaseSince !== undefined && nowMs - Date.parse(withoutBaseSince) >= noBaseMs) {
      const message = `has had no base backup since ${withoutBaseSince}${because(this.#backupProblem)}`;
      return { reason: "ContinuousBackupHasNoBase", message, since: withoutBaseSince };
    }
    const isNews = damage !== undefined && nowMs - Date.parse(damage.since) < damageMs;
    return isNews ? { reason: "ContinuousBackupDamaged", ...damage } : undefined;
  }
}
