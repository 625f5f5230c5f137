/** Prints an app's past for `wherry why APP`. */

import {
  counted,
  durationText,
  incidentsAround,
  incidentText,
  isExit,
  isQuiet,
  isToldByCounts,
  timeTexts,
  troubleText,
  uptimeText,
} from "../../../health/diagnosis/past.ts";
import { logStartMs, slownessText, uncomparedText } from "../../../health/diagnosis/period_logs.ts";
import { type Step, selectSteps } from "../../../health/diagnosis/period_steps.ts";
import { incidentIds } from "../../../wherry_api/cluster/incidents.ts";
import { describeLogGap, maxRequestGroups, type RequestGroup } from "../../../wherry_api/metrics/logs.ts";
import { wrapText } from "../../output/word_wrap.ts";
import type { ExplainedTrouble, Past } from "./read_past.ts";

export interface PastTextOptions {
  readonly nowMs: number;
  readonly width: number;
  readonly timeZone: string;
  /** Whether the user chose the period. If not, only trouble is told. */
  readonly isAsked: boolean;
  /** Builds a command about the app or the selected service. */
  readonly command: (verb: string, ...flags: string[]) => string;
}

const maxSteps = 12;
const maxPaths = 5;
const maxNewLines = 5;
const maxOtherIncidents = 20;
const maxLineLength = 300;
const row = (count: number, text: string) =>
  `${String(count).padStart(9)}  ${text.length > maxLineLength ? `${text.slice(0, maxLineLength)}...` : text}`;
const pathText = ({ method, host, path }: RequestGroup) => `${method} ${host}${path}`;
const slowRows = (paths: readonly RequestGroup[]) =>
  paths.slice(0, maxPaths).map((one) => row(one.count, `${pathText(one)} (${slownessText(one)})`));
const flagTime = (ms: number) => `${new Date(ms).toISOString().slice(0, 19)}Z`;

/** Returns the paragraphs. There are none if nothing happened, unless the user asked. */
export function pastSections(past: Past, options: PastTextOptions): string[] {
  const { nowMs, width, timeZone, isAsked, command } = options;
  const { time, period } = timeTexts(timeZone);
  const { troubles, smallerTroubles, uptime, missing } = past;
  const told = new Set(troubles.flatMap((trouble) => incidentsAround(past.incidents, trouble)));
  const untold = past.incidents
    .filter((one) => !told.has(one) && !isToldByCounts(one))
    .filter(({ id, endMs }) => isAsked || (endMs !== undefined && id !== incidentIds.release));
  // A fault that comes back takes one line, with the time of its last occurrence.
  const others = [...Map.groupBy(untold, (one) => (isExit(one) ? one.text : one)).values()]
    .flatMap((same) => same.slice(-1).map((last) => ({ ...last, same })))
    .sort((a, b) => a.startMs - b.startMs);
  const hasNews = troubles.length + others.length > 0;
  const span = past.endMs >= nowMs ? `In the last ${durationText(nowMs - past.startMs)}` : `From ${period(past)}`;
  const sections = troubles.map((trouble) => troubleLines(trouble, options));
  if (hasNews) sections.unshift([`${span} (time zone: ${timeZone}):`]);
  else if (isAsked) sections.push([`${span}, no outage or failed request was recorded.`]);
  const smaller = smallerTroubles.filter((one) => !isQuiet(one));
  if (smaller.length > 0) {
    const failures = smaller.reduce((sum, one) => sum + one.failures, 0);
    const text = `${counted(smaller.length, "smaller period")} with ${failures ? counted(failures, "failed request") : "slow requests or a short outage"}`;
    sections.push(wrapText(`Not shown: ${text}. To see them, narrow --since and --until.`, width));
  }
  const otherLines = others.slice(-maxOtherIncidents).flatMap((one) => {
    const { id, startMs, endMs, text, same } = one;
    const length = endMs === undefined ? "not resolved" : `for ${durationText(endMs - startMs)}`;
    const count = same.reduce((sum, { count = 1 }) => sum + count, 0);
    const since = same.length > 1 ? `, first on ${time(same[0]?.startMs ?? startMs)}` : "";
    const line =
      id === incidentIds.release || isExit(one) ? incidentText({ id, text, count }) + since : `${text} (${length})`;
    return wrapText(line, width, "      ", `  ${time(startMs)}  `);
  });
  if (others.length > maxOtherIncidents) otherLines.unshift(`  (${others.length - maxOtherIncidents} more in -o json)`);
  if (others.length > 0)
    sections.push([troubles.length > 0 ? "Other events" : "No outage or failed request", ...otherLines]);
  const toldPaths = troubles.flatMap(({ slowPaths }) => slowPaths.map(pathText));
  const slow = slowRows(past.slowPaths.filter((one) => !toldPaths.includes(pathText(one))));
  if (slow.length > 0) sections.push(["Slow requests", ...slow]);
  const hasEarlierOutages = !isAsked && (uptime?.outages ?? 0) > troubles.filter(({ downMs }) => downMs > 0).length;
  if (uptime !== undefined && (isAsked || uptime.downMs > 0))
    sections.push([
      `Uptime: ${uptimeText(uptime, nowMs)}`,
      ...(hasEarlierOutages ? [`For the earlier outages, run: ${command("why", "--since", "30d")}`] : []),
    ]);
  if (missing.length > 0 && (isAsked || hasNews))
    sections.push(wrapText(`This may be incomplete, because ${missing.join(", and ")}.`, width));
  return sections.map((lines) => lines.join("\n"));
}

/** The checks request one page, so they cannot tell whether another one has recovered. */
export const noFaultText = ({ troubles }: Pick<Past, "troubles">): string =>
  troubles.some(({ downMs, failures }) => downMs === 0 && failures > 0)
    ? "The services are running, but the requests below may still fail. Repeat one to find out."
    : "No problems at the moment.";

function troubleLines(trouble: ExplainedTrouble, options: PastTextOptions): string[] {
  const { width, command } = options;
  const { startMs, endMs, steps, failedPaths, logGaps, cause } = trouble;
  const { time, near, period } = timeTexts(options.timeZone);
  const block = (title: string, lines: readonly string[]) => (lines.length === 0 ? [] : [`  ${title}`, ...lines]);
  // The causes come before the first failure, and what follows is often the same again.
  const firstStep = Math.max(0, steps.findLastIndex(({ atMs }) => atMs < startMs) - 2);
  const shownSteps = selectSteps(steps.slice(firstStep), maxSteps);
  const otherSteps = steps.length - shownSteps.length;
  const sumOf = (paths: typeof failedPaths) => paths.reduce((sum, { count }) => sum + count, 0);
  // A search returns only the most frequent paths.
  const logged = Math.max(sumOf(failedPaths), failedPaths.length >= maxRequestGroups ? trouble.failures : 0);
  const otherFailures = logged - sumOf(failedPaths.slice(0, maxPaths));
  const unlisted = trouble.failures - logged;
  const stepLines = ({ atMs, ...step }: Step) => {
    const start = `    ${near(atMs, startMs)}  `;
    return wrapText(incidentText(step), width, " ".repeat(start.length), start);
  };
  const errors = trouble.errors.slice(0, maxNewLines);
  const uncompared = trouble.uncompared.filter((name) => errors.some(({ service }) => service === name));
  const notes = [
    ...(uncompared.length > 0 ? [uncomparedText(uncompared)] : []),
    ...logGaps.map((gap) => describeLogGap(gap, time)),
  ];
  return [
    `${period(trouble)}: ${troubleText(trouble)}`,
    ...block(
      "Likely cause",
      cause && !isQuiet(trouble) ? stepLines({ ...cause, atMs: cause.startMs, count: cause.count ?? 1 }) : [],
    ),
    ...block("What happened", [
      ...shownSteps.flatMap(stepLines),
      ...(otherSteps > 0 ? [`    (${otherSteps} more in -o json)`] : []),
    ]),
    ...block("Failed requests", [
      ...failedPaths.slice(0, maxPaths).map((one) => row(one.count, `${pathText(one)} (${one.status})`)),
      ...(otherFailures === 0 ? [] : [row(otherFailures, "on other paths")]),
      ...(unlisted > 0 ? [row(unlisted, "not listed: the request log may have been off, or incomplete")] : []),
    ]),
    ...block("Slow requests", slowRows(trouble.slowPaths)),
    ...block(
      "New in the log",
      errors.map(({ count, service, text }) => row(count, `${service} | ${text}`)),
    ),
    ...[...new Set(notes)].flatMap((text) => wrapText(`Note: ${text}`, width, "    ", "  ")),
    `  Full log: ${command("logs", "--since", flagTime(logStartMs(trouble)), "--until", flagTime(endMs + 1000))}`,
  ];
}
