import { expect, test } from "bun:test";
import { volumeOfClaim } from "../../../cluster/inventory/volume_items.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { planRestoredClaim } from "./restored_claims.ts";

const storedMetadata = { resourceVersion: "1", creationTimestamp: "2026-01-01T00:00:00Z" };
const boundClaimRef = { namespace: "shop", name: "data", uid: "1" };
const volume: Observed<PersistentVolume> = {
  apiVersion: "v1",
  kind: "PersistentVolume",
  metadata: { ...storedMetadata, name: "pv", uid: "pv" },
  spec: { claimRef: boundClaimRef, persistentVolumeReclaimPolicy: "Retain", local: { path: "/data" } },
  status: { phase: "Released" },
};
const claimOf = (identity: typeof boundClaimRef): Observed<PersistentVolumeClaim> => ({
  apiVersion: "v1",
  kind: "PersistentVolumeClaim",
  metadata: { ...storedMetadata, ...identity, annotations: { [volumeAnnotations.bindCompleted]: "yes" } },
  spec: { volumeName: "pv" },
  status: {},
});

test("does not bind a PVC to a volume whose claimRef has a different UID", () => {
  const state = { backedUpVolumes: [volume], existingVolumes: [volume], nodes: [], isSameCluster: true };
  expect(planRestoredClaim(claimOf(boundClaimRef), state)).toMatchObject({ volume });
  expect(volumeOfClaim(claimOf(boundClaimRef), [volume])).toBe(volume);
  for (const overrides of [{}, { name: "other" }, { namespace: "other" }]) {
    const claim = claimOf({ ...boundClaimRef, ...overrides, uid: "2" });
    // The action "keep" restores the PVC unchanged, without binding it.
    expect([planRestoredClaim(claim, state), volumeOfClaim(claim, [volume])]).toEqual([{ action: "keep" }, undefined]);
  }
});
