/**
 * The search of apps' output and requests: `GET /wherry/v1/logs`. See health/logs/DESIGN.md. This file imports nothing,
 * so that the web console can load it.
 */

export const logsPath = "/wherry/v1/logs";
export const logRetentionMs = 7 * 86_400_000;
export const maxLogPageLines = 5000;
export const maxLogContextLines = 100;
export const maxRequestGroups = 100;

export type LogStream = "output" | "requests";

export interface LogQuery {
  readonly namespace: string;
  /** The value of a Compose project's label (default: everything in the namespace). */
  readonly app?: string | undefined;
  /** See `LogLine.service`. */
  readonly services?: readonly string[] | undefined;
  readonly pod?: string | undefined;
  readonly container?: string | undefined;
  /** The default is "output". */
  readonly stream?: LogStream | undefined;
  readonly sinceMs?: number | undefined;
  /** The first time that is left out. */
  readonly untilMs?: number | undefined;
  /** Text that a line must contain, in any case. */
  readonly grep?: string | undefined;
  /** A JavaScript regular expression that a line must match. It ignores case if it starts with `(?i)`. */
  readonly regex?: string | undefined;
  /** The number of the same container's lines to add before and after each match. */
  readonly context?: number | undefined;
  /** The statuses of requests, such as "5xx" or "404,5xx". */
  readonly status?: string | undefined;
  /** If true, all matching requests are counted in `groups`, and no lines are returned. */
  readonly groups?: boolean | undefined;
  /**
   * If true, lines that differ only in numbers and the like are returned once, and a long log is only sampled. The
   * patterns and the context are ignored.
   */
  readonly distinct?: boolean | undefined;
  /** If true, only the gaps are returned. */
  readonly gapsOnly?: boolean | undefined;
  /** Which end of the period the page is taken from (default: "newest"). */
  readonly order?: "newest" | "oldest" | undefined;
  /** The size of the page (default: 200). Lines of one instant are never split, so it can be exceeded. */
  readonly limit?: number | undefined;
  /** From an earlier result of the same query. */
  readonly cursor?: string | undefined;
  /** If true, the last moments are left to the next call, because some of their lines may not be written yet. */
  readonly follows?: boolean | undefined;
}

export interface LogLine {
  /** Has a fraction, for the microseconds. */
  readonly atMs: number;
  readonly node: string;
  /** The value of the Compose project's label, or "". */
  readonly app: string;
  /** A Compose service or scheduled command, or else the workload's name. For a request, the Service's name. */
  readonly service: string;
  /** Absent for a request. */
  readonly pod?: string | undefined;
  readonly container?: string | undefined;
  /** Has no control characters except tabs. */
  readonly text: string;
  readonly isContext?: boolean | undefined;
  /** Set for a `distinct` query: the number of such lines, and the time of the last. */
  readonly repeats?: { readonly count: number; readonly lastMs: number } | undefined;
  readonly request?: LoggedRequest | undefined;
}

export interface LoggedRequest {
  readonly status: number;
  readonly method: string;
  readonly host: string;
  /** Without the query string, and with tokens masked. */
  readonly path: string;
  readonly durationMs: number;
  /** The size of the response. */
  readonly bytes: number;
  readonly client: string;
}

export interface RequestGroup extends Pick<LoggedRequest, "status" | "method" | "host" | "path"> {
  readonly count: number;
  /** The sum of their durations. */
  readonly totalMs?: number | undefined;
  readonly firstMs: number;
  readonly lastMs: number;
}

/** A part of the period that could not be read. */
export interface LogGap {
  /**
   * - "expired": older than `logRetentionMs`.
   * - "limit": deleted for the node's size limit, or because its disk was short.
   * - "overrun": lost before it was archived. Without a `cause`, it was written faster than the node could keep it.
   * - "unreadable": the node does not answer, or failed to search.
   */
  readonly reason: "expired" | "limit" | "overrun" | "unreadable";
  /** "torn" is an entry that was written only in part, and "compressed" a file that Docker has compressed. */
  readonly cause?: "diskFull" | "torn" | "compressed" | undefined;
  readonly node?: string | undefined;
  readonly fromMs?: number | undefined;
  readonly toMs?: number | undefined;
  /** The cause, without the times. `describeLogGap` adds them. */
  readonly message: string;
}

/** Whether the lines are missing from the containers' own logs too. */
export const isUnwritten = ({ cause }: Pick<LogGap, "cause">): boolean => cause === "diskFull" || cause === "torn";

export interface LogPage {
  /** Oldest first, in either order of paging. */
  readonly lines: readonly LogLine[];
  /** The 100 largest groups, largest first, if the query asks for them. */
  readonly groups?: readonly RequestGroup[] | undefined;
  readonly gaps: readonly LogGap[];
  /** Continues in the same order. Absent on the last page. */
  readonly cursor?: string | undefined;
  /** The cursor for the lines after this page, with `order: "oldest"` and `follows`. */
  readonly followCursor: string;
}

export const describeRequest = ({ status, method, host, path, durationMs, bytes, client }: LoggedRequest): string =>
  `${status} ${method} ${host} ${path} ${durationMs}ms ${bytes}B ${client}`;

export function logSearchParams({ services = [], ...fields }: LogQuery): URLSearchParams {
  const params = new URLSearchParams(services.map((name) => ["service", name]));
  for (const [name, value] of Object.entries(fields)) if (value !== undefined) params.set(name, String(value));
  return params;
}

export function describeLogGap({ fromMs, toMs, message }: LogGap, timeText: (ms: number) => string): string {
  if (toMs === undefined)
    return fromMs === undefined ? message : `lines since ${timeText(fromMs)} may be missing, because ${message}`;
  const from = fromMs === undefined ? undefined : timeText(fromMs);
  const to = timeText(toMs);
  const period = from === undefined ? `before ${to}` : from === to ? `at ${to}` : `from ${from} to ${to}`;
  return `lines ${period} may be missing, because ${message}`;
}
