/** Chooses the base and the log for a database's volume. Pure. */

import type { Item } from "../../../../cluster/inventory/item.ts";
import { rfc3339 } from "../../../../env/clock.ts";
import { isInFuture } from "../../../backup/future.ts";
import type { BackupContents, ChosenSnapshot } from "../../restore/contents.ts";
import { type Logs, later, periodsOf, reaches, runOf } from "../periods.ts";

/** A time in milliseconds, the end of the log, or the backup as it is. */
export type Until = number | "end" | "backup";

export interface Recovery {
  readonly until: Until;
  readonly logs: Logs;
  readonly nowMs: number;
}

/** The time that the restored data will have. */
export const timeOfData = ({ time, replay }: ChosenSnapshot): string => replay?.time ?? time;

/** `data` is what the item would get without a log. */
export function withLog(
  contents: Pick<BackupContents, "basesOf" | "lastGoodTimeOf">,
  item: Item,
  data: ChosenSnapshot,
  { until, logs, nowMs }: Recovery,
): ChosenSnapshot {
  const all = contents.basesOf(item).filter((one) => !logs.get(one.wal.series)?.conflict || runOf(one, logs));
  // A base from a clock that was ahead would hide every later one. It counts if its backup is the chosen one.
  const dated = all.filter(({ wal }) => !isInFuture(Date.parse(wal.capturedAt), nowMs));
  const bases = isInFuture(Date.parse(data.time), nowMs) ? all : dated;
  if (bases.length === 0) return data;
  const atMs = typeof until === "number" ? until : undefined;
  // PostgreSQL cannot stop inside its base.
  const base = bases.findLast(({ wal }) => atMs === undefined || Date.parse(wal.capturedAt) <= atMs);
  const { runs = [], conflict, flushProblem } = logs.get(base?.wal.series ?? "") ?? {};
  const logEnd = later(base?.wal.capturedAt ?? "", runs.at(-1)?.end);
  const hasLog = base !== undefined && runs.some((run) => reaches(run, base));
  // An old backup outlives its log. The newest does not, so the replay reports that loss.
  const isUseful = base !== undefined && (hasLog || until === "end") && (contents.lastGoodTimeOf(item) ?? "") <= logEnd;
  const at = atMs === undefined ? undefined : rfc3339(atMs);

  let chosen: ChosenSnapshot = { ...data, hasLog: true };
  const warnings: string[] = [];
  if (isUseful && until === "backup")
    warnings.push(
      `its log is not replayed. It ends at ${logEnd}: to use it, restore from the destination with --at and a time up to then`,
    );
  else if (isUseful) {
    const run = runOf(base, logs);
    const isBroken = until === "end" && (run === undefined || run !== runs.at(-1));
    const time = isBroken ? later(base.wal.capturedAt, run?.end) : at !== undefined && at < logEnd ? at : logEnd;
    if (isBroken)
      warnings.push(
        `its log lacks the segment after ${run?.last ?? base.wal.segment}, so the writes after ${time} cannot be restored`,
      );
    const target = atMs === undefined ? undefined : new Date(atMs).toISOString();
    chosen = { ...base.data, hasLog: true, replay: { wal: base.wal, backup: base.backup, at: target, time } };
    if (time === logEnd && flushProblem) warnings.push(`its newest writes are not in the log: ${flushProblem}`);
    if (time === logEnd && conflict) warnings.push(`its log ends early, because two segments are named ${conflict}`);
  }
  const periods = periodsOf(bases, logs);
  if (at !== undefined && !(chosen.replay && periods.some(({ from, to }) => from <= at && at <= to))) {
    const list = periods.map(({ from, to }) => `${from} to ${to}`).join(", ") || "none";
    const result =
      chosen.replay?.time === at
        ? "and a segment before it is missing"
        : `so it gets the data of ${timeOfData(chosen)}`;
    warnings.push(`${at} is outside the periods that its log can recover (${list}), ${result}`);
    if (timeOfData(chosen) < at) chosen = { ...chosen, missedTime: at };
  }
  return { ...chosen, warnings: [...chosen.warnings, ...warnings] };
}
