import { expect, test } from "bun:test";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { simulate } from "../simulation.ts";
import { startControlPlane } from "./control_plane.test_support.ts";

test("a deleted claim stays until the pod that uses it is gone", async () => {
  await simulate(1, async (sim) => {
    const { client, clock, complete, addNode } = await startControlPlane(sim);
    await addNode("node-1");
    const data = { namespace: "default", name: "data" };
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    const claim = await complete(client.create(persistentVolumeClaimKind, { metadata: data, spec }));
    expect(claim.metadata.finalizers).toEqual(["kubernetes.io/pvc-protection"]);
    const web = { namespace: "default", name: "web" };
    const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "data" } }];
    const containers = [{ name: "a", image: "a" }];
    await complete(client.create(podKind, { metadata: web, spec: { containers, volumes, nodeName: "node-1" } }));
    await clock.advance(5000);
    await complete(client.delete(persistentVolumeClaimKind, data));
    await clock.advance(5000);
    expect((await complete(client.get(persistentVolumeClaimKind, data))).metadata.deletionTimestamp).toBeDefined();
    await complete(client.delete(podKind, web));
    await clock.advance(10_000);
    const gone = await complete(client.get(persistentVolumeClaimKind, data).then(() => false, isNotFound));
    expect(gone).toBe(true);
  });
});
