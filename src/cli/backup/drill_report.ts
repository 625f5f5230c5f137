/** Shows the results of restore drills, for `wherry backup list` and `wherry status`. */
import { ageOf, humanDuration } from "../../lib/duration.ts";
import {
  type Drill,
  type DrilledNamespace,
  drillResultTexts,
  drillsOf,
  summarizeDrills,
} from "../../wherry_api/storage/drills.ts";
import { alignTabs, kubectlDescribeTabStops } from "../output/tab_writer.ts";
import { printable } from "../output/table.ts";

const agoText = (drill: Drill | undefined, nowMs: number) => (drill ? `${ageOf(drill.at, nowMs)} ago` : "never");

/** Returns undefined if no app was ever drilled. */
export function drillTable(namespaces: readonly DrilledNamespace[], nowMs: number): string | undefined {
  const rows = summarizeDrills(namespaces.flatMap(drillsOf)).map(({ title, last, lastPassed }) =>
    [
      title,
      agoText(lastPassed, nowMs),
      lastPassed ? humanDuration(lastPassed.durationMs) : "-",
      `${drillResultTexts[last.result]}${last.usesLiveObjects ? " (with current settings)" : ""}${last.reason === undefined ? "" : ` ${agoText(last, nowMs)}: ${last.reason}`}`,
    ]
      .map(printable)
      .join("\t"),
  );
  if (rows.length === 0) return undefined;
  return alignTabs(["APP\tLAST RESTORED\tTOOK\tLAST DRILL", ...rows].join("\n"), kubectlDescribeTabStops);
}

export function drillStatus(namespaces: readonly DrilledNamespace[], schedule: string | undefined, nowMs: number) {
  const summaries = summarizeDrills(namespaces.flatMap(drillsOf));
  const texts = summaries.map(({ title, last, lastPassed }) => {
    const state = lastPassed ? `last restored ${agoText(lastPassed, nowMs)}` : "never restored";
    return `${title}: ${state}${last === lastPassed ? "" : ` (last drill: ${drillResultTexts[last.result]})`}`;
  });
  if (texts.length === 0 && schedule !== undefined) texts.push(`none yet, scheduled for "${schedule}"`);
  return {
    lines: texts.map((text, index) => `${index === 0 ? "Drills:" : ""}\t${printable(text)}`),
    json: summaries.map(({ last, lastPassed }) => ({ ...last, lastRestored: lastPassed?.at })),
  };
}
