/** Searches the logs that the nodes keep, and prints the lines. See health/logs/DESIGN.md. */

import type { RestClient } from "../../client/rest/api_connection.ts";
import { ConnectionFailed } from "../../client/rest/errors.ts";
import { sleep } from "../../env/clock.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import {
  describeLogGap,
  describeRequest,
  type LogGap,
  type LogLine,
  type LogPage,
  type LogQuery,
  logSearchParams,
  logsPath,
  maxLogPageLines,
} from "../../wherry_api/metrics/logs.ts";
import type { Cli } from "../cli.ts";
import { ExitError } from "../errors.ts";
import { printable } from "./table.ts";

export interface SearchOutput {
  readonly isJson: boolean;
  readonly hasTimes: boolean;
  /** Names a line's container. If absent, lines have no prefix. */
  readonly labelOf: ((line: LogLine) => string) | undefined;
  /** Prints only this many of the last lines. */
  readonly tail: number | undefined;
  /** Ends `follows`. */
  readonly isOver?: (() => Promise<boolean>) | undefined;
}

const followIntervalMs = 1000;
/** The nodes have returned every line that is this old. */
const followLagMs = 3000;

/** Throws StatusError 404 if the server runs a release that keeps no logs. */
export async function searchLogs(api: RestClient, query: LogQuery): Promise<LogPage> {
  // Safe cast: the server has validated the nodes' pages.
  return (await api.json({ method: "GET", path: logsPath, query: [...logSearchParams(query)] })) as LogPage;
}

/** Such as "2026-01-02 13:23:37.250", in the local zone, as --since reads it. */
export const localTimeText = (atMs: number): string =>
  new Date(atMs - new Date(atMs).getTimezoneOffset() * 60_000).toISOString().replace("T", " ").slice(0, -1);

export const gapText = (gap: LogGap): string =>
  `${gap.reason === "unreadable" ? "error" : "note"}: ${printable(describeLogGap(gap, (atMs) => localTimeText(atMs).slice(0, 19)))}`;

function rfc3339Nano(atMs: number): string {
  const microseconds = String(Math.round(atMs * 1000)).slice(-3);
  return new Date(atMs).toISOString().replace("Z", `${microseconds}000Z`);
}

/** Returns the pages with the last `count` lines, oldest first. */
async function lastPages(api: RestClient, query: LogQuery, count: number): Promise<LogPage[]> {
  const pages: LogPage[] = [];
  let left: number = count;
  let cursor: string | undefined;
  do {
    const page: LogPage = await searchLogs(api, { ...query, cursor, limit: Math.min(left || 1, maxLogPageLines) });
    pages.unshift({ ...page, lines: page.lines.slice(Math.max(0, page.lines.length - left)), cursor: undefined });
    [left, cursor] = [left - page.lines.length, page.cursor];
  } while (left > 0 && cursor !== undefined);
  return pages;
}

/** Yields the pages in the order of time. While it follows, it waits for a server that restarts. */
async function* pagesOf(cli: Cli, query: LogQuery, { tail, isOver }: SearchOutput): AsyncGenerator<LogPage> {
  const { api } = await cli.session();
  const { clock } = cli.env;
  const next = (cursor?: string) => searchLogs(api, { ...query, cursor, order: "oldest", limit: maxLogPageLines });
  const first = tail === undefined ? [await next()] : await lastPages(api, query, tail);
  yield* first;
  let last = first.at(-1);
  let isUnreachable = false;
  let endMs = (query.untilMs ?? Number.POSITIVE_INFINITY) + followLagMs;
  while (last !== undefined && (last.cursor !== undefined || (query.follows && clock.now() < endMs)))
    try {
      if (last.cursor === undefined || isUnreachable) await sleep(clock, followIntervalMs);
      if (await isOver?.()) endMs = Math.min(endMs, clock.now() + followLagMs);
      last = await next(last.followCursor);
      isUnreachable = false;
      yield last;
    } catch (error) {
      const isTemporary = error instanceof ConnectionFailed || (error instanceof StatusError && error.code >= 429);
      if (!query.follows || !isTemporary) throw error;
      if (!isUnreachable) await cli.warn(`cannot follow the logs; retrying: ${error.message}`);
      isUnreachable = true;
    }
}

/** Fails after the lines if a node could not be searched. `--timestamps` gives the times as `kubectl logs` does. */
export async function printSearch(
  cli: Cli,
  query: LogQuery,
  output: SearchOutput & { readonly hasExactTimes: boolean },
): Promise<void> {
  const { isJson, hasTimes, hasExactTimes, labelOf } = output;
  let width = 0;
  let lineCount = 0;
  let isComplete = true;
  const format = (line: LogLine) => {
    const { atMs, request, text, ...origin } = line;
    if (isJson) return JSON.stringify({ time: rfc3339Nano(atMs), ...origin, ...(request ?? { text }) });
    const label = labelOf && `${printable(labelOf(line)).padEnd(width)}  ${line.isContext ? "-" : "|"} `;
    const time = hasExactTimes ? `${rfc3339Nano(atMs)} ` : hasTimes ? `${localTimeText(atMs)} ` : "";
    return (label ?? "") + time + (request ? describeRequest(request) : text);
  };
  const reported = new Set<string>();
  for await (const { lines, gaps } of pagesOf(cli, query, output)) {
    for (const line of lines) width = Math.max(width, labelOf?.(line).length ?? 0);
    if (lines.length > 0) await cli.print(lines.map(format).join("\n"));
    lineCount += lines.length;
    for (const gap of gaps) {
      const key = `${gap.node} ${gap.reason} ${gap.fromMs}`;
      if (!reported.has(key)) await cli.warn(gapText(gap));
      reported.add(key);
      isComplete &&= gap.reason !== "unreadable";
    }
  }
  if (!isComplete) throw new ExitError(1);
  if (lineCount === 0 && output.tail !== 0)
    await cli.warn(
      `note: no matching ${query.stream === "requests" ? "requests. None are kept while an app's request log is off" : "lines"}`,
    );
}
