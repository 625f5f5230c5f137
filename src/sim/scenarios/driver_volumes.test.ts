/** Tests how the real scheduler and controllers use the node information that CSI drivers report. */
import { expect, test } from "bun:test";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { csiDriverKind } from "../../kinds/storage/csi_driver.ts";
import { csiNodeKind } from "../../kinds/storage/csi_node.ts";
import { csiStorageCapacityKind } from "../../kinds/storage/csi_storage_capacity.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { type Simulation, simulate } from "../simulation.ts";
import { startControlPlane } from "./control_plane.test_support.ts";

const driver = "boats.example.com";
const namespace = "default";

async function startCluster(sim: Simulation) {
  const controlPlane = await startControlPlane(sim);
  const { client, complete } = controlPlane;
  const findPod = (name: string) => complete(client.get(podKind, { namespace, name }));
  return {
    ...controlPlane,
    createClaim: (name: string, storage: string, spec: { storageClassName?: string; volumeName?: string }) =>
      complete(
        client.create(persistentVolumeClaimKind, {
          metadata: { namespace, name },
          spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage } }, ...spec },
        }),
      ),
    createPod: (name: string, claimName: string) =>
      complete(
        client.create(podKind, {
          metadata: { namespace, name },
          spec: {
            containers: [{ name: "a", image: "a" }],
            volumes: [{ name: "v", persistentVolumeClaim: { claimName } }],
          },
        }),
      ),
    nodeOf: async (name: string) => (await findPod(name)).spec.nodeName,
    schedulingMessage: async (name: string) =>
      (await findPod(name)).status.conditions?.find(({ type }) => type === "PodScheduled")?.message,
  };
}

test("a node's CSI volume limit is enforced, and a waiting pod is scheduled when a volume is freed", () =>
  simulate(1, async (sim) => {
    const { client, complete, clock, addNode, createClaim, createPod, nodeOf, schedulingMessage } =
      await startCluster(sim);
    await addNode("node-1");
    await complete(client.create(csiDriverKind, { metadata: { name: driver }, spec: { attachRequired: false } }));
    const drivers = [{ name: driver, nodeID: "1", allocatable: { count: 1 } }];
    await complete(client.create(csiNodeKind, { metadata: { name: "node-1" }, spec: { drivers } }));
    for (const name of ["one", "two"]) {
      const csi = { driver, volumeHandle: name };
      const spec = { accessModes: ["ReadWriteOnce"], capacity: { storage: "1Gi" }, csi };
      await complete(client.create(persistentVolumeKind, { metadata: { name }, spec }));
      await createClaim(name, "1Gi", { volumeName: name });
    }
    await clock.advance(5000);
    await createPod("first", "one");
    // This pod shares the first pod's volume.
    await createPod("guest", "one");
    await clock.advance(5000);
    await createPod("second", "two");
    await clock.advance(5000);
    expect([await nodeOf("first"), await nodeOf("guest"), await nodeOf("second")]).toEqual([
      "node-1",
      "node-1",
      undefined,
    ]);
    expect(await schedulingMessage("second")).toStartWith(
      "0/1 nodes are available: 1 node(s) exceed max volume count.",
    );
    for (const name of ["first", "guest"]) await complete(client.delete(podKind, { namespace, name }));
    await clock.advance(30_000);
    expect(await nodeOf("second")).toBe("node-1");
  }));

test("a pod waits for a node with its driver, if the CSIDriver sets preventPodSchedulingIfMissing", () =>
  simulate(1, async (sim) => {
    const { client, complete, clock, addNode, createClaim, createPod, nodeOf, schedulingMessage } =
      await startCluster(sim);
    await addNode("node-1");
    const settings = { attachRequired: false, preventPodSchedulingIfMissing: true };
    await complete(client.create(csiDriverKind, { metadata: { name: driver }, spec: settings }));
    const spec = { accessModes: ["ReadWriteOnce"], capacity: { storage: "1Gi" }, csi: { driver, volumeHandle: "one" } };
    await complete(client.create(persistentVolumeKind, { metadata: { name: "one" }, spec }));
    await createClaim("one", "1Gi", { volumeName: "one" });
    await clock.advance(5000);
    await createPod("first", "one");
    await clock.advance(5000);
    expect(await schedulingMessage("first")).toContain(`1 ${driver} CSI driver is not installed on the node`);
    const drivers = [{ name: driver, nodeID: "1" }];
    await complete(client.create(csiNodeKind, { metadata: { name: "node-1" }, spec: { drivers } }));
    await clock.advance(15_000);
    expect(await nodeOf("first")).toBe("node-1");
  }));

test("a volume is provisioned on a node whose CSIStorageCapacity is large enough", () =>
  simulate(2, async (sim) => {
    const { client, complete, clock, addNode, createClaim, createPod, nodeOf, schedulingMessage } =
      await startCluster(sim);
    for (const name of ["node-1", "node-2"]) await addNode(name);
    const spec = { attachRequired: false, storageCapacity: true };
    await complete(client.create(csiDriverKind, { metadata: { name: driver }, spec }));
    const volumeBindingMode = "WaitForFirstConsumer";
    await complete(
      client.create(storageClassKind, { metadata: { name: "disks" }, provisioner: driver, volumeBindingMode }),
    );
    const reportCapacity = (node: string, capacity: string, maximumVolumeSize?: string) =>
      complete(
        client.create(csiStorageCapacityKind, {
          metadata: { namespace, name: node },
          storageClassName: "disks",
          nodeTopology: { matchLabels: { "kubernetes.io/hostname": node } },
          capacity,
          ...(maximumVolumeSize === undefined ? {} : { maximumVolumeSize }),
        }),
      );
    await reportCapacity("node-1", "100Gi", "1Gi");
    await createClaim("data", "5Gi", { storageClassName: "disks" });
    await createPod("web", "data");
    await clock.advance(5000);
    expect(await schedulingMessage("web")).toStartWith(
      "0/2 nodes are available: 2 node(s) did not have enough free storage.",
    );
    await reportCapacity("node-2", "5Gi");
    await clock.advance(10_000);
    const claim = await complete(client.get(persistentVolumeClaimKind, { namespace, name: "data" }));
    expect(claim.metadata.annotations?.["volume.kubernetes.io/selected-node"]).toBe("node-2");
    expect(await nodeOf("web")).toBeUndefined();
  }));
