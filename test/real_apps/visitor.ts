import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { AppHost } from "./app_host.ts";

export interface Page {
  /** 0 if there was no response. */
  readonly status: number;
  readonly body: string;
}

/** Uses a site through its domain with curl, which keeps cookies and follows redirects as a browser does. */
export class Visitor {
  readonly origin: string;
  /** The address that the domain resolves to. */
  address = "192.0.2.10";
  timeoutSeconds = 50;
  readonly #host: AppHost;
  readonly #cookies: string;
  readonly #flags: readonly string[];

  constructor(host: AppHost, domain: string) {
    this.origin = `https://${domain}`;
    this.#host = host;
    this.#cookies = join(host.directory, "cookies");
    this.#flags = [
      ...["--silent", "--insecure", "--location", "--noproxy", "*"],
      ...["--cookie", this.#cookies, "--cookie-jar", this.#cookies],
      ...["--referer", `${this.origin}/`, "--write-out", "%{http_code}"],
    ];
  }

  async request(path: string, flags: readonly string[] = [], input = ""): Promise<Page> {
    const resolve = ["--resolve", `${new URL(this.origin).host}:443:${this.address}`];
    const args = [...this.#flags, "--max-time", String(this.timeoutSeconds), ...resolve, ...flags, this.origin + path];
    const { stdout } = await this.#host.client("curl", args, { input, timeoutMs: (this.timeoutSeconds + 10) * 1000 });
    return { status: Number(stdout.slice(-3)), body: stdout.slice(0, -3) };
  }

  /** Resolves to the body, and rejects unless the status is 2xx. */
  async read(path: string, flags: readonly string[] = [], input = ""): Promise<string> {
    const { status, body } = await this.request(path, flags, input);
    if (status < 200 || status > 299) throw new Error(`${path} responded with ${status}: ${body.slice(0, 500)}`);
    return body;
  }

  /** When the site's certificate is valid, in milliseconds since the epoch. */
  async certificateDates(): Promise<{ readonly fromMs: number; readonly untilMs: number }> {
    const { body } = await this.request("/", ["--output", "/dev/null", "--write-out", "%{certs}%{http_code}"]);
    const date = (label: string) => Date.parse(new RegExp(`^${label} date:(.*)`, "m").exec(body)?.[1] ?? "");
    return { fromMs: date("Start"), untilMs: date("Expire") };
  }

  forgetCookies(): Promise<void> {
    return rm(this.#cookies, { force: true });
  }

  submit(path: string, fields: Readonly<Record<string, string>>): Promise<string> {
    return this.read(path, ["--data", new URLSearchParams(fields).toString()]);
  }

  postJson(path: string, body: object, flags: readonly string[] = []): Promise<string> {
    return this.read(path, [...flags, "--header", "content-type: application/json", "--data", JSON.stringify(body)]);
  }
}
