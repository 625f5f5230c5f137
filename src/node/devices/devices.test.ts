import { expect, setDefaultTimeout, test } from "bun:test";
import { nodeKind } from "../../kinds/core/node.ts";
import { callPlugin } from "../csi/plugin_call.ts";
import { scriptedContainer, TestNode, web } from "../kubelet.test_support.ts";
import { TestPlugin, widgetResource } from "./device_plugin.test_support.ts";
import { podResources } from "./messages.ts";

setDefaultTimeout(60_000);

const directory = "/data/kubelet/device-plugins";
const socket = `${directory}/widget.sock`;
const checkpointPath = "/data/kubelet/devices.json";
const requestWidgets = (count: number) => ({
  resources: { limits: { [widgetResource]: `${count}` }, requests: { [widgetResource]: `${count}` } },
});

class NodeWithPlugin extends TestNode {
  readonly plugin = new TestPlugin();

  async startNode(): Promise<this> {
    this.start();
    await this.until(() => this.nodeReady(), "a ready node");
    return this;
  }

  registerPlugin(overrides = {}): Promise<void> {
    this.plugins.serve(socket, this.plugin.methods);
    const registered = this.plugin.register(this.plugins.connect(`${directory}/kubelet.sock`), overrides);
    return this.clock.complete(registered, 60_000);
  }

  /** Waits until the Node reports these widget counts. "2/1" means a capacity of 2, with 1 allocatable. */
  waitForCounts(counts: string, timeoutMs?: number): Promise<void> {
    const currentCounts = () =>
      `${this.nodeObject()?.status.capacity?.[widgetResource]}/${this.nodeObject()?.status.allocatable?.[widgetResource]}`;
    return this.until(() => currentCounts() === counts, `${counts} widgets`, timeoutMs);
  }

  async runPod(name: string, widgetCount: number): Promise<void> {
    await this.createPod(name, { containers: [{ ...web, name, ...requestWidgets(widgetCount) }] });
    await this.until(() => this.isReady(name) || this.pod(name)?.status.phase === "Failed", name, 120_000);
  }

  /** The devices of a running container. */
  devicesOf(container: string): string | undefined {
    const { config } =
      [...this.docker.containers.values()].find((it) => it.config.name === container && it.state === "running") ?? {};
    return config?.env.find(({ name }) => name === "WIDGETS")?.value;
  }

  /** Kills the container, and waits until it is running again. */
  async restartContainer(name: string, afterKill = async () => {}): Promise<void> {
    this.docker.kill(this.runningContainerId(name), 1);
    await afterKill();
    await this.until(() => this.devicesOf(name) !== undefined, "a restart", 400_000);
  }
}

async function startNodeWithPlugin(options = {}): Promise<NodeWithPlugin> {
  const node = await new NodeWithPlugin().startNode();
  Object.assign(node.plugin.options, options);
  await node.registerPlugin();
  await node.waitForCounts("2/2");
  return node;
}

test("each pod gets its own device, and further pods are rejected until a device is free", async () => {
  const node = await startNodeWithPlugin();
  for (const name of ["one", "two", "three"]) await node.runPod(name, 1);
  expect([node.devicesOf("one"), node.devicesOf("two")]).toEqual(["a", "b"]);
  expect(node.pod("three")?.status).toMatchObject({
    reason: "UnexpectedAdmissionError",
    message: expect.stringContaining(`unavailable for ${widgetResource}. Requested: 1, Available: 0`),
  });
  await node.deletePod("one");
  await node.runPod("four", 1);
  expect(node.devicesOf("four")).toBe("a");
  await node.stop();
});

test("containers reuse the devices of init containers, but not those of sidecars", async () => {
  const node = await startNodeWithPlugin();
  const initContainers = [
    { ...scriptedContainer("exit", "0"), name: "init", ...requestWidgets(2) },
    { ...web, name: "side", restartPolicy: "Always", ...requestWidgets(1) },
  ];
  await node.createPod("p", { initContainers, containers: [{ ...web, ...requestWidgets(1) }] });
  await node.until(() => node.isReady("p"), "the pod");
  expect(node.plugin.calls).toEqual(["Allocate a,b", "Allocate a", "Allocate b"]);
  const lister = node.plugins.connect("/data/kubelet/pod-resources/kubelet.sock");
  const { pod } = await node.clock.complete(
    callPlugin(lister, podResources.get, { name: "p", namespace: "default" }, 100),
    1000,
  );
  expect(pod?.containers.map(({ name, devices }) => `${name} ${devices[0]?.deviceIds}`)).toEqual(["side a", "web b"]);
  await node.stop();
});

test("the plugin's preference is honoured, and PreStartContainer is called before every start", async () => {
  const node = await startNodeWithPlugin({ preStartRequired: true, supportsPreferredAllocation: true });
  await node.runPod("one", 1);
  await node.restartContainer("one");
  expect(node.plugin.calls).toEqual(["Allocate b", "PreStartContainer b", "PreStartContainer b"]);
  await node.stop();
});

test("an unhealthy device is not assigned, and an unplugged device is replaced when its container restarts", async () => {
  const node = await startNodeWithPlugin();
  node.plugin.setDeviceHealth({ a: "Unhealthy", b: "Healthy" });
  await node.waitForCounts("2/1");
  await node.runPod("one", 1);
  expect(node.devicesOf("one")).toBe("b");
  expect(node.events("boat").join()).toContain("reports unhealthy devices: a");
  node.plugin.setDeviceHealth({ c: "Healthy" });
  await node.waitForCounts("1/1");
  await node.restartContainer("one");
  expect(node.devicesOf("one")).toBe("c");
  await node.stop();
});

test("a dead plugin's devices are no longer allocatable, but existing containers can still restart", async () => {
  const node = await startNodeWithPlugin();
  await node.runPod("one", 1);
  node.plugins.kill(socket);
  await node.waitForCounts("2/0");
  await node.restartContainer("one");
  expect(node.events("boat").join()).toContain(`DevicePluginDisconnected: The device plugin for ${widgetResource}`);
  await node.waitForCounts("0/0", 400_000);
  await node.runPod("two", 1);
  expect(node.pod("two")?.status.message).toContain("no healthy devices present");
  await node.registerPlugin();
  await node.waitForCounts("2/2");
  await node.stop();
});

test("assignments survive a kubelet restart, and a new pod waits for the plugin to register again", async () => {
  const node = await startNodeWithPlugin();
  await node.runPod("one", 1);
  await node.stop();
  node.start();
  await node.createPod("two", { containers: [{ ...web, name: "two", ...requestWidgets(1) }] });
  await node.until(() => node.events("two").join().includes("has not registered yet"), "the event");
  expect((await node.plugins.listSockets(directory)).map(({ path }) => path)).toEqual([`${directory}/kubelet.sock`]);
  await node.registerPlugin();
  await node.until(() => node.isReady("two"), "the new pod");
  expect(node.plugin.calls).toEqual(["Allocate a", "Allocate b"]);
  await node.stop();
});

test("after a reboot, a container waits for its plugin and gets the same device", async () => {
  const node = await startNodeWithPlugin({ supportsPreferredAllocation: true });
  await node.runPod("one", 1);
  await node.stop();
  const previousBootCheckpoint = node.files.text(checkpointPath)?.replace(/"bootId":"/, '"bootId":"earlier') ?? "";
  await node.files.writeDurably(checkpointPath, Buffer.from(previousBootCheckpoint));
  node.plugin.options.supportsPreferredAllocation = false;
  await node.restartContainer("one", async () => {
    node.start();
    await node.until(() => node.events("one").join().includes("has not registered yet"), "the event");
    await node.registerPlugin();
  });
  expect(node.plugin.calls).toEqual(["Allocate b", "Allocate b"]);
  await node.stop();
});

test("if Allocate hangs, the pod that requested the device fails, and other pods are not delayed", async () => {
  const node = await startNodeWithPlugin();
  node.plugin.beforeAllocate = () => new Promise(() => undefined);
  await node.createPod("stuck", { containers: [{ ...web, ...requestWidgets(1) }] });
  await node.runPod("plain", 0);
  expect(node.pod("stuck")?.status.phase).toBe("Pending");
  await node.until(() => node.pod("stuck")?.status.phase === "Failed", "the timeout");
  expect(node.pod("stuck")?.status.message).toContain("DeadlineExceeded");
  await node.stop();
});

test("a pod waits while its assignment cannot be written", async () => {
  const node = await startNodeWithPlugin();
  const { writeDurably } = node.files;
  node.files.writeDurably = () => Promise.reject(new Error("no space left on device"));
  await node.createPod("p", { containers: [{ ...web, ...requestWidgets(2) }] });
  await node.until(() => node.events("p").join().includes("no space left on device"), "the event");
  node.files.writeDurably = writeDurably;
  await node.until(() => node.isReady("p"), "the pod");
  await node.stop();
});

test("invalid registrations are rejected, and a corrupt checkpoint is reported", async () => {
  const node = new NodeWithPlugin();
  await node.files.writeDurably(checkpointPath, Buffer.from("{"));
  await node.startNode();
  expect(node.warnings.join()).toContain("cannot read the device assignments");
  const errorOf = (changes: object) => node.registerPlugin(changes).then(() => "accepted", String);
  expect(await errorOf({ version: "v1alpha" })).toContain('API version "v1alpha" is not supported');
  expect(await errorOf({ resourceName: "cpu" })).toContain('the ResourceName "cpu" is invalid');
  expect(await errorOf({ endpoint: "../x.sock" })).toContain("must name a socket beside kubelet.sock");
  expect(await errorOf({ endpoint: "missing.sock" })).toContain("Unavailable");
  expect(node.nodeObject()?.status.capacity?.[widgetResource]).toBeUndefined();
  await node.stop();
});

test("the plugin watcher finds a device plugin", async () => {
  const node = await new NodeWithPlugin().startNode();
  node.plugins.serve("/data/kubelet/plugins_registry/widget.sock", node.plugin.methods);
  await node.waitForCounts("2/2");
  await node.runPod("one", 2);
  expect(node.devicesOf("one")).toBe("a,b");
  await node.stop();
});

test("an extended resource added to the Node's capacity becomes allocatable and is enforced", async () => {
  const node = await new NodeWithPlugin().startNode();
  const advertise = (amount: string | null) => {
    const patch = { status: { capacity: { [widgetResource]: amount } } };
    const options = { subresource: "status" };
    return node.clock.complete(
      node.client.patch(nodeKind, { name: "boat" }, "application/merge-patch+json", patch, options),
      1000,
    );
  };
  await advertise("3");
  await node.waitForCounts("3/3");
  const version = node.nodeObject()?.metadata.resourceVersion;
  await node.clock.advance(60_000);
  expect(node.nodeObject()?.metadata.resourceVersion).toBe(version);
  for (const name of ["one", "two"]) await node.runPod(name, 2);
  expect([node.isReady("one"), node.pod("two")?.status.reason]).toEqual([true, `OutOf${widgetResource}`]);
  await advertise(null);
  await node.waitForCounts("undefined/undefined");
  await node.stop();
});
