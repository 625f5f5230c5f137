/**
 * An app that is updated under load. The fixture "guestbook" costs little to build and run, so that many copies can be
 * updated at once. "rails" and "php-fpm" serve the same page, and "php-fpm" is a Compose project with its own nginx.
 */
import assert from "node:assert/strict";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { describeError } from "../../../src/env/log.ts";
import { eventually } from "../../e2e/support/command.ts";
import type { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";
import type { GitServer } from "../../e2e/support/git_server.ts";
import { type TimedResponse, underHttpLoad } from "../../e2e/support/http_load.ts";
import { root } from "../../e2e/support/node_under_test.ts";
import { Owner } from "../owner.ts";

const featureFlags = {
  volume: ["--volume", "uploads:/uploads"],
  database: ["--with", "postgres:15"],
  release: ["--release-command", "sh /app/start.sh migrate"],
};
export type Feature = keyof typeof featureFlags;

/** Every combination of the features. */
export const shapes = (["volume", "database", "release"] as const).reduce<Feature[][]>(
  (all, feature) => all.flatMap((shape) => [shape, [...shape, feature]]),
  [[]],
);

type Outcome = Awaited<ReturnType<Owner["run"]>>;
export type Update = Outcome & { readonly responses: readonly TimedResponse[] };

const url = "http://192.0.2.10/";

export type Fixture = "guestbook" | "rails" | "php-fpm";

export class Guestbook {
  readonly fixture: Fixture;
  readonly name: string;
  readonly features: readonly Feature[];
  readonly owner: Owner;
  readonly #host: DockerInNamespace;
  readonly #git: GitServer | undefined;
  readonly #domain: string;

  /** With `git`, the app is a Git source. */
  constructor(host: DockerInNamespace, features: readonly Feature[], git?: GitServer, fixture: Fixture = "guestbook") {
    this.fixture = fixture;
    this.name = [git ? "git" : "cli", ...(fixture === "guestbook" ? features : [fixture])].join("-");
    this.features = features;
    this.owner = new Owner(host, this.name);
    this.#host = host;
    this.#git = git;
    this.#domain = `${this.name}.home.arpa`;
  }

  /** Whether a new version starts beside the old one. */
  get overlaps(): boolean {
    return !this.features.includes("volume") || this.features.includes("database");
  }

  async create(): Promise<void> {
    const git = this.#git;
    for (const { directory } of git ? [this.#host, git] : [this.#host])
      await cp(join(root, "test/fixtures/real_apps", this.fixture), join(directory, this.name), { recursive: true });
    await git?.push(this.name, {});
    await this.owner.mustRun(
      ...(git ? ["source", "add", git.url(this.name)] : ["deploy"]),
      ...[
        "--host",
        this.fixture === "php-fpm" ? `nginx=${this.#domain}` : this.#domain,
        "--tls",
        "internal",
        "--no-https-redirect",
      ],
      ...this.features.flatMap((feature) => featureFlags[feature]),
    );
  }

  /** Deploys a new image. The faults are in the app's scripts. */
  async deploy(version: string, fault = ""): Promise<Outcome> {
    const text = `VERSION=${version} ${fault && `FAULT=${fault}`}\n`;
    await (this.#git?.push(this.name, { "version.sh": text }) ?? this.owner.write("version.sh", text));
    return this.owner.run(...(this.#git ? ["source", "sync", this.name] : ["deploy"]));
  }

  set(...flags: string[]): Promise<Outcome> {
    return this.owner.run(...(this.#git ? ["source", "set", this.name, "--timeout", "14m"] : ["deploy"]), ...flags);
  }

  /** Empty if the site fails. */
  async page(): Promise<string> {
    return (await this.#host.client("curl", ["-fs", "--noproxy", "*", "-H", `Host: ${this.#domain}`, url])).stdout;
  }

  /** Runs a command under a stream of GETs and POSTs, and throws if a POST is delivered twice or lost. */
  async underLoad(command: () => Promise<Outcome>): Promise<Update> {
    const load = { networkNamespace: this.#host.name, url, host: this.#domain, pauseMs: 200, sendsPosts: true };
    let outcome: Outcome = { code: null, output: "" };
    const responses = await underHttpLoad(load, async () => {
      outcome = await command();
      const selector = "--selector=app.kubernetes.io/name=web";
      const hasOnePod = async () =>
        /^\S+\n$/.test(await this.owner.mustRun("get", "pods", "-n", this.name, selector, "-o", "name"));
      if (outcome.code === 0) await eventually("the old pod to stop", hasOnePod, 120_000);
    });
    const wrong = responses.filter(({ status, deliveries = 1 }) => deliveries > 1 || (status === 200 && !deliveries));
    assert.deepEqual(wrong, [], "a POST was repeated or lost");
    return { ...outcome, responses };
  }
}

const failuresOf = ({ responses }: Update) => responses.filter(({ status }) => status !== 200);

export function summaryOf(update: Update): string {
  const seconds = (Math.max(...update.responses.map(({ ms }) => ms)) / 1000).toFixed(1);
  return `${failuresOf(update).length} of ${update.responses.length} requests failed, longest wait ${seconds} s`;
}

export function assertNoFailedRequest(update: Update): void {
  const [first] = failuresOf(update);
  assert(first === undefined, `${summaryOf(update)}. The first: ${JSON.stringify(first)}\n${update.output}`);
}

/** Checks that the command succeeds, fails no request, and leaves `text` on the page. */
export async function goodUpdate(app: Guestbook, text: string, command: () => Promise<Outcome>): Promise<string> {
  const update = await app.underLoad(command);
  assert.equal(update.code, 0, update.output);
  assertNoFailedRequest(update);
  assert.match(await app.page(), new RegExp(text), update.output);
  return summaryOf(update);
}

/** Prints the result of one check, and returns whether it passed. */
export async function report(title: string, check: () => Promise<unknown>): Promise<boolean> {
  try {
    console.log(`ok ${title}: ${(await check()) ?? "done"}`);
    return true;
  } catch (error) {
    console.error(`FAILED ${title}\n${describeError(error)}`);
    return false;
  }
}
