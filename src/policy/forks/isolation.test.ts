import { expect, test } from "bun:test";
import { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import type { Log } from "../../env/log.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SimForkFirewall } from "../../sim/devices/policies.ts";
import { FakeApi } from "../../sim/fake_api.ts";
import { SeededRandom } from "../../sim/random.ts";
import { forkAnnotation, forkOfLabel } from "../../wherry_api/storage/fork.ts";
import { ForkIsolation } from "./isolation.ts";

const silent: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silent };
const labels = { [forkOfLabel]: "shop" };

async function setUp() {
  const clock = new VirtualClock();
  const api = new FakeApi(clock, new SeededRandom(1));
  const client = new Client(api);
  const options = { client, clock, random: new SeededRandom(2), log: silent };
  const firewall = new SimForkFirewall();
  const stop = new AbortController();
  const namespaces = new Informer(namespaceKind, options);
  const isolation = new ForkIsolation({
    ...options,
    firewall,
    namespaces,
    nodeName: "n1",
    clusterDns: "10.43.0.10",
    node: { podCidr: "10.42.0.0/24", clusterCidr: "10.42.0.0/16", bridge: "wherry0" },
    linkOf: (name, address) => ({ name, source: address === undefined ? undefined : { address, mac: "" } }),
  });
  await client.create(namespaceKind, { metadata: { name: "shop" } });
  return {
    clock,
    api,
    client,
    firewall,
    isolation,
    async start() {
      void Promise.all([namespaces.run(stop.signal), isolation.run(stop.signal)]);
      await clock.advance(1000);
    },
    createFork(allowEgress: string[] = []) {
      const annotations = { [forkAnnotation]: JSON.stringify({ purpose: "fork", isComplete: true, allowEgress }) };
      return client.create(namespaceKind, { metadata: { name: "copy", labels, annotations } });
    },
    async deleteFork() {
      await client.delete(namespaceKind, { name: "copy" });
      await client.patch(namespaceKind, { name: "copy" }, "application/merge-patch+json", {
        metadata: { finalizers: [] },
      });
    },
    async createPod(namespace: string, name: string, nodeName = "n1", podIP?: string) {
      const metadata = { namespace, name, labels: namespace === "copy" ? labels : {} };
      const spec = { nodeName, containers: [{ name: "main", image: "tide:1" }] };
      const pod = await client.create(podKind, { metadata, spec });
      return podIP === undefined ? pod : client.updateStatus(podKind, { ...pod, status: { podIP } } as Pod);
    },
    async [Symbol.asyncDispose]() {
      stop.abort();
      await clock.advance(60_000);
    },
  };
}

test("nothing is watched and no rule exists before the first fork or after the last", async () => {
  await using node = await setUp();
  const watchCount = () => node.api.calls.filter((call) => /^(list|watch) (pods|services|nodes)/.test(call)).length;
  await node.start();
  expect([watchCount(), node.firewall.view]).toEqual([0, undefined]);
  await node.createFork();
  await node.clock.advance(1000);
  expect(node.firewall.view?.forks).toHaveLength(1);
  await node.deleteFork();
  await node.clock.advance(1000);
  const before = watchCount();
  await node.clock.advance(1_200_000);
  expect([watchCount(), node.firewall.view]).toEqual([before, undefined]);
});

test.each(["the kernel", "the API"])("if %s fails, a fork's pod waits and other pods do not", async (fault) => {
  await using node = await setUp();
  await node.createFork();
  const forked = await node.createPod("copy", "web");
  const other = await node.createPod("shop", "web");
  if (fault === "the kernel") node.firewall.applyError = "nft says no";
  else
    node.api.intercept = () => {
      throw new Error("no quorum");
    };
  await node.start();
  let isEnforced = false;
  void node.isolation.waitUntilEnforced(forked, "10.42.0.2").then(() => {
    isEnforced = true;
  });
  await node.isolation.waitUntilEnforced(other, "10.42.0.3");
  await node.clock.advance(60_000);
  expect(isEnforced).toBe(false);
  expect((await node.isolation.checkAndRepair(false)).problems).toHaveLength(fault === "the kernel" ? 1 : 0);
  node.firewall.applyError = undefined;
  node.api.intercept = undefined;
  await node.clock.advance(120_000);
  expect([isEnforced, node.firewall.view?.forks[0]?.pods]).toEqual([true, ["10.42.0.2"]]);
});

test("an address from before a reboot does not count as a fork's", async () => {
  await using node = await setUp();
  await node.createFork();
  const local = await node.createPod("copy", "local", "n1", "10.42.0.2");
  await node.createPod("copy", "stale", "n2", "10.42.1.2");
  await node.createPod("shop", "db", "n2", "10.42.1.2");
  await node.createPod("copy", "current", "n2", "10.42.1.3");
  await node.start();
  expect(node.firewall.view?.forks).toMatchObject([
    { pods: ["10.42.1.3"], links: [{ name: local.metadata.uid, source: undefined }] },
  ]);
});

test("a pod stays isolated until its network is gone, even if its fork is gone first", async () => {
  await using node = await setUp();
  await node.createFork();
  await node.start();
  const pod = await node.createPod("copy", "web");
  await node.clock.complete(node.isolation.waitUntilEnforced(pod, "10.42.0.2"), 1000);
  await node.client.delete(podKind, pod.metadata, { gracePeriodSeconds: 0 });
  await node.deleteFork();
  await node.clock.advance(1000);
  expect(node.firewall.view?.forks[0]?.pods).toEqual(["10.42.0.2"]);
  node.isolation.releasePod(pod.metadata.uid);
  await node.clock.advance(1000);
  expect(node.firewall.view).toBeUndefined();
});

test("a fork loses an address that another pod gets", async () => {
  await using node = await setUp();
  await node.createFork();
  await node.start();
  for (const namespace of ["copy", "shop"])
    await node.clock.complete(
      node.isolation.waitUntilEnforced(await node.createPod(namespace, "web"), "10.42.0.2"),
      1000,
    );
  await node.clock.advance(1000);
  expect(node.firewall.view?.forks[0]?.pods).toEqual([]);
});

test("an allowed hostname follows DNS, and keeps its earlier addresses", async () => {
  await using node = await setUp();
  await node.createFork(["api.test:443"]);
  await node.start();
  for (const address of ["192.0.2.1", "192.0.2.2"]) {
    node.firewall.dns.set("api.test", [address]);
    await node.clock.advance(3000);
  }
  expect(node.firewall.view?.forks[0]?.egress).toMatchObject([{ port: 443, addresses: ["192.0.2.1", "192.0.2.2"] }]);
});
