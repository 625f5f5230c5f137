/**
 * The files through which the proxy process hands requests to the archive of logs: `requests/NAMESPACE_APP/MS-PID.log`
 * in the proxy's directory. MS is the time at which the proxy began the file. See health/logs/DESIGN.md.
 */
import type { LoggedRequest } from "./logs.ts";

export const requestsDirectoryName = "requests";
/** `app` is the value of a Compose project's label, or "". */
export const requestDirectoryOf = (namespace: string, app: string) => `${namespace}_${app}`;

/** At this size or age, the proxy begins a new file. The archive deletes a file that is old or has a successor. */
export const requestFileLimits = { bytes: 4 << 20, ageMs: 3_600_000 } as const;
/** The proxy writes a request at most this long after its time. */
export const requestFlushMs = 1000;

/** `atMs` is the whole millisecond at which the response ended. No field may be empty, or contain white space. */
export const requestLine = (atMs: number, service: string, request: LoggedRequest): string =>
  `${atMs} ${service} ${request.status} ${request.method} ${request.host} ${request.path} ${request.durationMs} ${request.bytes} ${request.client}\n`;

/** Records that the proxy has dropped requests of this period, because it could not write them. */
export const droppedRequestsLine = (fromMs: number, toMs: number, wasDiskFull = false): string =>
  `${toMs} ! ${fromMs}${wasDiskFull ? " diskFull" : ""}\n`;

/** Reads a `requestLine` without its time and its service, as the archive keeps it. */
export function parseLoggedRequest(text: string): LoggedRequest {
  const [status, method = "", host = "", path = "", durationMs, bytes, client = ""] = text.split(" ");
  return { status: Number(status), method, host, path, durationMs: Number(durationMs), bytes: Number(bytes), client };
}
