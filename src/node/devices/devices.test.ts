import { expect, setDefaultTimeout, test } from "bun:test";
import { nodeKind } from "../../kinds/core/node.ts";
import { callPlugin } from "../csi/plugin_call.ts";
import { NodeInTest, scripted, web } from "../kubelet.test_support.ts";
import { TestPlugin, widget } from "./device_plugin.test_support.ts";
import { podResources } from "./messages.ts";

setDefaultTimeout(60_000);

const directory = "/data/kubelet/device-plugins";
const socket = `${directory}/widget.sock`;
const checkpoint = "/data/kubelet/devices.json";
const widgets = (count: number) => ({
  resources: { limits: { [widget]: `${count}` }, requests: { [widget]: `${count}` } },
});

class NodeWithPlugin extends NodeInTest {
  readonly plugin = new TestPlugin();

  async startNode(): Promise<this> {
    this.start();
    await this.until(() => this.nodeReady(), "a ready node");
    return this;
  }

  register(changes = {}): Promise<void> {
    this.plugins.serve(socket, this.plugin.methods);
    const registered = this.plugin.register(this.plugins.connect(`${directory}/kubelet.sock`), changes);
    return this.clock.complete(registered, 60_000);
  }

  /** Waits until the Node reports these widget counts. "2/1" means a capacity of 2, with 1 allocatable. */
  waitForCounts(counts: string, timeoutMs?: number): Promise<void> {
    const currentCounts = () =>
      `${this.node()?.status.capacity?.[widget]}/${this.node()?.status.allocatable?.[widget]}`;
    return this.until(() => currentCounts() === counts, `${counts} widgets`, timeoutMs);
  }

  async run(name: string, count: number): Promise<void> {
    await this.createPod(name, { containers: [{ ...web, name, ...widgets(count) }] });
    await this.until(() => this.isReady(name) || this.pod(name)?.status.phase === "Failed", name, 120_000);
  }

  /** The devices of a running container. */
  devicesOf(container: string): string | undefined {
    const { config } =
      [...this.docker.containers.values()].find((it) => it.config.name === container && it.state === "running") ?? {};
    return config?.env.find(({ name }) => name === "WIDGETS")?.value;
  }

  /** Kills the container, and waits until it is running again. */
  async restart(name: string, afterKill = async () => {}): Promise<void> {
    this.docker.kill(this.containerOf(name), 1);
    await afterKill();
    await this.until(() => this.devicesOf(name) !== undefined, "a restart", 400_000);
  }
}

async function startNodeWithPlugin(options = {}): Promise<NodeWithPlugin> {
  const node = await new NodeWithPlugin().startNode();
  Object.assign(node.plugin.options, options);
  await node.register();
  await node.waitForCounts("2/2");
  return node;
}

test("each pod gets its own device, and further pods are rejected until a device is free", async () => {
  const node = await startNodeWithPlugin();
  for (const name of ["one", "two", "three"]) await node.run(name, 1);
  expect([node.devicesOf("one"), node.devicesOf("two")]).toEqual(["a", "b"]);
  expect(node.pod("three")?.status).toMatchObject({
    reason: "UnexpectedAdmissionError",
    message: expect.stringContaining(`unavailable for ${widget}. Requested: 1, Available: 0`),
  });
  await node.deletePod("one");
  await node.run("four", 1);
  expect(node.devicesOf("four")).toBe("a");
  await node.stop();
});

test("containers reuse the devices of init containers, but not those of sidecars", async () => {
  const node = await startNodeWithPlugin();
  const initContainers = [
    { ...scripted("exit", "0"), name: "init", ...widgets(2) },
    { ...web, name: "side", restartPolicy: "Always", ...widgets(1) },
  ];
  await node.createPod("p", { initContainers, containers: [{ ...web, ...widgets(1) }] });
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
  const node = await startNodeWithPlugin({ preStartRequired: true, hasPreferences: true });
  await node.run("one", 1);
  await node.restart("one");
  expect(node.plugin.calls).toEqual(["Allocate b", "PreStartContainer b", "PreStartContainer b"]);
  await node.stop();
});

test("an unhealthy device is not assigned, and an unplugged device is replaced at the next restart", async () => {
  const node = await startNodeWithPlugin();
  node.plugin.setDeviceHealth({ a: "Unhealthy", b: "Healthy" });
  await node.waitForCounts("2/1");
  await node.run("one", 1);
  expect(node.devicesOf("one")).toBe("b");
  expect(node.events("boat").join()).toContain("reports unhealthy devices: a");
  node.plugin.setDeviceHealth({ c: "Healthy" });
  await node.waitForCounts("1/1");
  await node.restart("one");
  expect(node.devicesOf("one")).toBe("c");
  await node.stop();
});

test("a dead plugin's devices are withdrawn, but existing containers still restart", async () => {
  const node = await startNodeWithPlugin();
  await node.run("one", 1);
  node.plugins.kill(socket);
  await node.waitForCounts("2/0");
  await node.restart("one");
  expect(node.events("boat").join()).toContain(`DevicePluginDisconnected: The device plugin for ${widget}`);
  await node.waitForCounts("0/0", 400_000);
  await node.run("two", 1);
  expect(node.pod("two")?.status.message).toContain("no healthy devices present");
  await node.register();
  await node.waitForCounts("2/2");
  await node.stop();
});

test("assignments survive a restart, and a new pod waits for the plugin to register again", async () => {
  const node = await startNodeWithPlugin();
  await node.run("one", 1);
  await node.stop();
  node.start();
  await node.createPod("two", { containers: [{ ...web, name: "two", ...widgets(1) }] });
  await node.until(() => node.events("two").join().includes("has not registered yet"), "the event");
  expect((await node.plugins.listSockets(directory)).map(({ path }) => path)).toEqual([`${directory}/kubelet.sock`]);
  await node.register();
  await node.until(() => node.isReady("two"), "the new pod");
  expect(node.plugin.calls).toEqual(["Allocate a", "Allocate b"]);
  await node.stop();
});

test("after a reboot, a container waits for its plugin and gets the same device", async () => {
  const node = await startNodeWithPlugin({ hasPreferences: true });
  await node.run("one", 1);
  await node.stop();
  const previousBootCheckpoint = node.files.text(checkpoint)?.replace(/"bootId":"/, '"bootId":"earlier') ?? "";
  await node.files.writeDurably(checkpoint, Buffer.from(previousBootCheckpoint));
  node.plugin.options.hasPreferences = false;
  await node.restart("one", async () => {
    node.start();
    await node.until(() => node.events("one").join().includes("has not registered yet"), "the event");
    await node.register();
  });
  expect(node.plugin.calls).toEqual(["Allocate b", "Allocate b"]);
  await node.stop();
});

test("a plugin that hangs fails its own pod, and does not delay others", async () => {
  const node = await startNodeWithPlugin();
  node.plugin.beforeAllocate = () => new Promise(() => undefined);
  await node.createPod("stuck", { containers: [{ ...web, ...widgets(1) }] });
  await node.run("plain", 0);
  expect(node.pod("stuck")?.status.phase).toBe("Pending");
  await node.until(() => node.pod("stuck")?.status.phase === "Failed", "the timeout");
  expect(node.pod("stuck")?.status.message).toContain("DeadlineExceeded");
  await node.stop();
});

test("a pod waits while its assignment cannot be written", async () => {
  const node = await startNodeWithPlugin();
  const { writeDurably } = node.files;
  node.files.writeDurably = () => Promise.reject(new Error("no space left on device"));
  await node.createPod("p", { containers: [{ ...web, ...widgets(2) }] });
  await node.until(() => node.events("p").join().includes("no space left on device"), "the event");
  node.files.writeDurably = writeDurably;
  await node.until(() => node.isReady("p"), "the pod");
  await node.stop();
});

test("invalid registrations are rejected, and a corrupt checkpoint is reported", async () => {
  const node = new NodeWithPlugin();
  await node.files.writeDurably(checkpoint, Buffer.from("{"));
  await node.startNode();
  expect(node.warnings.join()).toContain("cannot read the device assignments");
  const errorOf = (changes: object) => node.register(changes).then(() => "accepted", String);
  expect(await errorOf({ version: "v1alpha" })).toContain('API version "v1alpha" is not supported');
  expect(await errorOf({ resourceName: "cpu" })).toContain('the ResourceName "cpu" is invalid');
  expect(await errorOf({ endpoint: "../x.sock" })).toContain("must name a socket beside kubelet.sock");
  expect(await errorOf({ endpoint: "missing.sock" })).toContain("Unavailable");
  expect(node.node()?.status.capacity?.[widget]).toBeUndefined();
  await node.stop();
});

test("the plugin watcher finds a device plugin", async () => {
  const node = await new NodeWithPlugin().startNode();
  node.plugins.serve("/data/kubelet/plugins_registry/widget.sock", node.plugin.methods);
  await node.waitForCounts("2/2");
  await node.run("one", 2);
  expect(node.devicesOf("one")).toBe("a,b");
  await node.stop();
});

test("an extended resource added to the Node's capacity becomes allocatable and is enforced", async () => {
  const node = await new NodeWithPlugin().startNode();
  const advertise = (amount: string | null) => {
    const patch = { status: { capacity: { [widget]: amount } } };
    const options = { subresource: "status" };
    return node.clock.complete(
      node.client.patch(nodeKind, { name: "boat" }, "application/merge-patch+json", patch, options),
      1000,
    );
  };
  await advertise("3");
  await node.waitForCounts("3/3");
  const version = node.node()?.metadata.resourceVersion;
  await node.clock.advance(60_000);
  expect(node.node()?.metadata.resourceVersion).toBe(version);
  for (const name of ["one", "two"]) await node.run(name, 2);
  expect([node.isReady("one"), node.pod("two")?.status.reason]).toEqual([true, `OutOf${widget}`]);
  await advertise(null);
  await node.waitForCounts("undefined/undefined");
  await node.stop();
});
