import { expect, test } from "bun:test";
import type { InventoryInput } from "../../../cluster/inventory/inventory.ts";
import { holdAnnotations } from "../../volumes/hold/hold.ts";
import { destinationsOf } from "./mounts.ts";

const labels = { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": "web" };
const onNode = {
  nodeSelectorTerms: [{ matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: ["n2"] }] }],
};

/** A stopped service. */
function destinations({ level = "privileged", claimUid = "u1", annotations = {}, isTerminating = false } = {}) {
  const volumeMounts = [
    { name: "data", mountPath: "/data/", subPath: "web" },
    { name: "data", mountPath: "/data/fixed", readOnly: true },
    ...["scratch", "media", "etc"].map((name) => ({ name, mountPath: `/data/${name}` })),
  ];
  const volumes = [
    { name: "data", persistentVolumeClaim: { claimName: "data" } },
    { name: "scratch", emptyDir: {} },
    { name: "media", hostPath: { path: "/srv/media" } },
    { name: "etc", hostPath: { path: "/etc" } },
  ];
  const spec = {
    containers: [{ name: "web", volumeMounts }],
    volumes,
    nodeSelector: { "kubernetes.io/hostname": "n2" },
  };
  const claimRef = { namespace: "shop", name: "data", uid: claimUid };
  const metadata = {
    namespace: "shop",
    name: "web-h-1",
    deletionTimestamp: "2027-01-01T00:00:00Z",
    labels: { ...labels, "pod-template-hash": "h" },
    ownerReferences: [{ kind: "ReplicaSet", name: "web-h", controller: true }],
  };
  const input = {
    pods: isTerminating ? [{ metadata, spec, status: { phase: "Running" } }] : [],
    namespaces: [{ metadata: { name: "shop", labels: { "pod-security.kubernetes.io/enforce": level } } }],
    deployments: [
      { metadata: { namespace: "shop", name: "web" }, spec: { replicas: 0, template: { metadata: { labels }, spec } } },
    ],
    claims: [{ metadata: { ...claimRef, uid: "u1" }, spec: { volumeName: "pv" } }],
    volumes: [
      {
        metadata: { name: "pv", annotations },
        spec: { claimRef, local: { path: "/pv" }, nodeAffinity: { required: onNode } },
        status: {},
      },
    ],
  };
  return destinationsOf(input as unknown as InventoryInput, "shop");
}

test("a path goes to its deepest mount, if that is a writable volume", () => {
  const find = destinations();
  expect(find("web", "/data/a")).toMatchObject({
    node: "n2",
    storagePath: "claim/data/web/",
    mount: { path: "/pv", mountPath: "/data" },
  });
  expect(find("web", "/data/media/a")).toMatchObject({ node: "n2", storagePath: "host/srv/media/" });
  expect(find("web", "/data/fixed/a")).toContain("read-only");
  expect(find("web", "/data/etc/a")).toContain("system directory");
  expect([find("web", "/data/scratch/a"), find("web", "/database"), find("other", "/data/a")]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
});

test("a service whose only pod is terminating still has its volumes", () => {
  expect(destinations({ isTerminating: true })("web", "/data/a")).toMatchObject({ storagePath: "claim/data/web/" });
});

test("a template leads to nothing that its pod would not get", () => {
  expect(destinations({ level: "baseline" })("web", "/data/media/a")).toBeString();
  expect(destinations({ claimUid: "another" })("web", "/data/a")).toBeString();
  const annotations = holdAnnotations({ operation: "move", reason: "it is being moved", finish: "" }, 0);
  expect(destinations({ annotations })("web", "/data/a")).toContain("being moved");
});
