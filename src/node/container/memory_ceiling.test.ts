import { expect, test } from "bun:test";
import { nodeKind } from "../../kinds/core/node.ts";
import type { ResourceRequirements } from "../../kinds/core/pod/container.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { simHostInfo } from "../../sim/devices/host.ts";
import { composeProjectLabel, scheduledForLabel } from "../../wherry_api/deploy/compose_label.ts";
import { ceilingAnnotation, exemptAnnotation } from "../../wherry_api/node/memory_ceiling.ts";
import { TestNode } from "../kubelet.test_support.ts";

const total = simHostInfo.memoryBytes;
const ofApp = { [composeProjectLabel]: "shop" };

function startHost() {
  const node = new TestNode();
  node.start();
  const running = (pod: string) =>
    [...node.docker.containers.values()].find(({ config, state }) => config.pod.name === pod && state === "running");
  return {
    node,
    running,
    annotation: async (key: string) =>
      (await node.clock.complete(node.client.get(nodeKind, { name: "boat" }), 1000)).metadata.annotations?.[key],
    async setSwap(totalBytes: number) {
      node.kernelFiles.setHostMemory({ totalBytes: total, availableBytes: total, disk: { totalBytes, freeBytes: 0 } });
      await node.clock.advance(21_000);
    },
    /** The pod "web-1" has the container "web". */
    async run(name: string, labels: Record<string, string> = ofApp, resources: ResourceRequirements = {}) {
      const containers = [{ name: name.replace(/-.*/, ""), image: "nginx", resources }];
      const spec = { nodeName: "boat", restartPolicy: "Always" as const, containers };
      const pod = { metadata: { name, namespace: "default", labels }, spec, status: { phase: "Pending" as const } };
      await node.clock.complete(node.client.create(podKind, pod), 1000);
      await node.until(() => running(name) !== undefined, name);
      await node.clock.advance(1000);
    },
    [Symbol.asyncDispose]: () => node.stop(),
  };
}

test("a running service gets the ceiling when swap is turned on, and is not restarted", async () => {
  await using host = startHost();
  await host.run("web-1");
  await host.setSwap(0);
  const before = host.running("web-1");
  expect([before?.ceilingBytes, await host.annotation(ceilingAnnotation)]).toEqual([undefined, undefined]);
  await host.setSwap(1e9);
  expect(host.running("web-1")).toBe(before);
  expect([before?.ceilingBytes, await host.annotation(ceilingAnnotation)]).toEqual([total, String(total)]);
  await host.setSwap(0);
  expect(await host.annotation(ceilingAnnotation)).toBeUndefined();
});

test("a ceiling above the host's present memory is lowered", async () => {
  await using host = startHost();
  await host.run("web-1");
  Object.assign(host.running("web-1") ?? {}, { ceilingBytes: 2 * total });
  await host.setSwap(1e9);
  expect(host.running("web-1")?.ceilingBytes).toBe(total);
});

test("an app's new containers get the ceiling within a second, unless they have a limit", async () => {
  await using host = startHost();
  await host.setSwap(1e9);
  const pods = [
    ["web-1", ofApp, {}, total],
    ["web-nightly", { [scheduledForLabel]: "web" }, {}, total],
    ["limited-1", ofApp, { limits: { memory: "1Gi" } }, undefined],
    ["plain-1", {}, {}, undefined],
  ] as const;
  for (const [name, labels, resources, expected] of pods) {
    await host.run(name, labels, resources);
    expect([name, host.running(name)?.ceilingBytes]).toEqual([name, expected]);
  }
});

async function startWithLargeService() {
  const host = startHost();
  await host.run("large-1");
  host.node.kernelFiles.setUsage("large-1", { cores: 0, memoryBytes: total / 2, swapBytes: total });
  await host.setSwap(4 * total);
  return host;
}

test("a service above the ceiling stays exempt across restarts and deploys, including one with a limit", async () => {
  await using host = await startWithLargeService();
  expect(host.running("large-1")?.ceilingBytes).toBeUndefined();
  await host.node.deletePod("large-1");
  await host.node.stop();
  host.node.start();
  await host.run("large-2");
  await host.node.clock.advance(30_000);
  expect(host.running("large-2")?.ceilingBytes).toBeUndefined();
  expect(await host.annotation(exemptAnnotation)).toBe("default/large");
  await host.node.deletePod("large-2");
  await host.run("large-3", ofApp, { limits: { memory: "1Gi" } });
  await host.run("large-4");
  expect(host.running("large-4")?.ceilingBytes).toBeUndefined();
});

test("in cgroups v2, the kernel is asked to kill only in a service that is above its ceiling", async () => {
  await using host = await startWithLargeService();
  await host.run("web-1");
  const squeezedAt = async (swapBytes: number) => {
    host.node.kernelFiles.setUsage("web-1", { cores: 0, memoryBytes: total / 2, swapBytes });
    await host.node.clock.advance(21_000);
    return ["large-1", "web-1"].filter((pod) => host.running(pod)?.wasSqueezed);
  };
  expect(await squeezedAt(total / 4)).toEqual([]);
  expect(await squeezedAt(total)).toEqual(["web-1"]);
});

test("an interrupted enforcement is undone, and does not make the leak exempt", async () => {
  await using host = startHost();
  await host.run("web-1");
  await host.setSwap(4 * total);
  await host.node.stop();
  Object.assign(host.running("web-1") ?? {}, { ceilingBytes: 0 });
  host.node.kernelFiles.setUsage("web-1", { cores: 0, memoryBytes: total / 2, swapBytes: total });
  host.node.start();
  await host.node.clock.advance(21_000);
  expect(host.running("web-1")).toMatchObject({ ceilingBytes: total, wasSqueezed: true });
  expect(await host.annotation(exemptAnnotation)).toBeUndefined();
});

test("an exemption ends with its namespace", async () => {
  await using host = await startWithLargeService();
  await host.node.deletePod("large-1");
  host.node.kubelet?.forgetNamespaceUsage("default");
  await host.node.clock.advance(11_000);
  expect(await host.annotation(exemptAnnotation)).toBeUndefined();
});

test("an exemption follows its service to another node", async () => {
  await using host = startHost();
  await host.setSwap(1e9);
  const metadata = { name: "other", annotations: { [exemptAnnotation]: "default/large" } };
  await host.node.clock.complete(host.node.client.create(nodeKind, { metadata }), 1000);
  await host.run("large-1");
  await host.node.clock.advance(30_000);
  expect(host.running("large-1")?.ceilingBytes).toBeUndefined();
});

test("neither page cache nor growth under the ceiling makes a service exempt", async () => {
  await using host = startHost();
  await host.run("web-1");
  host.node.kernelFiles.setUsage("web-1", { cores: 0, memoryBytes: total / 2, swapBytes: total * 0.75 });
  const statFile = `/sys/fs/cgroup/docker/${host.running("web-1")?.id}/memory.stat`;
  host.node.kernelFiles.contentsByPath.set(statFile, `active_file ${total / 4}\ninactive_file ${total / 8}\n`);
  await host.setSwap(4 * total);
  expect(host.running("web-1")?.ceilingBytes).toBe(total);
  host.node.kernelFiles.contentsByPath.delete(statFile);
  await host.node.stop();
  host.node.start();
  await host.node.clock.advance(30_000);
  expect(await host.annotation(exemptAnnotation)).toBeUndefined();
});
