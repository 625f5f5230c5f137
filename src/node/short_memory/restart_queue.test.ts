import { expect, test } from "bun:test";
import { podKind } from "../../kinds/core/pod.ts";
import { simHostInfo } from "../../sim/devices/host.ts";
import { scheduledForLabel } from "../../wherry_api/deploy/compose_label.ts";
import { waitingToStart } from "../../wherry_api/node/memory_short.ts";
import { TestNode } from "../kubelet.test_support.ts";

const slots = simHostInfo.cpus + 2;
const namesOf = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => `${prefix}${index}`);
const apps = namesOf("app", 2 * slots);
const databases = namesOf("db", 2);

/** The apps are ready only if their URL answers, and are created before the databases. */
async function rebootedNode({ isShort = true, isProbed = true, stopsWherry = true } = {}) {
  const node = new TestNode();
  node.docker.addRegistryImage("postgres");
  if (isShort) await node.files.writeDurably("/data/memory-short", new Uint8Array());
  node.start();
  const probe = isProbed && { readinessProbe: { httpGet: { host: "app", port: 80, path: "/" }, periodSeconds: 1 } };
  for (const name of apps) await node.createPod(name, { containers: [{ name, image: "nginx", ...probe }] });
  for (const name of databases) await node.createPod(name, { containers: [{ name, image: "postgres" }] });
  const running = () => node.containers().flatMap((text) => /^(\w+)\/\d+ running/.exec(text)?.[1] ?? []);
  await node.until(() => running().length === apps.length + databases.length, "the first start");
  if (stopsWherry) await node.stop();
  node.docker.becomeUnavailable();
  await node.clock.advance(5000);
  node.docker.restart();
  node.network.addressByPodUid.clear();
  node.docker.becomeAvailable();
  if (stopsWherry) node.start();
  const waiting = () =>
    apps.filter(
      (name) => node.pod(name)?.status.containerStatuses?.[0]?.state?.waiting?.reason === waitingToStart.reason,
    );
  return { node, running, waiting };
}

for (const stopsWherry of [true, false])
  test(`after ${stopsWherry ? "a reboot" : "a restart of Docker"}, databases start first, and apps that never get ready hold the others up for 30 s`, async () => {
    const { node, running, waiting } = await rebootedNode({ stopsWherry });
    await node.until(() => running().length >= 2, "the databases");
    expect(running()).toEqual(databases);
    await node.clock.advance(20_000);
    expect([running().length, waiting().length]).toEqual([2 + slots, slots]);
    await node.clock.advance(20_000);
    expect([running().length, waiting().length]).toEqual([2 + apps.length, 0]);
    await node.stop();
  });

test("if memory is not short, everything starts at once", async () => {
  const { node, running } = await rebootedNode({ isShort: false });
  await node.clock.advance(10_000);
  expect(running().length).toBe(2 + apps.length);
  await node.stop();
});

test("an app without a probe keeps its turn until it is calm", async () => {
  const { node, running } = await rebootedNode({ isProbed: false });
  const use = (cores: number) => {
    for (const name of apps) node.kernelFiles.setUsage(name, { cores, memoryBytes: 0 });
  };
  use(0.5);
  await node.clock.advance(15_000);
  expect(running().length).toBe(2 + slots);
  use(0.01);
  await node.clock.advance(5000);
  expect(running().length).toBe(2 + apps.length);
  await node.stop();
});

test("a waiting pod can be deleted, a scheduled command waits, and a new pod takes its namespace along", async () => {
  const { node, running, waiting } = await rebootedNode();
  await node.clock.advance(8000);
  await node.deletePod(waiting()[0] ?? "");
  const metadata = { name: "cron", namespace: "default", labels: { [scheduledForLabel]: "app0" } };
  const spec = { nodeName: "boat", containers: [{ name: "cron", image: "nginx" }] };
  await node.clock.complete(node.client.create(podKind, { metadata, spec, status: {} }), 1000);
  await node.clock.advance(3000);
  expect([running().includes("cron"), waiting().length]).toEqual([false, slots - 1]);
  await node.createPod("deployed", { containers: [{ name: "deployed", image: "nginx" }] });
  await node.clock.advance(4000);
  expect(waiting()).toEqual([]);
  expect(running()).toContain("deployed");
  await node.stop();
});
