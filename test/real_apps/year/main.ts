/**
 * Deploys the real applications on one server with systemd, and takes the server through the events of events.ts. It
 * needs root, Debian and Docker, and is run by hand: `bun run year [APP...] [EVENT...]`. FROM names the executable that
 * the server starts with (default: dist/wherry).
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { describeError } from "../../../src/env/log.ts";
import { eventually } from "../../e2e/support/command.ts";
import { executable } from "../../e2e/support/node_under_test.ts";
import { gitea } from "../apps/gitea.ts";
import { nodeRed } from "../apps/node_red.ts";
import { wordpress } from "../apps/wordpress.ts";
import { Owner } from "../owner.ts";
import type { RealApp } from "../real_app.ts";
import { checkSite, type Journey, publish } from "../steps.ts";
import { Visitor } from "../visitor.ts";
import { events, type Year } from "./events.ts";
import { Server } from "./server.ts";

// Wagtail is left out, because the host's Docker 20.10 cannot start a builder if this machine lacks a capability.
const apps = [wordpress, gitea, nodeRed];
const [sitesWithinMs, quietWithinMs] = [300_000, 120_000];
const secondsSince = (startMs: number) => `${Math.round((performance.now() - startMs) / 1000)} s`;

async function deploy(server: Server, app: RealApp): Promise<Journey> {
  const domain = `${app.name}.home.arpa`;
  const owner = new Owner(server.owner, app.name);
  const visitor = new Visitor(await server.neighbour(app.name), domain);
  const journey: Journey = { app, domain, owner, visitor, content: new Map() };
  await owner.resetFiles();
  await owner.mustRun("deploy", "--host", `${app.webService}=${domain}`, "--tls", "internal", "--timeout", "800s");
  // An earlier release reports success before the site responds.
  await eventually(domain, () => visitor.read("/"), sitesWithinMs);
  await app.install?.(visitor, owner);
  await publish(journey, "first");
  console.log(`ok ${app.name} is deployed`);
  return journey;
}

/** Each site gets a request a second. Failures are expected during an event, and `checkSite` judges the outcome. */
async function keepVisiting({ visitor }: Journey, signal: AbortSignal): Promise<void> {
  for (; !signal.aborted; await Bun.sleep(1000))
    await visitor.request("/", ["--max-time", "5", "--cookie-jar", "/dev/null"]).catch(() => undefined);
}

async function liveThrough({ host }: Server, journeys: readonly Journey[], eventNames: readonly string[]) {
  const year: Year = {
    host,
    async checkSites() {
      for (const journey of journeys) await checkSite(journey, journey.app.firstVersion);
    },
    moveDomains(address) {
      for (const { visitor } of journeys) visitor.address = address;
    },
  };
  const containers = () => host.run("docker ps --quiet | sort");
  const isQuiet = async () => {
    const status = await host.run("wherry status");
    assert.doesNotMatch(status, /^(Warning|Problem):|[1-9]\d* not ready/m);
    assert.equal(status.match(/^Node /gm)?.length, 1, status);
    return true;
  };
  for (const [name, event] of Object.entries(events).filter(([one]) => eventNames.includes(one))) {
    console.log(`.. ${name}`);
    const before = await containers();
    await event.happen(year);
    const endMs = performance.now();
    await eventually("every site's data", () => year.checkSites().then(() => true), sitesWithinMs);
    const sitesAfter = secondsSince(endMs);
    await eventually("a quiet status", isQuiet, quietWithinMs - (performance.now() - endMs));
    console.log(`ok ${name}: sites after ${sitesAfter}, status after ${secondsSince(endMs)}`);
    if (event.keepsContainers) assert.equal(await containers(), before, "a container was restarted");
    for (const journey of journeys) await publish(journey, name);
  }
  await year.checkSites();
}

const words = process.argv.slice(2);
const known = [...apps.map(({ name }) => name), ...Object.keys(events)];
const unknown = words.find((word) => !known.includes(word));
const firstExecutable = process.env.FROM ?? executable;
const missing = [executable, firstExecutable].find((path) => !existsSync(path));
if (unknown !== undefined || missing !== undefined) {
  console.error(
    unknown === undefined ? `Cannot find ${missing}: run ./scripts/build.sh first` : `Unknown name "${unknown}"`,
  );
  console.error(`Usage: bun run year [${known.join("|")}]...`);
  process.exit(2);
}
const chosen = (names: readonly string[]) =>
  names.some((name) => words.includes(name)) ? names.filter((name) => words.includes(name)) : names;
const chosenApps = apps.filter(({ name }) => chosen(apps.map((app) => app.name)).includes(name));

const server = await Server.create();
const visits = new AbortController();
process.once("SIGINT", () => void server.destroy().finally(() => process.exit(130)));
try {
  await server.start(firstExecutable);
  await server.loadImages(chosenApps);
  const journeys: Journey[] = [];
  for (const app of chosenApps) journeys.push(await deploy(server, app));
  for (const journey of journeys) void keepVisiting(journey, visits.signal);
  await liveThrough(server, journeys, chosen(Object.keys(events)));
} catch (error) {
  process.exitCode = 1;
  console.error(`FAILED: ${describeError(error)}`);
  const report = "wherry status || true; wherry get pods -A || true; journalctl -n 40 -u wherry -u docker";
  console.error(await server.host.run(report).catch(describeError));
} finally {
  visits.abort();
  await server.destroy();
}
