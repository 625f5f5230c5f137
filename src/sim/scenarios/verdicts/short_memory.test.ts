/** Tests what a whole server does differently while its memory is short. */
import { expect } from "bun:test";
import { nodeKind } from "../../../kinds/core/node.ts";
import { historyPath } from "../../../wherry_api/cluster/event_history.ts";
import type { Incident } from "../../../wherry_api/cluster/incidents.ts";
import { isMemoryShort } from "../../../wherry_api/node/memory_short.ts";
import { simHostInfo } from "../../devices/host.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { Reports } from "./reports.test_support.ts";

const minuteMs = 60_000;

async function makeMemoryShort({ cluster }: Shop): Promise<void> {
  const { kernelFiles, docker, client } = cluster.node;
  const totalBytes = simHostInfo.memoryBytes;
  kernelFiles.setHostMemory({ totalBytes, availableBytes: totalBytes / 2, disk: { totalBytes, freeBytes: 0 } });
  const [pod] = [...docker.containers.values()].flatMap(({ state, config }) => (state === "running" ? config.pod : []));
  kernelFiles.setUsage(pod?.name ?? "", { cores: 0, memoryBytes: 2 * totalBytes });
  await cluster.sleep(65_000);
  expect((await client.list(nodeKind)).items.map(isMemoryShort)).toEqual([true]);
}

scenario("an unvisited app is left alone, until a visitor gets an error", async (shop, cluster) => {
  const { docker, proxy } = cluster.node;
  const counts = { added: 0, owners: 0, pages: 0 };
  const counting = (name: keyof typeof counts) => () => {
    counts[name]++;
    return ["sim", "exit", "0"];
  };
  const countFor = async (ms: number) => {
    Object.assign(counts, { added: 0, owners: 0 });
    const before = proxy.probes.length;
    await cluster.sleep(ms);
    return { ...counts, pages: proxy.probes.length - before };
  };
  for (const image of ["postgres:17-trixie", "redis:8"]) docker.addRegistryImage(image);
  for (const program of ["pg_isready", "/bin/sh"]) docker.programs.set(program, counting("added"));
  docker.programs.set("check", counting("owners"));
  await cluster.writeProjectFiles(projectDir, { Dockerfile: "FROM base\nENV PROJECT=shop SERVICE=web\nEXPOSE 80" });
  await shop.mustRun("deploy --host shop.example.com --tls internal --with postgres --with redis");
  const healthcheck = { test: ["CMD", "check"], interval: "10s", start_period: "5m", start_interval: "1s" };
  await cluster.writeProjectFiles(projectDir, composeFile(service("postgres", { healthcheck })));
  await shop.mustRun("compose -p other up -d");
  const usual = await countFor(2 * minuteMs);
  expect(usual.added).toBeGreaterThan(20);
  expect(usual.pages).toBeGreaterThan(1);

  const containerIds = await shop.containerIds();
  await makeMemoryShort(shop);
  await cluster.sleep(15_000);
  const slow = await countFor(10 * minuteMs);
  expect(slow.pages).toBe(1);
  expect(slow.added).toBeLessThanOrEqual(4);
  expect(slow.owners).toBeGreaterThan(55);
  expect(await shop.containerIds()).toEqual(containerIds);

  const name = proxy.probes.at(-1)?.backendKey.split(/[/:]/)[1] ?? "";
  const visit = (serverErrors: number) => {
    const counts = { requests: 1, clientErrors: 0, serverErrors, durations: {} };
    proxy.requests.push({ namespace: "shop", app: "shop", name, atMs: cluster.clock.now(), ...counts });
  };
  visit(0);
  expect((await countFor(3 * minuteMs)).pages).toBe(3);
  while ((await countFor(1000)).pages === 0);
  await cluster.sleep(11_000);
  visit(1);
  expect((await countFor(11_000)).pages).toBe(1);
});

scenario("an app that waits after a reboot loses uptime, without an alert or a rollback", async (shop, cluster) => {
  const reports = await Reports.subscribe(shop);
  // They are never ready, so they take their whole turns: four rounds of 30 s.
  const healthcheck = { test: ["CMD", "sim", "exit", "1"], interval: "5m", start_interval: "5m" };
  const deploy = { replicas: 4 * (simHostInfo.cpus + 2) };
  await cluster.writeProjectFiles(projectDir, composeFile(service("slow", { healthcheck, deploy })));
  await shop.mustRun("compose -p early up -d");
  const web = service("web", { expose: [80], environment: { LEVEL: "$LEVEL" } });
  await cluster.writeProjectFiles(projectDir, composeFile(web));
  await shop.mustRun("deploy --host shop.example.com --tls internal -e LEVEL=1");
  await makeMemoryShort(shop);
  await shop.mustRun("deploy --timeout 1m -e LEVEL=2");
  await cluster.sleep(10_000);
  cluster.node.cutPower();
  cluster.node.docker.restart();
  await cluster.start();

  await cluster.sleep(110_000);
  expect((await shop.run("status")).stdout.replace(/\s+/g, " ")).toMatch(
    /waiting to start because memory is short \(.*shop/,
  );
  expect((await shop.run("why shop")).stdout.replace(/\s+/g, " ")).toContain("waits for its turn to start");
  // Its address may be another pod's by now.
  expect(await shop.mustRun("get pods -n shop -o jsonpath={..podIP}")).toBe("");
  expect(await reports.visit()).toBeUndefined();
  await cluster.sleep(2 * minuteMs);
  expect(await reports.visit()).toBe(200);
  expect([await shop.releaseOutcomes(), reports.alerts]).toEqual([["2 deployed", "1 deployed"], []]);
  const { stdout } = await shop.run(`get --raw ${historyPath}?incidents=true&namespace=shop`);
  const { incidents }: { incidents: Incident[] } = JSON.parse(stdout);
  // The simulator issues no certificate.
  const ids = incidents.flatMap(({ id, text }) => (text.includes("certificate") ? [] : id));
  expect(ids.sort()).toEqual(["AppDown", "Release", "Release", "ServersOff"]);
  const { startMs = 0, endMs = 0, ...wait } = incidents.find(({ id }) => id === "AppDown") ?? {};
  expect(wait).toMatchObject({ isOutage: true, text: expect.stringContaining("waits for its turn") });
  expect(endMs - startMs).toBeWithin(115_000, 160_000);
});

scenario("a deploy does not wait for the turn of a service that it depends on", async (shop, cluster) => {
  const never = { test: ["CMD", "sim", "exit", "1"], interval: "5m", start_interval: "5m" };
  const deploy = { replicas: 2 * (simHostInfo.cpus + 2) + 1 };
  await cluster.writeProjectFiles(projectDir, composeFile(service("slow", { healthcheck: never, deploy })));
  await shop.mustRun("compose -p early up -d");
  const api = service("api", { healthcheck: { test: ["CMD", "sim", "exit", "0"], interval: "5s" } });
  const depends_on = { api: { condition: "service_healthy" } };
  await cluster.writeProjectFiles(
    projectDir,
    composeFile(api, service("web", { depends_on, environment: { A: "$A" } })),
  );
  await shop.mustRun("deploy -e A=1");
  await makeMemoryShort(shop);
  cluster.node.cutPower();
  cluster.node.docker.restart();
  await cluster.start();
  await cluster.sleep(10_000);
  expect((await shop.run("status")).stdout.replace(/\s+/g, " ")).toContain("Memory is short");
  expect(await shop.mustRun("get pods -n shop")).toContain("WaitingToStart");
  await shop.mustRun("deploy -e A=2");
  expect(await shop.mustRun("get pods -n early")).toContain("WaitingToStart");
});
