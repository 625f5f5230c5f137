/** Thirty real apps on a 2 GB server. The method is in bench/benchmarks.md. */
import { existsSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { pathForBuilds } from "../../scripts/docker_releases.ts";
import { describeError } from "../../src/env/log.ts";
import { eventually } from "../../test/e2e/support/command.ts";
import { installedCompose } from "../../test/e2e/support/docker_compose.ts";
import { TestNetwork } from "../../test/e2e/support/docker_in_namespace.ts";
import { executable } from "../../test/e2e/support/node_under_test.ts";
import { cleanUpOnInterrupt } from "../../test/real_apps/interrupt.ts";
import { buildImages } from "../../test/real_apps/load_images.ts";
import { type App, appsOf, images } from "./apps.ts";
import { ComposeProjects } from "./compose.ts";
import { flushWrites, inMb, kernelReserveBytes, mebibyte, meminfo, memorySummary } from "./counters.ts";
import { measure, type Scene, type Work } from "./measure.ts";
import { MemoryLock } from "./memory_lock.ts";
import { readOptions, usageError } from "./options.ts";
import { aimTable, log, phaseTable, type Results } from "./report.ts";
import { Server, warmUp } from "./server.ts";
import { activeSwap, addSwap, offeredSwapBytes, type Swap } from "./swap.ts";
import { Visitors } from "./visitors.ts";
import { backup, deployWithBuild, leakingService, prepareImport, prepareLeak } from "./work.ts";

const options = readOptions();
const { memoryBytes, isTrial, restMs, phases: selected } = options;
const hostSwapProblem = () =>
  isTrial || activeSwap().length === 0
    ? undefined
    : `this host has swap, which would distort the figures. Turn it off with: swapoff ${activeSwap().join(" ")}`;
const problem = options.pauseUntil === undefined ? hostSwapProblem() : undefined;
if (problem !== undefined) usageError(problem);
if (process.getuid?.() !== 0) usageError("the benchmark needs root");
if (!existsSync(executable)) usageError(`${executable} does not exist: run ./scripts/build.sh`);
if (selected.has("backup") && Bun.which("restic") === null) usageError("the backup needs restic: install it");
const composeProgram = installedCompose() ?? usageError("Docker Compose cannot be installed");
process.env.PATH = pathForBuilds();

const deploysAtOnce = 5;
const apps = appsOf(options.apps);
const pick = (kind: string, index: number): App =>
  apps.filter((app) => app.kind.name === kind).at(index) ?? usageError(`there is no ${kind} app`);
const [busyApp, changedApp] = [pick("wagtail", 0), pick("wagtail", -1)];
/** The first has a limit, unless it is also the last. */
const [limitedApp, leakingApp] = [pick("node-red", 0), pick("node-red", -1)];
/** The apps take over 130 MB on average, so Compose holds fewer than these. */
const composeApps = apps.slice(0, Math.ceil(memoryBytes / (130 * mebibyte)));
const results: Results = { apps: apps.length, phases: [] };

const id = `wcrowd${process.pid.toString(36)}`;
const network = await TestNetwork.create(id);
await network.inside("ip", "address", "add", "192.0.2.1/24", "dev", "wharf0");
const visitors = new Visitors(network);
const needsEmptyServer = selected.has("alone") || selected.has("compose");
const full = await Server.create(`${id}a`, "192.0.2.10", network);
/** Runs the busy app alone, and then Compose. It is off while the full server is measured. */
const empty = await Server.create(`${id}b`, "192.0.2.11", network);
const compose = new ComposeProjects(empty, visitors, composeProgram);
const lock = new MemoryLock(options.lockLimitBytes);
let swap: Swap | undefined;
let hasFailed = false;
let isEnding = false;

const cleanUp = cleanUpOnInterrupt(async () => {
  isEnding = true;
  await lock.release();
  await swap?.remove().catch(console.error);
  const logPath = join(tmpdir(), `${id}.log`);
  full.saveLog(logPath);
  log(`the host's memory and swap are as before. Wherry's log is in ${logPath}. Removing the servers`);
  await visitors.end();
  await Promise.all([full.destroy(), empty.destroy()]);
  await network.destroy();
});
for (const signal of ["SIGTERM", "SIGHUP"]) process.on(signal, () => process.emit("SIGINT"));

/** Runs a step whose failure does not end the run. */
async function attempt(name: string, step: () => Promise<unknown>): Promise<void> {
  try {
    await step();
  } catch (error) {
    if (isEnding) throw error;
    hasFailed = true;
    log(`FAILED ${name}: ${describeError(error)}`);
  }
}

async function forEachApp(all: readonly App[], verb: string, step: (app: App) => Promise<void>): Promise<void> {
  const queue = [...all];
  const worker = async () => {
    for (let app = queue.shift(); app !== undefined; app = queue.shift()) {
      await step(app);
      log(`  ${verb} ${app.name}`);
    }
  };
  await Promise.all(Array.from({ length: deploysAtOnce }, worker));
}

async function prepareEmptyServer(): Promise<void> {
  await empty.install();
  await empty.startWherry();
  // Wherry's containers have the lowest CPU weight, so they would starve while Compose's start beside them.
  await empty.deploy(busyApp, visitors);
  if (selected.has("compose")) await forEachApp(composeApps, "Compose installed", (app) => compose.prepare(app));
  log("  the second server is ready");
}

async function prepareFullServer(scene: Scene): Promise<Work[]> {
  await full.install();
  await full.startWherry();
  await forEachApp(apps, "Wherry deployed", (app) =>
    full.deploy(app, visitors, app === leakingApp || app === limitedApp ? leakingService : {}),
  );
  const work: Work[] = [];
  if (selected.has("rest")) work.push({ name: "rest", run: () => delay(restMs) });
  if (selected.has("deploy")) work.push(deployWithBuild(scene, changedApp));
  if (selected.has("backup")) work.push(backup(full, busyApp));
  if (selected.has("import"))
    await attempt("the dump", async () => work.push(await prepareImport(full, changedApp, options.importBytes)));
  if (selected.has("leak")) await attempt("the leaks' flows", async () => work.push(...(await prepareLeaks(scene))));
  if (selected.has("backup")) {
    log("  making the first backup");
    await attempt("the first backup", backup(full, busyApp, 1_800_000).run);
  }
  return work;
}

async function prepareLeaks(scene: Scene): Promise<Work[]> {
  const work: Work[] = [];
  if (limitedApp !== leakingApp) {
    await full.owner(limitedApp).mustRun("deploy", "--memory", "512M");
    work.push({ ...(await prepareLeak(scene, limitedApp, isTrial)), name: "leak, with --memory" });
  }
  return [...work, await prepareLeak(scene, leakingApp, isTrial)];
}

async function pause(file: string): Promise<void> {
  log(`prepared. Waiting for ${file}${hostSwapProblem() === undefined ? "" : ", and for the host's swap to be off"}`);
  await eventually(file, () => existsSync(file) && hostSwapProblem() === undefined, 6 * 3_600_000);
}

/** What the kernel reserves on a 2 GB server with transparent huge pages. */
const serverReserveBytes = 75 * mebibyte;

/** A real server has no load generator, nor a large host's reserve, so both are added to its memory. */
async function shrinkHost(extraBytes = 0): Promise<void> {
  const reserveBytes = Math.max(0, kernelReserveBytes() - serverReserveBytes);
  await lock.leave(memoryBytes + visitors.memoryBytes + reserveBytes + extraBytes);
  const added = `${inMb(visitors.memoryBytes)} of load generator and ${inMb(reserveBytes)} of the host's reserve`;
  const left = `${inMb(meminfo("MemTotal") - lock.bytes)} are left, with ${added}`;
  log(`locked ${inMb(lock.bytes)}; ${left}. ${memorySummary()}`);
}

async function measureFullServer(scene: Scene, work: readonly Work[]): Promise<void> {
  // As after a day's use, the apps have swapped their start-up code out, and have been visited since.
  for (const page of [scene.busy, ...scene.rare]) await attempt("a first visit", () => visitors.mustVisit(page));
  const settle = async () => {
    await delay(restMs / 3);
    await flushWrites();
  };
  for (const step of [{ name: "settle", run: settle }, ...work])
    await attempt(step.name, async () => {
      const phase = await measure(scene, step);
      results.phases.push(lock.isBroken ? { ...phase, error: "the kernel killed the locker" } : phase);
      if (lock.isBroken) await shrinkHost();
    });
  await attempt("status", async () => console.log((await full.host.wherry("status")).stdout));
}

async function dropPageCache(): Promise<void> {
  if (isTrial) return;
  await flushWrites();
  writeFileSync("/proc/sys/vm/drop_caches", "3");
}

async function measureRestart({ busy, rare }: Scene): Promise<void> {
  log("phase: restart");
  await full.cutPower();
  await dropPageCache();
  const fromMs = performance.now();
  const elapsedSeconds = () => (performance.now() - fromMs) / 1000;
  await full.powerOn();
  await full.startWherry(memoryBytes);
  log(`  Wherry is ready after ${elapsedSeconds().toFixed(0)} s`);
  const { visits, missing } = await visitors.waitFor([busy, ...rare], (420 - elapsedSeconds()) * 1000);
  if (lock.isBroken) throw new Error("the kernel killed the locker");
  results.restart = { seconds: elapsedSeconds(), visits, missing: missing.map(({ app }) => app) };
  if (missing.length > 0) throw new Error(`these apps did not serve in time: ${results.restart.missing.join(", ")}`);
  log(`  all apps serve after ${elapsedSeconds().toFixed(0)} s. ${memorySummary()}`);
  for (const { name, deaths, lastReason } of await full.containers())
    if (lastReason === "OOMKilled") log(`  ${name} has ended ${deaths} times, last with OOMKilled`);
}

async function measureBaseline(): Promise<void> {
  await full.cutPower();
  await shrinkHost();
  await empty.powerOn();
  await empty.startWherry(memoryBytes);
  const scene = { server: empty, visitors, busy: empty.page(busyApp), rare: [] };
  await warmUp(visitors, busyApp, scene.busy);
  await visitors.start(scene.busy, []);
  await delay(restMs / 12);
  results.baseline = await measure(scene, { name: "alone", run: () => delay(restMs / 3) });
}

async function measureCompose(): Promise<void> {
  log("phase: Compose without swap");
  await full.cutPower();
  await empty.cutPower();
  // swapoff needs room for what the host's other programs have in swap.
  await lock.leave(2 * memoryBytes + meminfo("SwapTotal") - meminfo("SwapFree"));
  await swap?.remove();
  await dropPageCache();
  // Wherry's server could swap the host's other programs out, so they must not count against Compose.
  await shrinkHost(Math.max(0, meminfo("AnonPages") + meminfo("Shmem") - meminfo("Mlocked")));
  await empty.powerOn();
  results.compose = { held: await compose.countHeld(composeApps, () => lock.isBroken), tried: composeApps.length };
  log(`  Compose held ${results.compose.held} of ${composeApps.length} apps`);
}

try {
  const rare = apps.filter((app) => app !== busyApp).map((app) => full.page(app));
  const scene = { server: full, visitors, busy: full.page(busyApp), rare };
  log(`preparing a server with ${apps.length} apps${needsEmptyServer ? ", and one for the comparisons" : ""}`);
  buildImages(images);
  if (needsEmptyServer) await attempt("the second server", prepareEmptyServer);
  await empty.cutPower();
  const work = await prepareFullServer(scene);
  if (options.pauseUntil !== undefined) await pause(options.pauseUntil);

  const swapBytes = Math.min(options.lockLimitBytes, offeredSwapBytes(tmpdir(), memoryBytes));
  if (swapBytes > 0) swap = await addSwap(join(tmpdir(), `${id}.swap`), swapBytes, memoryBytes);
  log(`the server has ${inMb(memoryBytes)}, ${swap?.description ?? "and no swap of its own"}. ${memorySummary()}`);
  await full.startWherry(memoryBytes);
  if (full.cgroup.canSwap) log("WARNING: Wherry has not kept itself and Docker out of swap");
  await shrinkHost();
  await measureFullServer(scene, work);
  if (selected.has("restart")) await attempt("restart", () => measureRestart(scene));
  if (selected.has("alone")) await attempt("baseline", measureBaseline);
  if (selected.has("compose")) await attempt("Compose", measureCompose);
  await lock.release();
  const phases = [...(results.baseline ? [results.baseline] : []), ...results.phases];
  hasFailed ||= phases.some(({ error }) => error !== undefined);
  console.log(`\n${phaseTable(phases)}\n`);
  if (!options.isPartial) console.log(`${aimTable(results)}\n`);
  if (isTrial) console.log("This was a trial with --lock-limit, so the figures mean nothing.");
} catch (error) {
  hasFailed = true;
  log(`FAILED: ${describeError(error)}`);
} finally {
  await cleanUp();
}
process.exit(hasFailed ? 1 : 0);
