import { afterEach, expect, test } from "bun:test";
import { nodeKind } from "../../kinds/core/node.ts";
import { csiNodeKind } from "../../kinds/storage/csi_node.ts";
import { TestNode } from "../kubelet.test_support.ts";
import { DriverOnNode, type DriverOptions } from "./csi_driver.test_support.ts";

let node: TestNode;
afterEach(() => node.stop());

async function start(): Promise<void> {
  node = new TestNode();
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
}

const csiNodeDrivers = () => node.api.stored(csiNodeKind)[0]?.spec.drivers;
const nodeMetadata = () => node.nodeObject()?.metadata;
const newDriver = (options: Omit<DriverOptions, "mounts" | "clock"> = {}) => new DriverOnNode(node, options);

test("a node has a CSINode even without drivers, and a deleted CSINode is re-created", async () => {
  await start();
  await node.until(() => csiNodeDrivers() !== undefined, "the CSINode");
  expect(csiNodeDrivers()).toEqual([]);
  expect(node.api.stored(csiNodeKind)[0]?.metadata).toMatchObject({
    name: "boat",
    ownerReferences: [{ apiVersion: "v1", kind: "Node", name: "boat", uid: nodeMetadata()?.uid }],
  });
  await node.clock.complete(node.client.delete(csiNodeKind, { name: "boat" }), 1000);
  await node.until(() => csiNodeDrivers() !== undefined, "the CSINode again");
});

test("a driver registers, and is deregistered when its socket is removed", async () => {
  await start();
  const topology = { "topology.example.com/quay": "east" };
  const driver = newDriver({ nodeId: "berth-7", maxVolumes: 12, topology });
  driver.start();
  await node.until(() => driver.registrationStatuses.length > 0, "the registration status");
  expect(driver.registrationStatuses).toEqual([{ pluginRegistered: true, error: "" }]);
  const entry = { name: driver.name, nodeID: "berth-7", topologyKeys: ["topology.example.com/quay"] };
  expect(csiNodeDrivers()).toEqual([{ ...entry, allocatable: { count: 12 } }]);
  expect(nodeMetadata()?.labels).toMatchObject(topology);
  expect(nodeMetadata()?.annotations?.["csi.volume.kubernetes.io/nodeid"]).toBe('{"boats.example.com":"berth-7"}');

  const other = newDriver({ name: "other.example.com" });
  other.start();
  await node.until(() => csiNodeDrivers()?.length === 2, "two drivers");
  driver.stop();
  await node.until(() => csiNodeDrivers()?.length === 1, "one driver");
  expect(csiNodeDrivers()).toEqual([{ name: "other.example.com", nodeID: "boat-1" }]);
  await node.until(
    () => nodeMetadata()?.annotations?.["csi.volume.kubernetes.io/nodeid"] === '{"other.example.com":"boat-1"}',
    "the annotation",
  );
  expect(nodeMetadata()?.labels).toMatchObject(topology);
});

test("CSINode is updated if a driver registers again with different node info", async () => {
  await start();
  newDriver({ nodeId: "a", maxVolumes: 1 }).start();
  await node.until(() => csiNodeDrivers()?.[0]?.nodeID === "a", "the driver");
  newDriver({ nodeId: "b", maxVolumes: 2 }).start();
  await node.until(() => csiNodeDrivers()?.[0]?.nodeID === "b", "the new registration");
  expect(csiNodeDrivers()).toEqual([{ name: "boats.example.com", nodeID: "b", allocatable: { count: 2 } }]);
});

test("drivers stay in CSINode during a kubelet restart, and register again afterwards", async () => {
  await start();
  const driver = newDriver();
  driver.start();
  await node.until(() => driver.registrationStatuses.length === 1, "the driver");
  await node.stop();
  expect(csiNodeDrivers()).toHaveLength(1);
  node.start();
  await node.until(() => driver.registrationStatuses.length === 2, "the driver again");
  expect(csiNodeDrivers()).toHaveLength(1);
});

test("a failed registration is reported to the registrar, and retried", async () => {
  await start();
  const driver = newDriver();
  driver.supportedVersions = ["2.0.0"];
  driver.start();
  await node.until(() => driver.registrationStatuses.length > 0, "the registration status");
  expect(driver.registrationStatuses[0]?.pluginRegistered).toBe(false);
  expect(driver.registrationStatuses[0]?.error).toContain('none of the versions specified ["2.0.0"] are supported');
  driver.supportedVersions = ["v1.9"];
  driver.failingMethods.set("getInfo", "the harbour is closed");
  await node.until(
    () => driver.registrationStatuses.at(-1)?.error.includes("harbour") === true,
    "the next registration status",
  );
  expect(driver.registrationStatuses.at(-1)?.error).toBe("rpc error: code = Internal desc = the harbour is closed");
  expect(csiNodeDrivers()).toEqual([]);
  driver.failingMethods.clear();
  await node.until(() => csiNodeDrivers()?.length === 1, "the driver");
});

test("a driver is rejected if its topology conflicts with the node's labels", async () => {
  await start();
  const labels = { "topology.example.com/quay": "west" };
  const patch = node.client.patch(nodeKind, { name: "boat" }, "application/merge-patch+json", { metadata: { labels } });
  await node.clock.complete(patch, 1000);
  const driver = newDriver({ topology: { "topology.example.com/quay": "east" } });
  driver.start();
  await node.until(() => driver.registrationStatuses.length > 0, "the registration status");
  expect(driver.registrationStatuses[0]?.error).toBe(
    'detected topology value collision: driver reported "topology.example.com/quay":"east" but existing label is "topology.example.com/quay":"west"',
  );
});
