/** The two sites of the tutorial, and visitors who read and write them. */
import assert from "node:assert/strict";
import { eventually } from "../../e2e/support/command.ts";
import { wagtail } from "../apps/wagtail.ts";
import { publishAs } from "../apps/wordpress.ts";
import type { RealApp } from "../real_app.ts";
import type { Visitor } from "../visitor.ts";
import type { Lab, Write } from "./lab.ts";

export const [wagtailDomain, wordpressDomain] = ["www.example.com", "blog.example.com"];

interface Read {
  readonly startMs: number;
  readonly endMs: number;
  /** 0 if there was no response. */
  readonly status: number;
  readonly isOk: boolean;
}

export class Site {
  readonly domain: string;
  readonly #visitor: Visitor;
  readonly #app: Pick<RealApp, "logIn" | "publish">;
  readonly #addresses: readonly string[];
  readonly #reader: Visitor;

  constructor(lab: Lab, domain: string, addresses: readonly string[]) {
    this.domain = domain;
    this.#addresses = addresses;
    this.#app = domain === wagtailDomain ? wagtail : { publish: publishAs("admin", lab.notes.wordpressPassword) };
    this.#visitor = lab.visitor(domain, addresses[0] ?? "");
    this.#visitor.timeoutSeconds = 40;
    this.#reader = lab.visitor(domain, addresses[0] ?? "", "reader");
    // A visitor who has no other address to try waits longer than a request is held.
    this.#reader.timeoutSeconds = addresses.length > 1 ? 20 : 40;
  }

  async logIn(): Promise<void> {
    await this.#visitor.forgetCookies();
    await this.#app.logIn?.(this.#visitor);
  }

  /** Writes to the database and to a file. Rejects unless the site acknowledges both. */
  async publish(): Promise<Write[]> {
    const text = `written-${crypto.randomUUID()}`;
    const atMs = Date.now();
    const paths = await this.#app.publish(this.#visitor, text.slice(0, 16), text);
    assert(!paths.join().includes("undefined"), `${this.domain} has not acknowledged the write`);
    return paths.map((path) => ({ domain: this.domain, path, text, atMs }));
  }

  /** After a failure, the visitors try the domain's next address, as a browser does. */
  async read(): Promise<Read> {
    const startMs = Date.now();
    const { status } = await this.#reader.request("/", this.#addresses.length > 1 ? ["--connect-timeout", "5"] : []);
    if (status === 0) {
      const next = this.#addresses.indexOf(this.#reader.address) + 1;
      this.#reader.address = this.#visitor.address = this.#addresses[next % this.#addresses.length] ?? "";
    }
    return { startMs, endMs: Date.now(), status, isOk: status === 200 };
  }

  async missing(writes: readonly Write[]): Promise<Write[]> {
    const missing: Write[] = [];
    for (const write of writes.filter(({ domain }) => domain === this.domain)) {
      const { status, body } = await this.#visitor.request(write.path);
      assert(status !== 0, `${this.domain}${write.path} does not answer`);
      if (!body.includes(write.text)) missing.push(write);
    }
    return missing;
  }
}

export interface Visits {
  readonly site: Site;
  readonly writes: Write[];
  readonly reads: Read[];
}

/** Runs `work` while each site is read every second and written every few. Ends when each accepts writes again. */
export async function whileVisited(sites: readonly Site[], work: () => Promise<void>): Promise<Visits[]> {
  const all = sites.map((site): Visits => ({ site, writes: [], reads: [] }));
  let isDone = false;
  const repeat = async (pauseMs: number, visit: () => Promise<unknown>) => {
    for (; !isDone; await Bun.sleep(pauseMs)) await visit();
  };
  const untilWritten = () => {
    const sinceMs = Date.now();
    const isWritten = ({ writes, reads }: Visits) => (writes.at(-1)?.atMs ?? 0) > sinceMs && reads.at(-1)?.isOk;
    // Shorter than the five minutes after which services are replaced without any failover.
    return eventually("every site to answer and to accept a write", () => all.every(isWritten), 200_000);
  };
  for (const site of sites) await site.logIn();
  const loops = all.flatMap(({ site, writes, reads }) => [
    repeat(1000, async () => reads.push(await site.read())),
    // A session is a write too, so a failover can lose it.
    repeat(4000, () =>
      site.publish().then(
        (done) => writes.push(...done),
        () => site.logIn().catch(() => undefined),
      ),
    ),
  ]);
  try {
    await untilWritten();
    await work();
    await untilWritten();
    return all;
  } finally {
    isDone = true;
    await Promise.all(loops);
  }
}

/** The longest time between two answers. */
export function longestOutageSeconds({ reads }: Visits): number {
  const times = reads.filter(({ isOk }) => isOk).map(({ endMs }) => endMs);
  return Math.round(Math.max(0, ...times.slice(1).map((atMs, index) => atMs - (times[index] ?? atMs))) / 1000);
}

/** One line for each read that has failed, to compare with the servers' logs. */
export function describeFailures({ reads }: Visits): string[] {
  return reads
    .filter(({ isOk }) => !isOk)
    .map(({ startMs, endMs, status }) => `${new Date(startMs).toISOString()}: ${status} after ${endMs - startMs} ms`);
}
