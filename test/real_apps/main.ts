/**
 * Takes real applications through the steps of steps.ts, one at a time, each on a new server (dist/wherry in a network
 * namespace), and then runs the journeys of journeys/ on hosts with systemd. It needs root, Debian, Docker and restic,
 * and is run by hand: `bun run real-apps [NAME...]`.
 */

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { pathForBuilds } from "../../scripts/docker_releases.ts";
import { runScenario } from "../../scripts/test_runner/progress.ts";
import { describeError } from "../../src/env/log.ts";
import { DockerInNamespace } from "../e2e/support/docker_in_namespace.ts";
import { executable } from "../e2e/support/node_under_test.ts";
import { fastapi } from "./apps/fastapi.ts";
import { gitea } from "./apps/gitea.ts";
import { mediawiki } from "./apps/mediawiki.ts";
import { mosquitto } from "./apps/mosquitto.ts";
import { nodeRed } from "./apps/node_red.ts";
import { wagtail } from "./apps/wagtail.ts";
import { wordpress } from "./apps/wordpress.ts";
import { forgottenVolumes } from "./forgotten_volumes.ts";
import { forks } from "./forks.ts";
import { frameworksCheck } from "./frameworks/check.ts";
import { javaProjects } from "./frameworks/java_projects.ts";
import { phpProjects } from "./frameworks/php_projects.ts";
import { type Framework, frameworks } from "./frameworks/projects.ts";
import { cleanUpOnInterrupt } from "./interrupt.ts";
import { runJourney } from "./journeys/journey.ts";
import { templatesJourney } from "./journeys/templates.ts";
import { updatesJourney } from "./journeys/updates.ts";
import { wagtailJourney } from "./journeys/wagtail.ts";
import { wordpressJourney } from "./journeys/wordpress.ts";
import { wordpressIpv6Journey } from "./journeys/wordpress_ipv6.ts";
import { loadImages } from "./load_images.ts";
import { Owner } from "./owner.ts";
import type { RealApp } from "./real_app.ts";
import { rehearsalSteps } from "./rehearsals.ts";
import { type Journey, type Steps, steps } from "./steps.ts";
import { busyDeploys } from "./under_load/busy_deploys.ts";
import { goodDeploys } from "./under_load/good_deploys.ts";
import { matrices } from "./under_load/matrix.ts";
import { Visitor } from "./visitor.ts";
import { walSegments } from "./wal_segments.ts";
import { windowsClient } from "./windows/check.ts";

const journeys = [wagtailJourney, wordpressJourney, wordpressIpv6Journey, templatesJourney, updatesJourney];
const apps = [wordpress, gitea, nodeRed, wagtail, mediawiki, mosquitto, fastapi];
/** An app with steps of its own. */
const rehearsals = { name: "rehearsals", app: wagtail, appSteps: rehearsalSteps };
/** Each group is a part of the release check. */
const groups = {
  apps: [...apps, rehearsals, ...forks, ...forgottenVolumes],
  load: [...matrices, busyDeploys, goodDeploys],
  journeys,
  clients: [windowsClient],
  frameworks: [...frameworks, ...phpProjects, ...javaProjects],
};
const all = [...groups.apps, ...groups.load, ...groups.journeys, ...groups.clients, ...groups.frameworks];
/** These run only by their names. */
const byName = [walSegments];
const known = [...all, ...byName];

function exitWithUsage(problem: string): never {
  const names = [...Object.keys(groups), "database", ...known.map(({ name }) => name)];
  console.error(`${problem}\nUsage: bun run real-apps [${names.join("|")}]...`);
  process.exit(2);
}

async function runSteps(host: DockerInNamespace, app: RealApp, appSteps: Steps): Promise<boolean> {
  const domain = `${app.name}.home.arpa`;
  const owner = new Owner(host, app.name);
  const journey: Journey = {
    app,
    domain,
    owner,
    visitor: new (app.Visitor ?? Visitor)(host, domain),
    content: new Map(),
  };
  await mkdir(owner.backups);
  for (const [title, step] of Object.entries(appSteps)) {
    const startMs = performance.now();
    try {
      await step(journey, host);
    } catch (error) {
      console.error(`FAILED ${app.name}: ${title}\n${describeError(error)}\n\n${host.nodeLog().slice(-2000)}`);
      for (const command of ["status", `why ${app.webService} -n ${app.name}`, "compose logs --tail 10"]) {
        const { output } = await owner.run(...command.split(" "));
        if (!process.env.VERBOSE) console.error(output);
      }
      return false;
    }
    console.log(`ok ${app.name}: ${title} (${Math.round((performance.now() - startMs) / 1000)} s)`);
  }
  return true;
}

interface ServerCheck {
  readonly images: RealApp["images"];
  readonly run: (host: DockerInNamespace) => Promise<boolean>;
  readonly createHost?: (name: string) => Promise<DockerInNamespace>;
  readonly dockerd?: () => readonly string[];
  /** For `wherry up`. */
  readonly flags?: readonly string[];
}

async function onNewServer({ images, run, createHost, dockerd, flags = [] }: ServerCheck): Promise<boolean> {
  const host = await (createHost ?? DockerInNamespace.create)(`real-apps-${process.pid}`);
  const destroy = cleanUpOnInterrupt(() => host.destroy());
  try {
    await host.startDocker(dockerd?.());
    if (Object.keys(images).length > 0) await loadImages(host, images);
    await host.startNode({ program: ["env", `PATH=${pathForBuilds()}`, executable], flags });
    return await run(host);
  } finally {
    await destroy();
  }
}

function check(one: Exclude<(typeof known)[number], Framework>): Promise<boolean> {
  if ("steps" in one) return runJourney(one);
  if ("run" in one) return onNewServer(one);
  const { app, appSteps } = "app" in one ? one : { app: one, appSteps: steps };
  return onNewServer({ images: app.images, run: (host) => runSteps(host, app, appSteps) });
}

function named(name: string): Readonly<typeof known> {
  const group = Object.entries(groups).find(([groupName]) => groupName === name)?.[1];
  return group ?? [known.find((one) => one.name === name) ?? exitWithUsage(`Unknown application "${name}"`)];
}

const names = process.argv.slice(2);
const chosen: typeof known = names.length > 0 ? names.filter((name) => name !== "database").flatMap(named) : all;
if (!existsSync(executable)) exitWithUsage(`Cannot find ${executable}: run ./scripts/build.sh first`);
for (const one of chosen) if (!("make" in one || (await runScenario(one.name, () => check(one))))) process.exitCode = 1;
const projects = chosen.filter((one) => "make" in one);
if (projects.length > 0 && !(await onNewServer(frameworksCheck(projects)))) process.exitCode = 1;
// It takes hours, so it runs only by its name.
if (names.includes("database")) {
  const args = [join(import.meta.dirname, "three_servers/main.ts"), "db", "db-s3", "db3", "db3-s3"];
  if (spawnSync(process.execPath, args, { stdio: "inherit" }).status !== 0) process.exitCode = 1;
}
