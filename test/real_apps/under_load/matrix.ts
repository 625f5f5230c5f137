/**
 * Apps with and without a volume, a database and a release command, from the command line and from Git, against good
 * and bad updates. ONLY selects cells with a regular expression for their titles, such as "cli-volume, crashes".
 */
import assert from "node:assert/strict";
import { eventually } from "../../e2e/support/command.ts";
import type { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";
import { GitServer } from "../../e2e/support/git_server.ts";
import { assertNoFailedRequest, type Feature, Guestbook, goodUpdate, report, shapes, summaryOf } from "./guestbook.ts";

interface Column {
  readonly title: string;
  readonly needs?: Feature;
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
    const hasVolume = app.features.includes("volume");
    if (!hasVolume || fault === "release") assertNoFailedRequest(update);
    // A new image on a volume may have migrated data at its start, so the owner decides about the rollback. That is
    // ruled out only if a release command migrates a database service.
    const migratesBefore = app.features.includes("database") && app.features.includes("release");
    const mayStay = from === "image" && hasVolume && !migratesBefore;
    // A source's sync does not wait for the restored pods.
    const isBack = await eventually("the previous page", async () => (await app.page()) === page, 30_000).catch(
      () => false,
    );
    assert(isBack || mayStay, `the previous version does not serve\n${update.output}`);
    return `${summaryOf(update)}${isBack ? "" : ", not rolled back"}`;
  };

const columns: readonly Column[] = [
  { title: "good image", check: (app) => goodUpdate(app, "second", () => app.deploy("second")) },
  { title: "good variable", check: (app) => goodUpdate(app, "ahoy", () => app.set("-e", "GREETING=ahoy")) },
  {
    title: "good database",
    needs: "database",
    check: (app) => goodUpdate(app, ".", () => app.set("--with", "postgres:15.1")),
  },
  { title: "answers 404", check: badUpdate("404", /\b404\b/) },
  { title: "fails behind a redirect", check: badUpdate("redirect", /\b500\b/) },
  { title: "fails its release command", needs: "release", check: badUpdate("release", /exit code 1/) },
  { title: "crashes", check: badUpdate("crash", /exit code 3/) },
  { title: "never listens", check: badUpdate("deaf", /\b8080\b/) },
  { title: "image answers 500", check: badUpdate("500", /\b500\b/, "image") },
];

async function checkRow(app: Guestbook): Promise<boolean[]> {
  const only = new RegExp(process.env.ONLY ?? "");
  const cells = columns.filter(
    ({ title, needs }) => (!needs || app.features.includes(needs)) && only.test(`${app.name}, ${title}`),
  );
  if (cells.length > 0 && !(await report(`${app.name}, first deploy`, () => app.create()))) return [false];
  const results: boolean[] = [];
  for (const { title, check } of cells) results.push(await report(`${app.name}, ${title}`, () => check(app)));
  return results;
}

/** With more, the builds wait in their queue for longer than a command does. */
const concurrentRows = 8;

export const matrix = {
  name: "matrix",
  images: { "postgres:15": "postgres:15" },
  async run(host: DockerInNamespace): Promise<boolean> {
    await host.importImage("busybox:1.36");
    // The database's update needs an image with another ID.
    const update = "docker commit $(docker create --name update postgres:15) postgres:15.1 && docker rm -v update";
    await host.inside("env", `DOCKER_HOST=unix://${host.socket}`, "sh", "-c", update);
    const git = await GitServer.start({ networkNamespace: host.name });
    const apps = shapes.flatMap((shape) => [new Guestbook(host, shape), new Guestbook(host, shape, git)]);
    const results: boolean[] = [];
    const queue = apps.values();
    const work = async () => {
      for (const app of queue) results.push(...(await checkRow(app)));
    };
    await Promise.all(Array.from({ length: concurrentRows }, work)).finally(() => git.destroy());
    console.log(`matrix: ${results.filter(Boolean).length} of ${results.length} cells passed`);
    return results.length > 0 && results.every(Boolean);
  },
};
