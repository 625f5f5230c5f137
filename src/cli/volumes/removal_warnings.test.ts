import { expect, test } from "bun:test";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import {
  firstReplicaRecord,
  type ReplicaRecord,
  replicaAnnotation,
  replicatedDriver,
} from "../../kinds/storage/replicated.ts";
import { removalWarnings } from "./removal_warnings.ts";

function warning(change: Partial<ReplicaRecord>, node: string): string | undefined {
  const annotations = { [replicaAnnotation]: JSON.stringify({ ...firstReplicaRecord("a", 0), ...change }) };
  const volume: Observed<PersistentVolume> = {
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name: "pvc-1", uid: "1", resourceVersion: "1", creationTimestamp: "", annotations },
    spec: { csi: { driver: replicatedDriver, volumeHandle: "pvc-1" }, claimRef: { namespace: "shop", name: "db" } },
    status: {},
  };
  return removalWarnings([volume], node, 300_000)[1];
}

test("removing a member distinguishes a lost volume, a copy to promote and a lost standby", () => {
  expect(warning({}, "a")).toContain("shop/db has no complete copy, so the cluster loses it");
  const behind = { standby: "b", state: "Behind", copiedAt: "1970-01-01T00:00:00Z" } as const;
  expect(warning(behind, "a")).toMatch(/copy on b is 5m old.*wherry volume promote pvc-1$/);
  expect(warning(behind, "b")).toContain("loses its standby");
  expect(warning(behind, "c")).toBeUndefined();
});
