/**
 * Deploys the real applications on one server with systemd, and takes the server through the events of events.ts. It
 * needs root, Debian and Docker, and is run by hand: `bun run year [--vm] [APP...] [EVENT...]`. FROM names the
 * executable that the server starts with (default: dist/wherry).
 */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { describeError } from "../../../src/env/log.ts";
import { eventually } from "../../e2e/support/command.ts";
import { executable } from "../../e2e/support/node_under_test.ts";
import { gitea } from "../apps/gitea.ts";
import { nodeRed } from "../apps/node_red.ts";
import { wagtail } from "../apps/wagtail.ts";
import { wordpress } from "../apps/wordpress.ts";
import { cleanUpOnInterrupt } from "../interrupt.ts";
import { Owner } from "../owner.ts";
import type { RealApp } from "../real_app.ts";
import { checkSite, type Journey, publish } from "../steps.ts";
import { Visitor } from "../visitor.ts";
import { events, type HostEvent } from "./events.ts";
import type { Host } from "./host.ts";
import { Server } from "./server.ts";

const apps = [wordpress, gitea, nodeRed, wagtail];
const [sitesWithinMs, quietWithinMs] = [300_000, 120_000];
/** Leases and periodic checks notice a jump of the clock only after a while. */
const lateEffectsMs = 75_000;
const usesVm = process.argv.includes("--vm");
const requests = { sent: 0, failed: 0 };
const secondsSince = (startMs: number) => `${Math.round((performance.now() - startMs) / 1000)} s`;

async function deploy(server: Server, app: RealApp): Promise<Journey> {
  const domain = `${app.name}.home.arpa`;
  const owner = new Owner(server.owner, app.name);
  const visitor = new Visitor(await server.neighbour(app.name), domain);
  const journey: Journey = { app, domain, owner, visitor, content: new Map() };
  await owner.resetFiles();
  // Gunicorn kills a worker that does not start within 30 seconds, which an emulated one never does.
  if (usesVm && app === wagtail) await owner.replace("Dockerfile", "PORT=8000", 'PORT=8000 GUNICORN_CMD_ARGS="-t 0"');
  await owner.mustRun("deploy", "--host", `${app.webService}=${domain}`, "--tls", "internal", "--timeout", "800s");
  // An earlier release reports success before the site responds.
  await eventually(domain, () => visitor.read("/"), sitesWithinMs);
  await app.install?.(visitor, owner);
  await app.logIn?.(visitor);
  await publish(journey, "first");
  console.log(`ok ${app.name} is deployed`);
  return journey;
}

/** Failures are expected during an event, and `checkSite` judges the outcome. */
async function keepVisiting({ visitor }: Journey, slowness: number, signal: AbortSignal): Promise<void> {
  const flags = ["--max-time", String(5 * slowness), "--cookie-jar", "/dev/null"];
  for (; !signal.aborted; await Bun.sleep(1000 * slowness)) {
    const page = await visitor.request("/", flags).catch(() => undefined);
    requests.sent++;
    if (page?.status !== 200) requests.failed++;
  }
}

async function checkSites(journeys: readonly Journey[]): Promise<void> {
  for (const journey of journeys) await checkSite(journey, journey.app.firstVersion);
}

async function checkQuiet(host: Host): Promise<void> {
  const status = await host.run("wherry status");
  assert(!/^(Warning|Problem):|[1-9]\d* not ready/m.test(status), status);
  assert.equal(status.match(/^Node /gm)?.length, 1, status);
}

async function logInAgain(host: Host, journeys: readonly Journey[]): Promise<void> {
  for (const { app, domain, visitor } of journeys) {
    const { fromMs, untilMs } = await visitor.certificateDates();
    const nowMs = Number(await host.run("date +%s%3N"));
    assert(fromMs <= nowMs && nowMs < untilMs, `the certificate of ${domain} is not valid by the host's clock`);
    await visitor.forgetCookies();
    await app.logIn?.(visitor);
  }
}

/** Waits until `check` passes, and returns the time since `startMs`. */
async function passes(
  host: Host,
  what: string,
  withinMs: number,
  check: () => Promise<void>,
  startMs = performance.now(),
) {
  const paced = async () => {
    try {
      await check();
      return true;
    } catch (error) {
      if (process.env.VERBOSE) console.log(describeError(error));
      // Without a pause, the checks would take an emulated host's only CPU.
      await Bun.sleep(500 * host.slowness);
      throw error;
    }
  };
  await eventually(what, paced, withinMs * host.slowness - (performance.now() - startMs));
  return secondsSince(startMs);
}

async function liveThrough(host: Host, journeys: readonly Journey[], name: string, event: HostEvent): Promise<void> {
  const containers = () => host.run("docker ps --format '{{.ID}} {{.Names}}' | sort");
  const before = await containers();
  const [startMs, { sent, failed }] = [performance.now(), requests];
  await event.happen({
    host,
    checkSites: () => checkSites(journeys),
    moveDomains(address) {
      for (const { visitor } of journeys) visitor.address = address;
    },
  });
  const [took, endMs] = [secondsSince(startMs), performance.now()];
  const showData = async () => {
    if (event.setsClock) await logInAgain(host, journeys);
    await checkSites(journeys);
  };
  const sites = await passes(host, "every site's data", sitesWithinMs, showData, endMs);
  console.log(`   it took ${took}; sites after ${sites}`);
  const status = await passes(host, "a quiet status", quietWithinMs, () => checkQuiet(host), endMs);
  if (event.setsClock && performance.now() < endMs + lateEffectsMs) {
    await Bun.sleep(endMs + lateEffectsMs - performance.now());
    await checkQuiet(host);
  }
  const load = `${requests.failed - failed} of ${requests.sent - sent} requests failed`;
  console.log(`   status after ${status}; ${load}`);
  if (event.keepsContainers) assert.equal(await containers(), before, "a container was restarted");
  for (const journey of journeys) await publish(journey, name);
}

async function reportFailure(host: Host, error: unknown): Promise<void> {
  process.exitCode = 1;
  console.error(`FAILED: ${describeError(error)}`);
  const report = "wherry status || true; wherry get pods -A || true; journalctl -n 40 -u wherry -u docker";
  console.error(await host.run(report).catch(describeError));
}

const words = process.argv.slice(2).filter((word) => word !== "--vm");
const possibleEvents = Object.entries(events).flatMap(([name, event]) =>
  usesVm || !event.setsClock ? [{ name, ...event }] : [],
);
const known = [...apps, ...possibleEvents].map(({ name }) => name);
const unknown = words.find((word) => !known.includes(word));
const firstExecutable = process.env.FROM ?? executable;
const missing = [executable, firstExecutable].find((path) => !existsSync(path));
if (unknown !== undefined || missing !== undefined) {
  console.error(
    unknown === undefined ? `Cannot find ${missing}: run ./scripts/build.sh first` : `Unknown name "${unknown}"`,
  );
  console.error(`Usage: bun run year [--vm] [${known.join("|")}]...\nThe clock-* events need --vm.`);
  process.exit(2);
}

/** Those that the command line names, in its order, or else all. */
function chosen<T extends { readonly name: string }>(all: readonly T[]): readonly T[] {
  const named = words.flatMap((word) => all.filter(({ name }) => name === word));
  return named.length > 0 ? named : all;
}

const server = await Server.create();
const visits = new AbortController();
const destroy = cleanUpOnInterrupt(() => server.destroy());
try {
  await server.start(firstExecutable);
  await server.loadImages(chosen(apps));
  const journeys: Journey[] = [];
  for (const app of chosen(apps)) journeys.push(await deploy(server, app));
  if (usesVm) {
    await server.moveToVm();
    for (const { visitor } of journeys) visitor.timeoutSeconds *= server.host.slowness;
    console.log(
      `ok the VM runs: sites after ${await passes(server.host, "the sites", sitesWithinMs, () => checkSites(journeys))}`,
    );
  }
  const { host } = server;
  for (const journey of journeys) void keepVisiting(journey, host.slowness, visits.signal);
  // A run is long, so it goes on after a failure.
  for (const { name, ...event } of chosen(possibleEvents)) {
    console.log(`.. ${name}`);
    await liveThrough(host, journeys, name, event).then(
      () => console.log(`ok ${name}`),
      (error) => reportFailure(host, error),
    );
  }
  await checkSites(journeys);
} catch (error) {
  await reportFailure(server.host, error);
} finally {
  visits.abort();
  await destroy();
}
