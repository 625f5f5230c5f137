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

class Rig extends NodeInTest {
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

  /** Waits until the Node reports this capacity and allocatable count, such as "2/1". */
  waitForCounts(counts: string, timeoutMs?: number): Promise<void> {
    const now = () => `${this.node()?.status.capacity?.[widget]}/${this.node()?.status.allocatable?.[widget]}`;
    return this.until(() => now() === counts, `${counts} widgets`, timeoutMs);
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

  /** Kills the container, and waits for the next instance. */
  async restart(name: string, meanwhile = async () => {}): Promise<void> {
    this.docker.kill(this.containerOf(name), 1);
    await meanwhile();
    await this.until(() => this.devicesOf(name) !== undefined, "a restart", 400_000);
  }
}

async function withPlugin(options = {}): Promise<Rig> {
  const rig = await new Rig().startNode();
  Object.assign(rig.plugin.options, options);
  await rig.register();
  await rig.waitForCounts("2/2");
  return rig;
}

test("each pod gets its own device, and further pods are rejected until a device is free", async () => {
  const rig = await withPlugin();
  for (const name of ["one", "two", "three"]) await rig.run(name, 1);
  expect([rig.devicesOf("one"), rig.devicesOf("two")]).toEqual(["a", "b"]);
  expect(rig.pod("three")?.status).toMatchObject({
    reason: "UnexpectedAdmissionError",
    message: expect.stringContaining(`unavailable for ${widget}. Requested: 1, Available: 0`),
  });
  await rig.deletePod("one");
  await rig.run("four", 1);
  expect(rig.devicesOf("four")).toBe("a");
  await rig.stop();
});

test("containers reuse the devices of init containers, but not those of sidecars", async () => {
  const rig = await withPlugin();
  const initContainers = [
    { ...scripted("exit", "0"), name: "init", ...widgets(2) },
    { ...web, name: "side", restartPolicy: "Always", ...widgets(1) },
  ];
  await rig.createPod("p", { initContainers, containers: [{ ...web, ...widgets(1) }] });
  await rig.until(() => rig.isReady("p"), "the pod");
  expect(rig.plugin.calls).toEqual(["Allocate a,b", "Allocate a", "Allocate b"]);
  const lister = rig.plugins.connect("/data/kubelet/pod-resources/kubelet.sock");
  const { pod } = await rig.clock.complete(
    callPlugin(lister, podResources.get, { name: "p", namespace: "default" }, 100),
    1000,
  );
  expect(pod?.containers.map(({ name, devices }) => `${name} ${devices[0]?.deviceIds}`)).toEqual(["side a", "web b"]);
  await rig.stop();
});

test("the plugin's preference is honoured, and PreStartContainer is called before every start", async () => {
  const rig = await withPlugin({ preStartRequired: true, hasPreferences: true });
  await rig.run("one", 1);
  await rig.restart("one");
  expect(rig.plugin.calls).toEqual(["Allocate b", "PreStartContainer b", "PreStartContainer b"]);
  await rig.stop();
});

test("an unhealthy device is not assigned, and an unplugged device is replaced at the next restart", async () => {
  const rig = await withPlugin();
  rig.plugin.list({ a: "Unhealthy", b: "Healthy" });
  await rig.waitForCounts("2/1");
  await rig.run("one", 1);
  expect(rig.devicesOf("one")).toBe("b");
  expect(rig.events("boat").join()).toContain("reports unhealthy devices: a");
  rig.plugin.list({ c: "Healthy" });
  await rig.waitForCounts("1/1");
  await rig.restart("one");
  expect(rig.devicesOf("one")).toBe("c");
  await rig.stop();
});

test("a dead plugin's devices are withdrawn, but existing containers still restart", async () => {
  const rig = await withPlugin();
  await rig.run("one", 1);
  rig.plugins.kill(socket);
  await rig.waitForCounts("2/0");
  await rig.restart("one");
  expect(rig.events("boat").join()).toContain(`DevicePluginDisconnected: The device plugin for ${widget}`);
  await rig.waitForCounts("0/0", 400_000);
  await rig.run("two", 1);
  expect(rig.pod("two")?.status.message).toContain("no healthy devices present");
  await rig.register();
  await rig.waitForCounts("2/2");
  await rig.stop();
});

test("assignments survive a restart, and a new pod waits for the plugin to register again", async () => {
  const rig = await withPlugin();
  await rig.run("one", 1);
  await rig.stop();
  rig.start();
  await rig.createPod("two", { containers: [{ ...web, name: "two", ...widgets(1) }] });
  await rig.until(() => rig.events("two").join().includes("has not registered yet"), "the event");
  expect((await rig.plugins.sockets(directory)).map(({ path }) => path)).toEqual([`${directory}/kubelet.sock`]);
  await rig.register();
  await rig.until(() => rig.isReady("two"), "the new pod");
  expect(rig.plugin.calls).toEqual(["Allocate a", "Allocate b"]);
  await rig.stop();
});

test("after a reboot, a container waits for its plugin and gets the same device", async () => {
  const rig = await withPlugin({ hasPreferences: true });
  await rig.run("one", 1);
  await rig.stop();
  const earlier = rig.files.text(checkpoint)?.replace(/"bootId":"/, '"bootId":"earlier') ?? "";
  await rig.files.writeDurably(checkpoint, Buffer.from(earlier));
  rig.plugin.options.hasPreferences = false;
  await rig.restart("one", async () => {
    rig.start();
    await rig.until(() => rig.events("one").join().includes("has not registered yet"), "the event");
    await rig.register();
  });
  expect(rig.plugin.calls).toEqual(["Allocate b", "Allocate b"]);
  await rig.stop();
});

test("a plugin that hangs fails its own pod, and does not delay others", async () => {
  const rig = await withPlugin();
  rig.plugin.beforeAllocate = () => new Promise(() => undefined);
  await rig.createPod("stuck", { containers: [{ ...web, ...widgets(1) }] });
  await rig.run("plain", 0);
  expect(rig.pod("stuck")?.status.phase).toBe("Pending");
  await rig.until(() => rig.pod("stuck")?.status.phase === "Failed", "the timeout");
  expect(rig.pod("stuck")?.status.message).toContain("DeadlineExceeded");
  await rig.stop();
});

test("a pod waits while its assignment cannot be written", async () => {
  const rig = await withPlugin();
  const { writeDurably } = rig.files;
  rig.files.writeDurably = () => Promise.reject(new Error("no space left on device"));
  await rig.createPod("p", { containers: [{ ...web, ...widgets(2) }] });
  await rig.until(() => rig.events("p").join().includes("no space left on device"), "the event");
  rig.files.writeDurably = writeDurably;
  await rig.until(() => rig.isReady("p"), "the pod");
  await rig.stop();
});

test("invalid registrations are rejected, and a corrupt checkpoint is reported", async () => {
  const rig = new Rig();
  await rig.files.writeDurably(checkpoint, Buffer.from("{"));
  await rig.startNode();
  expect(rig.warnings.join()).toContain("cannot read the device assignments");
  const errorOf = (changes: object) => rig.register(changes).then(() => "accepted", String);
  expect(await errorOf({ version: "v1alpha" })).toContain('API version "v1alpha" is not supported');
  expect(await errorOf({ resourceName: "cpu" })).toContain('the ResourceName "cpu" is invalid');
  expect(await errorOf({ endpoint: "../x.sock" })).toContain("must name a socket beside kubelet.sock");
  expect(await errorOf({ endpoint: "missing.sock" })).toContain("Unavailable");
  expect(rig.node()?.status.capacity?.[widget]).toBeUndefined();
  await rig.stop();
});

test("the plugin watcher finds a device plugin", async () => {
  const rig = await new Rig().startNode();
  rig.plugins.serve("/data/kubelet/plugins_registry/widget.sock", rig.plugin.methods);
  await rig.waitForCounts("2/2");
  await rig.run("one", 2);
  expect(rig.devicesOf("one")).toBe("a,b");
  await rig.stop();
});

test("an extended resource added to the Node's capacity becomes allocatable and is enforced", async () => {
  const rig = await new Rig().startNode();
  const advertise = (amount: string | null) => {
    const patch = { status: { capacity: { [widget]: amount } } };
    const options = { subresource: "status" };
    return rig.clock.complete(
      rig.client.patch(nodeKind, { name: "boat" }, "application/merge-patch+json", patch, options),
      1000,
    );
  };
  await advertise("3");
  await rig.waitForCounts("3/3");
  const version = rig.node()?.metadata.resourceVersion;
  await rig.clock.advance(60_000);
  expect(rig.node()?.metadata.resourceVersion).toBe(version);
  for (const name of ["one", "two"]) await rig.run(name, 2);
  expect([rig.isReady("one"), rig.pod("two")?.status.reason]).toEqual([true, `OutOf${widget}`]);
  await advertise(null);
  await rig.waitForCounts("undefined/undefined");
  await rig.stop();
});
