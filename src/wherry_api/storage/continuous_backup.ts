/** What continuous backups can recover (`data/volumes/wal/DESIGN.md`). All times are RFC 3339. */
import * as z from "zod/mini";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import type { DrilledNamespace } from "./drills.ts";

/** On a Namespace: a JSON list of `WalStatus`. */
export const walStatusAnnotation = "wherry.io/recoverable-periods";

export const WalProblem = z.object({
  reason: z.enum(["ContinuousBackupBehind", "ContinuousBackupHasNoBase", "ContinuousBackupDamaged"]),
  message: z.string(),
  since: z.string(),
});
export type WalProblem = z.infer<typeof WalProblem>;

/** Without `to`, it runs until now. */
export const Period = z.object({ from: z.string(), to: z.optional(z.string()) });
export type Period = z.infer<typeof Period>;

export const WalStatus = z.object({
  /** A restored copy inherits the annotation, so each entry names its namespace. */
  namespace: z.string(),
  app: z.string(),
  service: z.string(),
  /** Oldest first. */
  periods: z.array(Period),
  /** Set if new writes are not protected. It completes "until". */
  waitsFor: z.optional(z.string()),
  problem: z.optional(WalProblem),
});
export type WalStatus = z.infer<typeof WalStatus>;

export const walStatusesOf = ({ metadata }: DrilledNamespace): WalStatus[] =>
  (tryParseJsonAs(z.array(WalStatus), metadata.annotations?.[walStatusAnnotation]) ?? []).filter(
    ({ namespace }) => namespace === metadata.name,
  );

/** Lists every period. */
export function periodsText(periods: readonly Period[]): string {
  const list = periods.map(({ from, to = "now" }) => `${from} until ${to}`).join(", and from ");
  return periods.length === 0 ? "to no time" : `to any second from ${list}`;
}

/** The times between the periods. */
export const gapsOf = (periods: readonly Period[]): Period[] =>
  periods.flatMap(({ from: to }, at) => {
    const from = periods[at - 1]?.to;
    return from !== undefined && from < to ? { from, to } : [];
  });

/** Follows the name of a database, under the heading "Recovery". It is short, however many periods there are. */
export function recoveryText({ periods, waitsFor }: Pick<WalStatus, "periods" | "waitsFor">): string {
  const [first] = periods;
  if (first === undefined) return waitsFor ? `has no recoverable period until ${waitsFor}` : "to no time";
  const span = periodsText([{ from: first.from, to: periods.at(-1)?.to }]);
  const gaps = gapsOf(periods).length;
  const except = gaps === 0 ? "" : `, except for ${gaps} gap${gaps === 1 ? "" : "s"}`;
  return `${span}${except}${waitsFor ? `. New writes are NOT protected until ${waitsFor}` : ""}`;
}

/** Ends a restore or an upgrade that replaces the data directory. */
export const unprotectedNote =
  "New writes are not protected by continuous backups until the next base backup has finished. It starts by itself, and wherry status then shows the new period";

export const Replayed = z.object({
  /** The time that the database has. */
  time: z.string(),
  lastCommit: z.optional(z.string()),
  logEnd: z.string(),
  /** The damage at which the replay has stopped, and that segment's name. Only a restore of a cluster goes on. */
  problem: z.optional(z.string()),
  damagedSegment: z.optional(z.string()),
});
export type Replayed = z.infer<typeof Replayed>;

export const replayedText = ({ time, lastCommit, logEnd }: Replayed): string =>
  `the database is at ${time} (${lastCommit ? `last commit: ${lastCommit}; ` : ""}its log reaches ${logEnd})`;
