import { existsSync, renameSync, statSync, writeFileSync } from "node:fs";
import { appendFile } from "node:fs/promises";
import type { Clock } from "../../../env/clock.ts";
import type { Client, ClientRequest } from "./interfaces.ts";
import { headerValue } from "./routing/route_table.ts";

export interface LoggedResponse {
  readonly status: number;
  readonly sentBytes: number;
  readonly durationMs: number;
  /** The route's key, or "-" if no route matches. */
  readonly route: string;
}

const checkIntervalMs = 5000;
const flushIntervalMs = 1000;
const maxBytes = 64 << 20;

/**
 * Logs each request in the "combined" format, followed by the duration in seconds, the route and the host. Logging is
 * on while the file exists: create an empty file to enable it, and remove the file to disable it. The file is rotated
 * at 64 MiB, and one old file is kept.
 */
export class AccessLog {
  readonly #path: string;
  readonly #clock: Clock;
  #isEnabled = false;
  #nextCheckMs = Number.NEGATIVE_INFINITY;
  #lines: string[] = [];

  constructor(path: string, clock: Clock) {
    this.#path = path;
    this.#clock = clock;
  }

  /** Whether logging is enabled. Checks for the file at most every 5 s. `nowMs` is the monotonic time. */
  isEnabled(nowMs: number): boolean {
    if (nowMs < this.#nextCheckMs) return this.#isEnabled;
    this.#nextCheckMs = nowMs + checkIntervalMs;
    this.#isEnabled = existsSync(this.#path);
    return this.#isEnabled;
  }

  add(client: Client, request: ClientRequest, { status, sentBytes, durationMs, route }: LoggedResponse): void {
    const time = new Date(this.#clock.now()).toISOString();
    const [referer, agent] = ["referer", "user-agent"].map((name) => quoted(headerValue(request.headers, name) ?? "-"));
    const requestLine = quoted(`${request.method} ${request.target} HTTP/${client.version}`);
    const seconds = (durationMs / 1000).toFixed(3);
    this.#lines.push(
      `${client.address()} - - [${time}] ${requestLine} ${status} ${sentBytes} ${referer} ${agent} ${seconds} ${route} ${request.host}\n`,
    );
    if (this.#lines.length === 1) this.#clock.schedule(flushIntervalMs, () => void this.#flush());
  }

  async #flush(): Promise<void> {
    const text = this.#lines.join("");
    this.#lines = [];
    try {
      if (statSync(this.#path).size > maxBytes) {
        renameSync(this.#path, `${this.#path}.1`);
        writeFileSync(this.#path, "", { mode: 0o600 });
      }
      await appendFile(this.#path, text);
    } catch {
      // Either the file was removed to disable logging, or the disk is full. Ignore the error, because logging must not
      // affect requests.
      this.#isEnabled = false;
    }
  }
}

const quoted = (text: string) => `"${text.replace(/[\\"]/g, "\\$&").replace(/[^\x20-\x7e]/g, "?")}"`;
