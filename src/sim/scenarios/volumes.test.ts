/** Tests claims, PersistentVolumes and pods that wait for them, with the real API, controllers and scheduler. */
import { describe, expect, test } from "bun:test";
import { eventKind } from "../../kinds/core/event.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { type StorageClass, storageClassKind } from "../../kinds/storage/storage_class.ts";
import { type Simulation, simulate } from "../simulation.ts";
import { startControlPlane } from "./control_plane.test_support.ts";

type VolumeSpec = NonNullable<PersistentVolume["spec"]>;
type ClaimSpec = NonNullable<PersistentVolumeClaim["spec"]>;

async function startCluster(sim: Simulation) {
  const plane = await startControlPlane(sim);
  const { client, clock, complete } = plane;
  const namespace = "default";
  const claim = async (name: string) => complete(client.get(persistentVolumeClaimKind, { namespace, name }));
  const volume = async (name: string) => complete(client.get(persistentVolumeKind, { name }));
  return {
    ...plane,
    claim,
    volume,
    createVolume: (name: string, size: string, spec: Partial<VolumeSpec> = {}, labels: Record<string, string> = {}) =>
      complete(
        client.create(persistentVolumeKind, {
          metadata: { name, labels },
          spec: { accessModes: ["ReadWriteOnce"], capacity: { storage: size }, hostPath: { path: "/srv" }, ...spec },
        }),
      ),
    createClaim: (name: string, size: string, spec: Partial<ClaimSpec> = {}) =>
      complete(
        client.create(persistentVolumeClaimKind, {
          metadata: { namespace, name },
          spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: size } }, ...spec },
        }),
      ),
    createClass: (name: string, rest: Partial<StorageClass> = {}) =>
      complete(client.create(storageClassKind, { metadata: { name }, provisioner: "example.com/disks", ...rest })),
    createPod: (name: string, claims: readonly string[]) =>
      complete(
        client.create(podKind, {
          metadata: { namespace, name },
          spec: {
            containers: [{ name: "a", image: "a" }],
            volumes: claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
          },
        }),
      ),
    pod: (name: string) => complete(client.get(podKind, { namespace, name })),
    settle: () => clock.advance(5000),
    /** Returns an object's events as text, such as "Normal FailedBinding: ...". */
    async events(name: string): Promise<string[]> {
      const { items } = await complete(client.list(eventKind));
      return items
        .filter(({ involvedObject }) => involvedObject.name === name)
        .map(({ type, reason, message }) => `${type} ${reason}: ${message}`);
    },
  };
}

const onNode = (name: string): Partial<VolumeSpec> => ({
  nodeAffinity: {
    required: {
      nodeSelectorTerms: [{ matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: [name] }] }],
    },
  },
});

describe("a claim", () => {
  test("binds to the smallest volume that fits, which is retained after the claim is deleted", async () => {
    await simulate(1, async (sim) => {
      const { createVolume, createClaim, claim, volume, settle, client, complete } = await startCluster(sim);
      await createVolume("large", "10Gi");
      await createVolume("small", "1Gi");
      await createVolume("medium", "5Gi");
      const { metadata } = await createClaim("data", "2Gi");
      await settle();
      expect(await claim("data")).toMatchObject({
        metadata: {
          annotations: { "pv.kubernetes.io/bind-completed": "yes", "pv.kubernetes.io/bound-by-controller": "yes" },
        },
        spec: { volumeName: "medium" },
        status: { phase: "Bound", accessModes: ["ReadWriteOnce"], capacity: { storage: "5Gi" } },
      });
      const { uid } = metadata;
      expect(await volume("medium")).toMatchObject({
        spec: { claimRef: { kind: "PersistentVolumeClaim", namespace: "default", name: "data", uid } },
        status: { phase: "Bound" },
      });
      expect((await volume("large")).status.phase).toBe("Available");
      await complete(client.delete(persistentVolumeClaimKind, { namespace: "default", name: "data" }));
      await settle();
      expect((await volume("medium")).status.phase).toBe("Released");
      // A released volume is not bound to another claim.
      await createClaim("other", "5Gi", { volumeName: "medium" });
      await settle();
      expect((await claim("other")).status.phase).toBe("Pending");
    });
  });

  test("is matched to a volume by class, access mode, volume mode, labels, volumeName or the volume's claimRef", async () => {
    await simulate(1, async (sim) => {
      const { createVolume, createClaim, claim, settle } = await startCluster(sim);
      await createVolume("fast", "1Gi", { storageClassName: "fast" });
      await createVolume("shared", "1Gi", { accessModes: ["ReadWriteMany", "ReadWriteOnce"] });
      await createVolume("raw", "1Gi", { volumeMode: "Block" });
      await createVolume("blue", "1Gi", {}, { colour: "blue" });
      await createVolume("promised", "1Gi", { claimRef: { namespace: "default", name: "awaited" } });
      await createVolume("named", "9Gi");
      await createClaim("a", "1Gi", { storageClassName: "fast" });
      await createClaim("b", "1Gi", { accessModes: ["ReadWriteMany"] });
      await createClaim("c", "1Gi", { volumeMode: "Block" });
      await createClaim("d", "1Gi", { selector: { matchLabels: { colour: "blue" } } });
      await createClaim("e", "1Gi", { volumeName: "named" });
      await createClaim("awaited", "1Gi");
      await createClaim("late", "1Gi");
      await settle();
      const boundVolumes = [];
      for (const name of ["a", "b", "c", "d", "e", "awaited", "late"])
        boundVolumes.push((await claim(name)).spec.volumeName);
      expect(boundVolumes).toEqual(["fast", "shared", "raw", "blue", "named", "promised", undefined]);
    });
  });

  test("reports why it cannot be bound, with Kubernetes' messages", async () => {
    await simulate(1, async (sim) => {
      const { createVolume, createClaim, createClass, claim, events, settle } = await startCluster(sim);
      await createClass("outside");
      await createClass("none", { provisioner: "kubernetes.io/no-provisioner" });
      await createClass("later", { volumeBindingMode: "WaitForFirstConsumer" });
      await createVolume("tiny", "1Mi");
      await createClaim("plain", "1Gi");
      await createClaim("lost", "1Gi", { storageClassName: "nowhere" });
      await createClaim("static", "1Gi", { storageClassName: "none" });
      await createClaim("waits", "1Gi", { storageClassName: "later" });
      await createClaim("external", "1Gi", { storageClassName: "outside" });
      await createClaim("greedy", "1Gi", { volumeName: "tiny" });
      await settle();
      const lastEvent = async (name: string) => (await events(name)).at(-1);
      expect(await lastEvent("plain")).toBe(
        "Normal FailedBinding: no persistent volumes available for this claim and no storage class is set",
      );
      expect(await lastEvent("lost")).toBe(
        'Warning ProvisioningFailed: storageclass.storage.k8s.io "nowhere" not found',
      );
      expect(await lastEvent("static")).toBe(
        "Warning ProvisioningFailed: no volume plugin matched name: kubernetes.io/no-provisioner",
      );
      expect(await lastEvent("waits")).toBe(
        "Normal WaitForFirstConsumer: waiting for first consumer to be created before binding",
      );
      expect(await lastEvent("external")).toStartWith(
        "Normal ExternalProvisioning: Waiting for a volume to be created either by the external provisioner 'example.com/disks'",
      );
      expect((await claim("external")).metadata.annotations).toEqual({
        "volume.beta.kubernetes.io/storage-provisioner": "example.com/disks",
        "volume.kubernetes.io/storage-provisioner": "example.com/disks",
      });
      expect(await lastEvent("greedy")).toBe(
        'Warning VolumeMismatch: Cannot bind to requested volume "tiny": requested PV is too small',
      );
    });
  });

  test("without a class gets the default StorageClass as soon as one is created", async () => {
    await simulate(1, async (sim) => {
      const { createClaim, createClass, claim, settle } = await startCluster(sim);
      await createClaim("data", "1Gi");
      await createClaim("none", "1Gi", { storageClassName: "" });
      await settle();
      const annotations = { "storageclass.kubernetes.io/is-default-class": "true" };
      await createClass("ordinary");
      await createClass("standard", { metadata: { name: "standard", annotations } });
      await settle();
      expect((await claim("data")).spec.storageClassName).toBe("standard");
      expect((await claim("none")).spec.storageClassName).toBe("");
    });
  });

  test("becomes Lost if its volume is deleted, with a warning about its data", async () => {
    await simulate(1, async (sim) => {
      const { createVolume, createClaim, claim, events, settle, client, complete } = await startCluster(sim);
      await createVolume("pv", "1Gi");
      await createClaim("data", "1Gi");
      await settle();
      await complete(client.delete(persistentVolumeKind, { name: "pv" }));
      await settle();
      // Remove the finalizer, which blocks the deletion of a bound volume.
      const mergePatchType = "application/merge-patch+json";
      await complete(
        client.patch(persistentVolumeKind, { name: "pv" }, mergePatchType, { metadata: { finalizers: null } }),
      );
      await settle();
      expect((await claim("data")).status).toEqual({ phase: "Lost" });
      expect(await events("data")).toContain(
        "Warning ClaimLost: Bound claim has lost its PersistentVolume. Data on the volume is lost!",
      );
    });
  });
});

test("an expanded claim waits for an external resizer if its class allows expansion", async () => {
  await simulate(1, async (sim) => {
    const { createVolume, createClaim, createClass, claim, events, settle, client, complete } = await startCluster(sim);
    await createClass("grows", { allowVolumeExpansion: true });
    await createVolume("pv", "1Gi", { storageClassName: "grows" });
    await createClaim("data", "1Gi", { storageClassName: "grows" });
    await settle();
    const expansionPatch = { spec: { resources: { requests: { storage: "2Gi" } } } };
    const name = { namespace: "default", name: "data" };
    await complete(client.patch(persistentVolumeClaimKind, name, "application/merge-patch+json", expansionPatch));
    await settle();
    expect((await claim("data")).status.capacity).toEqual({ storage: "1Gi" });
    expect((await events("data")).at(-1)).toBe(
      "Normal ExternalExpanding: waiting for an external controller to expand this PVC",
    );
  });
});

test("an ephemeral volume gets a claim that its pod owns", async () => {
  await simulate(1, async (sim) => {
    const { addNode, createVolume, createClaim, claim, pod, events, settle, client, complete } =
      await startCluster(sim);
    await addNode("a");
    await createVolume("pv", "1Gi");
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    const volumeClaimTemplate = { metadata: { labels: { a: "b" } }, spec };
    const create = (name: string) =>
      complete(
        client.create(podKind, {
          metadata: { namespace: "default", name },
          spec: {
            containers: [{ name: "a", image: "a" }],
            volumes: [{ name: "v", ephemeral: { volumeClaimTemplate } }],
          },
        }),
      );
    const { uid } = (await create("web")).metadata;
    await settle();
    expect((await claim("web-v")).metadata).toMatchObject({
      labels: { a: "b" },
      ownerReferences: [
        { apiVersion: "v1", kind: "Pod", name: "web", uid, controller: true, blockOwnerDeletion: true },
      ],
    });
    expect((await pod("web")).spec.nodeName).toBe("a");
    // An existing claim with that name is not used unless the pod owns it.
    await createClaim("other-v", "1Gi");
    await create("other");
    await settle();
    const errorMessage = "PVC default/other-v was not created for pod default/other (pod is not owner)";
    expect((await pod("other")).status.conditions?.[0]?.message).toBe(
      `0/1 nodes are available: ${errorMessage}. not found`,
    );
    expect(await events("other")).toContain(`Warning FailedBinding: ephemeral volume v: ${errorMessage}`);
    await complete(client.delete(podKind, { namespace: "default", name: "web" }));
    await settle();
    await settle();
    const gone = claim("web-v").then(
      () => false,
      () => true,
    );
    expect(await gone).toBe(true);
  });
});

describe("a pod", () => {
  test("is scheduled on the node of its bound volume, or reports why it cannot be", async () => {
    await simulate(1, async (sim) => {
      const { addNode, createVolume, createClaim, createPod, pod, settle } = await startCluster(sim);
      await addNode("a");
      await addNode("b");
      await createVolume("on-b", "1Gi", onNode("b"));
      await createVolume("on-c", "2Gi", onNode("c"));
      await createClaim("near", "1Gi", { volumeName: "on-b" });
      await createClaim("far", "1Gi", { volumeName: "on-c" });
      await settle();
      await createPod("goes", ["near"]);
      await createPod("waits", ["far"]);
      await createPod("early", ["missing"]);
      await settle();
      expect((await pod("goes")).spec.nodeName).toBe("b");
      const schedulingErrorOf = async (name: string) => (await pod(name)).status.conditions?.[0]?.message;
      expect(await schedulingErrorOf("waits")).toBe(
        "0/2 nodes are available: 2 node(s) had volume node affinity conflict. no new claims to deallocate, preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.",
      );
      expect(await schedulingErrorOf("early")).toBe(
        '0/2 nodes are available: persistentvolumeclaim "missing" not found. not found',
      );
      await createClaim("missing", "1Gi");
      await settle();
      expect(await schedulingErrorOf("early")).toBe(
        "0/2 nodes are available: pod has unbound immediate PersistentVolumeClaims. not found",
      );
      await createVolume("late", "1Gi", onNode("a"));
      await settle();
      expect((await pod("early")).spec.nodeName).toBe("a");
    });
  });

  test("gets volumes that are all on one node if its claims use WaitForFirstConsumer", async () => {
    await simulate(1, async (sim) => {
      const { addNode, createClass, createVolume, createClaim, createPod, pod, claim, events, settle } =
        await startCluster(sim);
      await addNode("a");
      await addNode("b");
      const provisioner = "kubernetes.io/no-provisioner";
      await createClass("local", { provisioner, volumeBindingMode: "WaitForFirstConsumer" });
      const local = { storageClassName: "local" };
      await createVolume("a-1", "1Gi", { ...local, ...onNode("a") });
      await createVolume("b-1", "1Gi", { ...local, ...onNode("b") });
      await createVolume("b-2", "5Gi", { ...local, ...onNode("b") });
      await createClaim("large", "3Gi", local);
      await createClaim("small", "1Gi", local);
      await createPod("db", ["large", "small"]);
      await settle();
      expect((await pod("db")).spec.nodeName).toBe("b");
      expect([(await claim("large")).spec.volumeName, (await claim("small")).spec.volumeName]).toEqual(["b-2", "b-1"]);
      await createClaim("more", "3Gi", local);
      await createPod("second", ["more"]);
      await settle();
      expect((await pod("second")).status.conditions?.[0]?.message).toStartWith(
        "0/2 nodes are available: 2 node(s) didn't find available persistent volumes to bind.",
      );
      expect((await events("more")).at(-1)).toContain("waiting for");
    });
  });

  test("waits while another pod uses its ReadWriteOncePod claim", async () => {
    await simulate(1, async (sim) => {
      const { addNode, createVolume, createClaim, createPod, pod, settle, client, complete } = await startCluster(sim);
      await addNode("a");
      const accessModes = ["ReadWriteOncePod"];
      await createVolume("pv", "1Gi", { accessModes });
      await createClaim("data", "1Gi", { accessModes });
      await createPod("first", ["data"]);
      await settle();
      await createPod("second", ["data"]);
      await settle();
      expect((await pod("second")).status.conditions?.[0]?.message).toStartWith(
        "0/1 nodes are available: 1 node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod.",
      );
      await complete(client.delete(podKind, { namespace: "default", name: "first" }));
      await settle();
      expect((await pod("second")).spec.nodeName).toBe("a");
    });
  });
});
