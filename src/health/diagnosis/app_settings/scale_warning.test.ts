import { expect, test } from "bun:test";
import { type Scalable, scaleWarning } from "./scale_warning.ts";

const labels = { "compose.wherry.io/project": "shop" };

function databaseWorkload(volumeSource: object, mount: object = {}, spec: object = {}): Scalable {
  const containers = [{ name: "db", volumeMounts: [{ name: "data", mountPath: "/data", ...mount }] }];
  const template = { spec: { containers, volumes: [{ name: "data", ...volumeSource }] } };
  return { metadata: { name: "db", labels }, spec: { replicas: 1, template, ...spec } };
}

const claimSource = { persistentVolumeClaim: { claimName: "db-data" } };

test("warns if several replicas would write to the same PVC or host path", () => {
  expect(scaleWarning(databaseWorkload(claimSource), 2, [])).toContain("the volume db-data");
  expect(scaleWarning(databaseWorkload(claimSource, {}, { replicas: 0 }), 2, [])).toContain("the volume db-data");
  expect(scaleWarning(databaseWorkload({ hostPath: { path: "/srv/db" } }), 2, [])).toContain("the host path /srv/db");
});

test.each([
  ["a read-only mount", databaseWorkload(claimSource, { readOnly: true }), 2],
  [
    "a claim for each replica",
    databaseWorkload(claimSource, {}, { volumeClaimTemplates: [{ metadata: { name: "data" } }] }),
    2,
  ],
  ["a socket", databaseWorkload({ hostPath: { path: "/var/run/docker.sock" } }), 2],
  ["an emptyDir", databaseWorkload({ emptyDir: {} }), 2],
  ["scaling from zero to one replica", databaseWorkload(claimSource, {}, { replicas: 0 }), 1],
  ["scaling down", databaseWorkload(claimSource, {}, { replicas: 3 }), 2],
])("does not warn for %s", (_, workload, replicas) => {
  expect(scaleWarning(workload, replicas, [])).toBeUndefined();
});

// Wherry creates a PVC for each VOLUME in a Compose service's image. The PVC's name starts with the workload's name.
test("warns about the PVC of a Dockerfile VOLUME only if it belongs to the scaled workload", () => {
  const imageVolumeClaim = (name: string) => ({
    metadata: { name, labels: { ...labels, "compose.wherry.io/image-volume": "true" } },
  });
  expect(scaleWarning(databaseWorkload({ emptyDir: {} }), 2, [imageVolumeClaim("db.data")])).toContain(
    "separate, empty one",
  );
  expect(scaleWarning(databaseWorkload({ emptyDir: {} }), 2, [imageVolumeClaim("db2.data")])).toBeUndefined();
});
