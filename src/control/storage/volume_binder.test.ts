import { expect, test } from "bun:test";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runVolumeBinder } from "./volume_binder.ts";

test("binding records the volume's attributes class, and later changes are left to the driver", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    cluster.run(runVolumeBinder);
    const { client, clock } = cluster;
    const ref = { namespace: "default", name: "data" };
    const size = { storage: "1Gi" };
    const spec = { accessModes: ["ReadWriteOnce"], storageClassName: "", volumeAttributesClassName: "gold" };
    const csi = { driver: "example.com", volumeHandle: "h" };
    await client.create(persistentVolumeKind, { metadata: { name: "pv" }, spec: { ...spec, capacity: size, csi } });
    await client.create(persistentVolumeClaimKind, { metadata: ref, spec: { ...spec, resources: { requests: size } } });
    await clock.advance(2000);
    const claim = mutableCopy(await client.get(persistentVolumeClaimKind, ref));
    expect(claim.status).toMatchObject({ phase: "Bound", currentVolumeAttributesClassName: "gold" });
    claim.status.currentVolumeAttributesClassName = "silver";
    await client.updateStatus(persistentVolumeClaimKind, claim);
    await clock.advance(2000);
    expect((await client.get(persistentVolumeClaimKind, ref)).status.currentVolumeAttributesClassName).toBe("silver");
  }));
