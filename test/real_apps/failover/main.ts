/**
 * Deploys Gitea and a built Wagtail on one of three servers (dist/wherry in network namespaces), cuts its power, and
 * measures how long their domains take to show their data again. It needs root, Debian, Docker and btrfs-progs, and is
 * run by hand: `bun run failover`.
 */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { pathForBuilds } from "../../../scripts/docker_releases.ts";
import type { VolumesReport } from "../../../src/cli/status/volumes.ts";
import { describeError } from "../../../src/env/log.ts";
import { eventually } from "../../e2e/support/command.ts";
import type { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";
import { executable } from "../../e2e/support/node_under_test.ts";
import { slowMs, VolumeCluster, wherry } from "../../e2e/support/volume_cluster.ts";
import { cleanUpOnInterrupt } from "../interrupt.ts";
import { loadImages } from "../load_images.ts";
import { Owner } from "../owner.ts";
import { checkSite, type Journey, publish, steps } from "../steps.ts";
import { Visitor } from "../visitor.ts";
import { type Site, sites, volumesPerSite } from "./sites.ts";

/** Shorter than the five minutes after which the pods of a lost node are replaced without any failover. */
const sitesWithinMs = 240_000;
/** Includes the transfer of the images to the standbys. */
const protectedWithinMs = 900_000;
const secondsSince = (startMs: number) => Math.round((performance.now() - startMs) / 1000);
const checkData = (journey: Journey) => checkSite(journey, journey.app.firstVersion);

/** The settings are the defaults, except that the hosts share a kernel and so cannot have a watchdog. */
function startServer(host: DockerInNamespace, ...flags: string[]): Promise<void> {
  const program = ["env", `PATH=${pathForBuilds()}`, executable];
  return host.startNode({ program, flags: ["--watchdog-device=none", ...flags], timeoutMs: slowMs });
}

async function deploy({ app, replicate }: Site, holder: DockerInNamespace, survivor: DockerInNamespace) {
  const domain = `${app.name}.home.arpa`;
  const owner = new Owner(holder, app.name);
  // Visitors run at the same time, so each needs a directory for its cookies.
  const directory = join(survivor.directory, `${app.name}-visitor`);
  await mkdir(directory);
  const visitor = new Visitor({ directory, client: (...command) => survivor.client(...command) }, domain);
  visitor.address = "192.0.2.11";
  const journey: Journey = { app, domain, owner, visitor, content: new Map() };
  await owner.resetFiles();
  await replicate(owner);
  await owner.mustRun("deploy", "--host", `${app.webService}=${domain}`, "--tls", "internal", "--timeout", "800s");
  assert(steps.use);
  await steps.use(journey);
  console.log(`ok ${app.name} is deployed`);
  return journey;
}

/** Waits until `status` promises a failover of every volume, from a copy that has all writes up to now. */
function untilProtected(host: DockerInNamespace): Promise<VolumesReport["volumes"]> {
  const startMs = performance.now();
  const protectedVolumes = async () => {
    const waitedSeconds = secondsSince(startMs);
    const { volumes }: VolumesReport = JSON.parse((await host.wherry("status", "-o", "json")).stdout);
    assert.equal(volumes.length, sites.length * volumesPerSite);
    for (const volume of volumes) {
      const { failoverArmed, standbyObstacle, copyAgeSeconds = Infinity } = volume.replication ?? {};
      assert(failoverArmed && standbyObstacle === undefined && copyAgeSeconds < waitedSeconds, JSON.stringify(volume));
    }
    return volumes;
  };
  return eventually("every volume to be protected", protectedVolumes, protectedWithinMs);
}

async function loseServer(cluster: VolumeCluster): Promise<void> {
  const holder = await cluster.addHost("1");
  await holder.startDocker();
  await loadImages(holder, Object.assign({}, ...sites.map(({ app }) => app.images)));
  await startServer(holder);
  const survivor = await cluster.addHost("2");
  const journeys = await Promise.all(sites.map((site) => deploy(site, holder, survivor)));

  // The others join last, and reach no registry. So they have an image only if they have fetched it in advance.
  for (const host of [survivor, await cluster.addHost("3")]) {
    await host.startDocker();
    const token = (await wherry(holder, "token create --role server")).trim();
    await startServer(host, "--server", "https://192.0.2.11:6443", "--token", token);
  }
  console.log("ok three servers are running");
  // The domains point at the second server from now on, so that nothing has to change after the loss.
  for (const { visitor } of journeys) visitor.address = "192.0.2.12";
  for (const { node } of await untilProtected(survivor)) assert.equal(node, holder.name);
  for (const journey of journeys) await checkData(journey);
  console.log("ok every volume is protected");

  const lossMs = performance.now();
  await holder.cutPower();
  const measure = async (journey: Journey) => {
    await eventually(`the data of ${journey.domain}`, () => checkData(journey).then(() => true), sitesWithinMs);
    console.log(`ok ${journey.domain} answers with its data ${secondsSince(lossMs)} s after the loss`);
  };
  await Promise.all(journeys.map(measure));
  for (const journey of journeys) await publish(journey, "second");
  for (const journey of journeys) await checkData(journey);
  console.log("ok the sites accept new data");

  await holder.powerOn();
  await startServer(holder);
  await wherry(survivor, `wait --for=condition=Ready node/${holder.name} --timeout=120s`);
  await untilProtected(survivor);
  for (const journey of journeys) await checkData(journey);
  console.log("ok the lost server is back, the new data is still there, and every volume is protected again");
}

if (process.argv.length > 2 || !existsSync(executable)) {
  console.error(
    existsSync(executable) ? "Usage: bun run failover" : `Cannot find ${executable}: run ./scripts/build.sh first`,
  );
  process.exit(2);
}
const cluster = await VolumeCluster.create(`fo${process.pid}`);
const destroy = cleanUpOnInterrupt(() => cluster.destroy());
try {
  await loseServer(cluster);
} catch (error) {
  process.exitCode = 1;
  console.error(`FAILED: ${describeError(error)}`);
  const running = cluster.hosts.filter(({ isRunning }) => isRunning);
  for (const host of running) console.error(`\n${host.name}:\n${host.nodeLog().slice(-2000)}`);
  for (const command of ["status", "get pods -A -o wide"])
    console.error((await running.at(-1)?.wherry(...command.split(" ")))?.stdout ?? "");
} finally {
  await destroy();
}
