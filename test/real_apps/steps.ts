/** The steps that every application goes through, in order. Each one builds on those before it. */
import assert from "node:assert/strict";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { FileListing } from "../../src/wherry_api/storage/app_files_api.ts";
import { eventually } from "../e2e/support/command.ts";
import type { DockerInNamespace } from "../e2e/support/docker_in_namespace.ts";
import type { Owner } from "./owner.ts";
import type { RealApp } from "./real_app.ts";
import type { Visitor } from "./visitor.ts";

export interface Journey {
  readonly app: RealApp;
  readonly domain: string;
  readonly owner: Owner;
  readonly visitor: Visitor;
  /** By path: the text that the site must show there. */
  readonly content: Map<string, string>;
}

export type Steps = Readonly<Record<string, (journey: Journey, host: DockerInNamespace) => Promise<void>>>;

const settleMs = 180_000;

export async function publish({ app, visitor, content }: Journey, title: string): Promise<string[]> {
  const text = `written-${crypto.randomUUID()}`;
  const paths = await app.publish(visitor, title, text);
  for (const path of paths) content.set(path, text);
  return paths;
}

/** Does not wait, because a command that reports success promises that the site responds. */
export async function checkSite({ app, visitor, content }: Journey, version: string): Promise<void> {
  await visitor.read("/");
  assert.equal(await app.version(visitor), version);
  for (const [path, text] of content) assert((await visitor.read(path)).includes(text), `${path} has lost its content`);
}

/**
 * Waits, because `status` reports a recent restart for a while. Ignores one-shot services, because a failed migration
 * is reported until the next deploy, also after a rollback.
 */
async function checkHealthy({ app, owner }: Journey): Promise<void> {
  const isHealthy = async () => {
    const services = await owner.status();
    const isListed = services.some(({ name }) => name === app.webService);
    assert(
      isListed && services.every(({ kind, health }) => kind === "Job" || health === "healthy"),
      JSON.stringify(services),
    );
    return true;
  };
  await eventually("status to report a healthy app", isHealthy, settleMs);
}

async function checkServing(journey: Journey, version: string): Promise<void> {
  await checkSite(journey, version);
  await checkHealthy(journey);
}

export const steps: Readonly<Record<string, (journey: Journey) => Promise<void>>> = {
  async deploy(journey) {
    const { app, domain, owner, visitor } = journey;
    await owner.resetFiles();
    const target = app.webPort ? `${app.webService}:${app.webPort}` : app.webService;
    await owner.mustRun("deploy", "--host", `${target}=${domain}`, "--tls", "internal");
    await visitor.read("/");
    await checkHealthy(journey);
  },

  async use(journey) {
    const { app, owner, visitor } = journey;
    await app.install?.(visitor, owner);
    await app.logIn?.(visitor);
    await publish(journey, "first");
    await checkServing(journey, app.firstVersion);
  },

  async "find no data outside the volumes"({ app, owner }) {
    const { sets } = FileListing.parse(JSON.parse(await owner.mustRun("files", app.name, "-o", "json")));
    const findings = sets.flatMap(({ places, gaps }) => [...places, ...gaps.filter(({ isData }) => isData)]);
    assert.deepEqual(findings, []);
  },

  async "deploy again, without a note or a restart"(journey) {
    const { app, owner } = journey;
    const pods = await owner.runningPods();
    assert.doesNotMatch(await owner.mustRun("deploy"), /^\s*(note|warning)\b/im);
    assert.equal(await owner.runningPods(), pods);
    await checkServing(journey, app.firstVersion);
  },

  async update(journey) {
    const { app, owner } = journey;
    await app.update.edit(owner);
    await owner.mustRun("deploy");
    await checkServing(journey, app.update.version);
    await publish(journey, "second");
  },

  async "bad update"(journey) {
    const { app, owner, visitor } = journey;
    await app.badUpdate.edit(owner);
    const { code, output } = await owner.run("deploy", "--timeout", "90s");
    assert.equal(code, 1, output);
    assert.match(output, app.badUpdate.cause);
    if (app.badUpdate.isRolledBack) return checkServing(journey, app.update.version);
    const services = await owner.status();
    const isReportedHealthy = services.find(({ name }) => name === app.webService)?.health === "healthy";
    assert.equal(isReportedHealthy, (await visitor.request("/")).status === 200, JSON.stringify(services));
    assert(
      services.some(({ health }) => health !== "healthy" && health !== "completed"),
      "status reports no failure",
    );
  },

  async "roll back to the first release"(journey) {
    const { app, owner } = journey;
    await owner.mustRun("rollback", app.name, String(app.installedRelease ?? 1));
    await checkServing(journey, app.firstVersion);
  },

  async "back up"(journey) {
    const { app, owner } = journey;
    await owner.mustRun("backup", "now", "--to", owner.backups, "--volumes");
    const archive = (await readdir(owner.backups)).find((name) => name.endsWith(".age")) ?? "";
    await owner.mustRun("backup", "verify", join(owner.backups, archive), "--volumes");
    await checkServing(journey, app.firstVersion);
  },

  async restore(journey) {
    const { app, owner, visitor, content } = journey;
    const newerPaths = await publish(journey, "third");
    await checkSite(journey, app.firstVersion);
    const newerContent = [...content].filter(([path]) => newerPaths.includes(path));
    for (const path of newerPaths) content.delete(path);
    await owner.mustRun("restore", owner.backups, "-n", app.name, "--in-place");
    await checkHealthy(journey);
    await checkSite(journey, app.firstVersion);
    for (const [path, text] of newerContent)
      assert(!(await visitor.request(path)).body.includes(text), `${path} is newer than the backup, but still exists`);
    await publish(journey, "fourth");
    await checkSite(journey, app.firstVersion);
  },

  async "deploy the update again"(journey) {
    const { app, owner } = journey;
    await owner.resetFiles();
    await app.update.edit(owner);
    await owner.mustRun("deploy");
    await checkServing(journey, app.update.version);
    assert.doesNotMatch(await owner.mustRun("status"), new RegExp(`^(Warning|Problem):.*\\b${app.name}/`, "m"));
  },
};
