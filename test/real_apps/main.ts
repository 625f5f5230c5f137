/**
 * Takes real applications through the steps of steps.ts, one at a time, each on a new server (dist/wherry in a network
 * namespace), and then runs the journeys of journeys/ on hosts with systemd. It needs root, Debian, Docker and restic,
 * and is run by hand: `bun run real-apps [NAME...]`.
 */

import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { pathForBuilds } from "../../scripts/docker_releases.ts";
import { describeError } from "../../src/env/log.ts";
import { DockerInNamespace } from "../e2e/support/docker_in_namespace.ts";
import { executable } from "../e2e/support/node_under_test.ts";
import { gitea } from "./apps/gitea.ts";
import { nodeRed } from "./apps/node_red.ts";
import { wagtail } from "./apps/wagtail.ts";
import { wordpress } from "./apps/wordpress.ts";
import { forks } from "./forks.ts";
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
import { Visitor } from "./visitor.ts";

const apps = [wordpress, gitea, nodeRed, wagtail];
const journeys = [wagtailJourney, wordpressJourney, wordpressIpv6Journey, templatesJourney, updatesJourney];
/** An app with steps of its own. */
const rehearsals = { name: "rehearsals", app: wagtail, appSteps: rehearsalSteps };
const all = [...apps, rehearsals, ...forks, ...journeys];

function exitWithUsage(problem: string): never {
  console.error(`${problem}\nUsage: bun run real-apps [${all.map(({ name }) => name).join("|")}]...`);
  process.exit(2);
}

async function runSteps(host: DockerInNamespace, app: RealApp, appSteps: Steps): Promise<boolean> {
  const domain = `${app.name}.home.arpa`;
  const owner = new Owner(host, app.name);
  const journey: Journey = { app, domain, owner, visitor: new Visitor(host, domain), content: new Map() };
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

async function check(app: RealApp, appSteps: Steps = steps): Promise<boolean> {
  const host = await DockerInNamespace.create(`real-apps-${process.pid}`);
  const interrupt = () => void host.destroy().finally(() => process.exit(130));
  process.once("SIGINT", interrupt);
  try {
    await host.startDocker();
    await loadImages(host, app.images);
    await host.startNode({ program: ["env", `PATH=${pathForBuilds()}`, executable] });
    return await runSteps(host, app, appSteps);
  } finally {
    await host.destroy();
    process.off("SIGINT", interrupt);
  }
}

const chosen = process.argv
  .slice(2)
  .map((name) => all.find((one) => one.name === name) ?? exitWithUsage(`Unknown application "${name}"`));
if (!existsSync(executable)) exitWithUsage(`Cannot find ${executable}: run ./scripts/build.sh first`);
for (const one of chosen.length > 0 ? chosen : all)
  if (!(await ("steps" in one ? runJourney(one) : "app" in one ? check(one.app, one.appSteps) : check(one))))
    process.exitCode = 1;
