/** Visitors who write numbered orders, comments and uploads, and remember which of them were confirmed. */
import assert from "node:assert/strict";
import { z } from "zod";
import { eventually } from "../../e2e/support/command.ts";
import type { SystemdHost } from "../../e2e/support/systemd_host.ts";
import { wordpress } from "../apps/wordpress.ts";
import type { Visitor } from "../visitor.ts";
import type { Lab } from "./lab.ts";
import { wordpressDomain } from "./sites.ts";

export const shopDomain = "shop.example.com";

interface WriteKind {
  readonly name: string;
  readonly domain: string;
  readonly pauseMs: number;
  /** Rejects unless the site confirms the write. */
  write(visitor: Visitor, id: string): Promise<unknown>;
  stored(lab: Lab, host: SystemdHost): Promise<readonly string[]>;
}

const idsIn = (text: string) => text.match(/\bn\d+\b/g) ?? [];

const kinds: readonly WriteKind[] = [
  {
    ...{ name: "orders", domain: shopDomain, pauseMs: 500 },
    write: (visitor, id) => visitor.read(`/orders/${id}`, ["--data-binary", "@-"], id.repeat(3000)),
    stored: async (lab, host) =>
      z
        .string()
        .array()
        .parse(JSON.parse(await lab.visitor(shopDomain, host.address).read("/orders"))),
  },
  {
    ...{ name: "comments", domain: wordpressDomain, pauseMs: 4000 },
    async write(visitor, id) {
      const fields = new URLSearchParams({
        comment_post_ID: "1",
        author: "Ada",
        email: "ada@example.com",
        comment: id,
      });
      const { status } = await visitor.request("/wp-comments-post.php", ["--no-location", "--data", `${fields}`]);
      assert.equal(status, 302);
    },
    stored: async (_, host) =>
      idsIn(
        await host.run(
          "wherry exec blog/db -- mariadb -ublog -psecret blog -e 'select comment_content from wp_comments'",
        ),
      ),
  },
  {
    ...{ name: "uploads", domain: wordpressDomain, pauseMs: 12_000 },
    write: (visitor, id) => wordpress.publish(visitor, id, id),
    stored: async (_, host) => idsIn(await host.run("wherry exec blog/web -- find wp-content/uploads -size +0")),
  },
];

export interface Attempt {
  readonly kind: WriteKind;
  readonly id: string;
  /** The server that the visitor has used. */
  readonly host: SystemdHost;
  readonly startMs: number;
  readonly endMs: number;
  readonly error: string | undefined;
}

/** Each kind of write goes through each server, from `start` until `stop`. */
export class Customers {
  readonly attempts: Attempt[] = [];
  readonly #lab: Lab;
  readonly #kinds: readonly WriteKind[];
  #loops: Promise<void>[] = [];
  #isStopped = false;
  /** Later than the numbers of earlier stages. */
  #lastNumber = Date.now();

  constructor(lab: Lab, domains: readonly string[]) {
    this.#lab = lab;
    this.#kinds = kinds.filter(({ domain }) => domains.includes(domain));
  }

  start(): void {
    this.#loops = this.#kinds.flatMap((kind) => this.#lab.hosts.map((host) => this.#keepWriting(kind, host)));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  async #keepWriting(kind: WriteKind, host: SystemdHost): Promise<void> {
    const visitor = this.#lab.visitor(kind.domain, host.address, `${kind.name}-${host.name}`);
    for (; !this.#isStopped; await Bun.sleep(2 * kind.pauseMs * Math.random())) {
      const [id, startMs] = [`n${++this.#lastNumber}`, Date.now()];
      const error = await kind.write(visitor, id).then(() => undefined, String);
      this.attempts.push({ kind, id, host, startMs, endMs: Date.now(), error });
    }
  }

  /** Waits until each kind has had a write confirmed that began after this call. */
  async untilServed(): Promise<void> {
    const sinceMs = Date.now();
    const isServed = (kind: WriteKind) =>
      this.attempts.some((one) => one.kind === kind && one.startMs > sinceMs && one.error === undefined);
    await eventually("every kind of write to be confirmed", () => this.#kinds.every(isServed), 280_000);
  }

  /** Returns the confirmed writes that the sites lack, as "KIND ID". */
  async missing(host: SystemdHost): Promise<string[]> {
    const confirmed = this.attempts.filter(({ error }) => error === undefined);
    const missing: string[] = [];
    for (const kind of this.#kinds) {
      const stored = new Set(await eventually(`the stored ${kind.name}`, () => kind.stored(this.#lab, host), 120_000));
      for (const { id } of confirmed.filter((one) => one.kind === kind && !stored.has(one.id)))
        missing.push(`${kind.name} ${id}`);
    }
    return missing;
  }

  /** The longest time between two confirmed orders since then. */
  longestPauseSeconds(sinceMs: number): number {
    const times = this.attempts
      .filter(({ kind, error, endMs }) => kind === kinds[0] && error === undefined && endMs >= sinceMs)
      .map(({ endMs }) => endMs);
    return Math.round(Math.max(0, ...times.map((atMs, index) => atMs - (times[index - 1] ?? sinceMs))) / 1000);
  }
}
