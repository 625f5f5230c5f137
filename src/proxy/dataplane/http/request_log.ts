import { access, appendFile, mkdir, readdir, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Clock } from "../../../env/clock.ts";
import { fieldOf } from "../../../lib/record.ts";
import {
  droppedRequestsLine,
  requestDirectoryOf,
  requestFileLimits,
  requestFlushMs,
  requestLine,
} from "../../../wherry_api/metrics/request_files.ts";
import type { RequestCounts } from "../../request_counts.ts";
import type { LoggedResponse } from "./access_log.ts";
import type { Client, ClientRequest } from "./interfaces.ts";
import { maskedPath } from "./masked_path.ts";

/** An app's lines are limited by a token bucket, so that a flood costs little CPU, memory and disk. */
export const requestLogLimits = { linesPerSecond: 1000, burst: 20_000, reservedForErrors: 2000 } as const;
/** Limits an app's files while nothing archives them. */
const maxFiles = 16;
/** As in nginx, the status of a request whose client left before the response. */
const clientLeftStatus = 499;

interface AppLog {
  text: string;
  /** When the first line of `text` was added. */
  firstMs: number;
  /** The number of lines that may still be added. It grows only at a flush, so a hung disk takes no more memory. */
  allowance: number;
  refilledMs: number;
  droppedSinceMs: number | undefined;
  wasDiskFull?: boolean;
  file: { readonly path: string; readonly begunMs: number; bytes: number } | undefined;
}

/** Writes each app's requests to the files from which they are archived. A request never waits for the disk. */
export class RequestLog {
  readonly #directory: string;
  readonly #clock: Clock;
  /** By the name of the app's directory. */
  readonly #logs = new Map<string, AppLog>();
  #isFlushDue = false;
  #flushing = Promise.resolve();

  constructor(directory: string, clock: Clock) {
    this.#directory = directory;
    this.#clock = clock;
  }

  add(
    { namespace, app }: Pick<RequestCounts, "namespace" | "app">,
    service: string,
    client: Pick<Client, "address">,
    { method, host, target }: Pick<ClientRequest, "method" | "host" | "target">,
    { status, sentBytes, durationMs }: Omit<LoggedResponse, "route">,
    nowMs: number,
  ): void {
    const log = this.#logOf(requestDirectoryOf(namespace, app), nowMs);
    this.#scheduleFlush();
    if (log.allowance <= (status >= 500 ? 0 : requestLogLimits.reservedForErrors)) {
      log.droppedSinceMs ??= nowMs;
      return;
    }
    log.allowance--;
    if (log.text === "") log.firstMs = nowMs;
    log.text += requestLine(Math.floor(nowMs), service || "-", {
      method: field(method),
      host: field(host),
      path: maskedPath(target) || "-",
      status: status || clientLeftStatus,
      durationMs: Math.round(durationMs),
      bytes: sentBytes,
      client: field(client.address()),
    });
  }

  /** Writes the lines that are buffered. Never throws. */
  flush(): Promise<void> {
    this.#flushing = this.#flushing.then(async () => {
      this.#isFlushDue = false;
      for (const [name, log] of this.#logs) await this.#write(name, log);
    });
    return this.#flushing;
  }

  #scheduleFlush(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#clock.schedule(requestFlushMs / 2, () => void this.flush());
  }

  #logOf(name: string, nowMs: number): AppLog {
    let log = this.#logs.get(name);
    if (log === undefined) {
      const allowance = requestLogLimits.burst;
      log = { text: "", firstMs: nowMs, allowance, refilledMs: nowMs, droppedSinceMs: undefined, file: undefined };
      this.#logs.set(name, log);
    }
    return log;
  }

  async #write(name: string, log: AppLog): Promise<void> {
    const nowMs = Math.floor(this.#clock.now());
    const { linesPerSecond, burst } = requestLogLimits;
    log.allowance = Math.min(burst, log.allowance + (Math.max(0, nowMs - log.refilledMs) * linesPerSecond) / 1000);
    log.refilledMs = nowMs;
    const { droppedSinceMs, firstMs } = log;
    const text =
      log.text +
      (droppedSinceMs === undefined ? "" : droppedRequestsLine(Math.floor(droppedSinceMs), nowMs, log.wasDiskFull));
    log.text = "";
    log.droppedSinceMs = undefined;
    if (log.file && (log.file.bytes >= requestFileLimits.bytes || nowMs - log.file.begunMs >= requestFileLimits.ageMs))
      log.file = undefined;
    if (text === "") {
      if (log.file === undefined) this.#logs.delete(name);
      return;
    }
    try {
      log.file ??= await this.#beginFile(join(this.#directory, name), nowMs);
      await appendFile(log.file.path, text, { mode: 0o600 });
      log.file.bytes += text.length;
      log.wasDiskFull = false;
    } catch (error) {
      log.wasDiskFull ||= ["ENOSPC", "EDQUOT"].includes(String(fieldOf(error, "code")));
      // The file may end in half a line. The next one will name the period that is missing.
      // An empty one would only count against `maxFiles`.
      if (log.file?.bytes === 0) await rm(log.file.path, { force: true }).catch(() => undefined);
      log.file = undefined;
      log.droppedSinceMs = Math.min(droppedSinceMs ?? firstMs, firstMs);
      this.#scheduleFlush();
    }
  }

  async #beginFile(directory: string, begunMs: number): Promise<NonNullable<AppLog["file"]>> {
    // The proxy outlives the server, and must not create the data directory again in place of an unmounted disk.
    await access(dirname(this.#directory));
    await mkdir(directory, { recursive: true, mode: 0o700 });
    if ((await readdir(directory)).length >= maxFiles) throw new Error("nothing archives the files");
    return { path: join(directory, `${begunMs}-${process.pid}.log`), begunMs, bytes: 0 };
  }
}

const field = (text: string) => text.slice(0, 253).replace(/[^!-~]/g, "?") || "-";
