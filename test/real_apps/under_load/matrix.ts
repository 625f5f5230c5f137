/**
 * Apps with and without a volume, a database and a release command, from the command line and from Git, against good
 * and bad updates. The README's app is the row cli-volume-database-release. Rails and PHP-FPM have rows of their own.
 * ONLY selects cells with a regular expression for their titles, such as "cli-volume, crashes" or "cli-rails,".
 */
import assert from "node:assert/strict";
import { eventually } from "../../e2e/support/command.ts";
import type { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";
import { GitServer } from "../../e2e/support/git_server.ts";
import {
  assertNoFailedRequest,
  type Feature,
  type Fixture,
  Guestbook,
  goodUpdate,
  report,
  shapes,
  summaryOf,
} from "./guestbook.ts";

interface Column {
  readonly title: string;
  readonly appliesTo?: (app: Guestbook) => boolean;
  check(app: Guestbook): Promise<string>;
}

/** Most faults come from a variable, because the server builds only one image at a time. */
const badUpdate =
  (fault: string, cause: RegExp, from: "variable" | "image" = "variable") =>
  async (app: Guestbook) => {
    const page = await eventually("the site", async () => (await app.page()) || undefined, 60_000);
    const update = await app.underLoad(() =>
      from === "image" ? app.deploy("bad", fault) : app.set("-e", `FAULT=${fault}`),
    );
    assert.equal(update.code, 1, update.output);
    assert.match(update.output, cause);
    if (app.overlaps || fault === "release") assertNoFailedRequest(update);
    // A new image may have migrated a database in its volume, so the owner decides about the rollback.
    const mayStay = from === "image" && !app.overlaps;
    // A source's sync does not wait for the restored pods.
    const isBack = await eventually("the previous page", async () => (await app.page()) === page, 30_000).catch(
      () => false,
    );
    assert(isBack || mayStay, `the previous version does not serve\n${update.output}`);
    return `${summaryOf(update)}${isBack ? "" : ", not rolled back"}`;
  };

const has = (feature: Feature) => (app: Guestbook) => app.features.includes(feature);
const is =
  (...fixtures: Fixture[]) =>
  (app: Guestbook) =>
    fixtures.includes(app.fixture);

/** The slow image is replaced at once, because its fault would override those of the later columns. */
async function slowUpdate(app: Guestbook): Promise<string> {
  const summary = await goodUpdate(app, "slow", () => app.deploy("slow", "slow"));
  await goodUpdate(app, "quick", () => app.deploy("quick"));
  return summary;
}

const columns: readonly Column[] = [
  { title: "good image", check: (app) => goodUpdate(app, "second", () => app.deploy("second")) },
  { title: "good variable", check: (app) => goodUpdate(app, "ahoy", () => app.set("-e", "GREETING=ahoy")) },
  { title: "starts in 60 s", appliesTo: (app) => app.overlaps, check: slowUpdate },
  {
    title: "good database",
    appliesTo: has("database"),
    check: (app) => goodUpdate(app, ".", () => app.set("--with", "postgres:15.1")),
  },
  { title: "answers 404", appliesTo: is("guestbook"), check: badUpdate("404", /\b404\b/) },
  { title: "answers 403", appliesTo: is("guestbook", "rails"), check: badUpdate("403", /\b403\b/) },
  { title: "fails behind a redirect", appliesTo: is("guestbook"), check: badUpdate("redirect", /\b500\b/) },
  { title: "fails its release command", appliesTo: has("release"), check: badUpdate("release", /exit code 1/) },
  { title: "crashes", appliesTo: is("guestbook"), check: badUpdate("crash", /exit code 3/) },
  { title: "never listens", appliesTo: is("guestbook"), check: badUpdate("deaf", /\b8080\b/) },
  { title: "image crashes", appliesTo: is("rails"), check: badUpdate("crash", /validatse/, "image") },
  { title: "image answers 500", appliesTo: is("guestbook", "rails"), check: badUpdate("500", /\b500\b/, "image") },
  { title: "image has a parse error", appliesTo: is("php-fpm"), check: badUpdate("parse", /\b500\b/, "image") },
];

async function checkRow(app: Guestbook): Promise<boolean[]> {
  const only = new RegExp(process.env.ONLY ?? "");
  const cells = columns.filter(
    ({ title, appliesTo }) => appliesTo?.(app) !== false && only.test(`${app.name}, ${title}`),
  );
  if (cells.length > 0 && !(await report(`${app.name}, first deploy`, () => app.create()))) return [false];
  const results: boolean[] = [];
  for (const { title, check } of cells) results.push(await report(`${app.name}, ${title}`, () => check(app)));
  return results;
}

/** With more, the builds wait in their queue for longer than a command does. */
const concurrentRows = 8;

const matrixOf = (name: string, fixture: Fixture, rows: readonly Feature[][], images: readonly string[]) => ({
  name,
  images: Object.fromEntries(images.map((image) => [image, image])),
  async run(host: DockerInNamespace): Promise<boolean> {
    await host.importImage("busybox:1.36");
    // The database's update needs an image with another ID.
    const update = "docker commit $(docker create --name update postgres:15) postgres:15.1 && docker rm -v update";
    if (images.includes("postgres:15"))
      await host.inside("env", `DOCKER_HOST=unix://${host.socket}`, "sh", "-c", update);
    const git = await GitServer.start({ networkNamespace: host.name });
    const apps = rows.flatMap((row) => [undefined, git].map((source) => new Guestbook(host, row, source, fixture)));
    const results: boolean[] = [];
    const queue = apps.values();
    const work = async () => {
      for (const app of queue) results.push(...(await checkRow(app)));
    };
    await Promise.all(Array.from({ length: concurrentRows }, work)).finally(() => git.destroy());
    console.log(`${name}: ${results.filter(Boolean).length} of ${results.length} cells passed`);
    return results.length > 0 && results.every(Boolean);
  },
});

export const matrices = [
  matrixOf("matrix", "guestbook", shapes, ["postgres:15"]),
  matrixOf("rails", "rails", [["volume", "database"]], ["postgres:15", "rails:7.2"]),
  matrixOf("php-fpm", "php-fpm", [[]], ["php:8-fpm"]),
];
