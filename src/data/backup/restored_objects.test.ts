import { describe, expect, test } from "bun:test";
import { type AnyRecord, restorableObjects } from "./restored_objects.ts";

const object = (name: string, fields: AnyRecord = {}, metadata: AnyRecord = {}) => ({
  ...fields,
  metadata: { name, namespace: "shop", uid: `uid of ${name}`, resourceVersion: "7", ...metadata },
});
const ownedBy = (owner: string) => ({ ownerReferences: [{ name: owner, uid: `uid of ${owner}`, controller: true }] });
const names = (restoredObjects: ReturnType<typeof restorableObjects>) =>
  restoredObjects.map(({ plural, object: { metadata } }) => `${plural}/${(metadata as { name: string }).name}`);

describe("restoring a namespace", () => {
  test("re-creates objects in dependency order, and skips those that a controller generates", () => {
    const restoredObjects = restorableObjects([
      { plural: "resourcequotas", object: object("limit") },
      { plural: "pods", object: object("web-1", {}, ownedBy("web-abc")) },
      { plural: "pods", object: object("standalone", { status: { phase: "Running" } }) },
      { plural: "pods", object: object("done", { status: { phase: "Succeeded" } }) },
      { plural: "replicasets", object: object("web-abc", {}, ownedBy("web")) },
      { plural: "deployments", object: object("web") },
      { plural: "widgets", object: object("external-owner", {}, ownedBy("elsewhere")) },
      { plural: "endpoints", object: object("front") },
      { plural: "endpoints", object: object("by-hand") },
      { plural: "services", object: object("front") },
      { plural: "events", object: object("web.1") },
      { plural: "configmaps", object: object("kube-root-ca.crt") },
      { plural: "secrets", object: object("password") },
      { plural: "secrets", object: object("terminating", {}, { deletionTimestamp: "2026-01-01T00:00:00Z" }) },
      {
        plural: "jobs",
        object: object("finished", { status: { conditions: [{ type: "Complete", status: "True" }] } }),
      },
      { plural: "namespaces", object: object("shop") },
    ]);
    expect(names(restoredObjects)).toEqual([
      "namespaces/shop",
      "secrets/password",
      "services/front",
      "deployments/web",
      "widgets/external-owner",
      "endpoints/by-hand",
      "pods/standalone",
      "resourcequotas/limit",
    ]);
    expect(restoredObjects[1]?.object).toEqual({ metadata: { name: "password", namespace: "shop" } });
  });

  test("removes node assignments, volume bindings and generated Job labels", () => {
    const restoreOne = (plural: string, original: AnyRecord) =>
      restorableObjects([{ plural, object: original }])[0]?.object;
    expect(restoreOne("pods", object("p", { spec: { nodeName: "n1", containers: [] } }))?.spec).toEqual({
      containers: [],
    });
    const annotations = { "pv.kubernetes.io/bind-completed": "yes", mine: "1" };
    const claim = restoreOne("persistentvolumeclaims", object("c", { spec: { volumeName: "pv-1" } }, { annotations }));
    expect(claim).toMatchObject({ metadata: { annotations: { mine: "1" } }, spec: {} });
    expect(claim?.spec).toEqual({});
    const labels = { "controller-uid": "x", "batch.kubernetes.io/job-name": "j", app: "j" };
    const template = { metadata: { labels }, spec: {} };
    const job = restoreOne("jobs", object("j", { spec: { selector: { matchLabels: labels }, template } }, { labels }));
    expect(job?.spec).toEqual({ template: { metadata: { labels: { app: "j" } }, spec: {} } });
    expect(job?.metadata).toMatchObject({ labels: { app: "j" } });
  });
});

test.each([
  ["True", 1],
  ["False", 0],
])(
  "if its autoscaler has ScaledToZero=%s, a Deployment at zero replicas is restored with %d replicas",
  (status, replicas) => {
    const deployment = { apiVersion: "apps/v1", kind: "Deployment" };
    const autoscaler = {
      spec: { scaleTargetRef: { ...deployment, name: "worker" } },
      status: { conditions: [{ type: "ScaledToZero", status }] },
    };
    const [worker, stopped] = restorableObjects([
      { plural: "deployments", object: object("worker", { ...deployment, spec: { replicas: 0 } }) },
      { plural: "deployments", object: object("stopped", { ...deployment, spec: { replicas: 0 } }) },
      { plural: "horizontalpodautoscalers", object: object("worker", autoscaler) },
    ]);
    expect([worker?.object.spec, stopped?.object.spec]).toEqual([{ replicas }, { replicas: 0 }]);
  },
);

test.each([
  [undefined, "false"],
  [{ "wherry.io/ipv6": "true" }, "true"],
])("a restore opens no port for IPv6 that was closed: %j", (annotations, expected) => {
  const object = { metadata: { name: "web", annotations }, spec: { type: "NodePort" } };
  expect(restorableObjects([{ plural: "services", object }])).toMatchObject([
    { object: { metadata: { annotations: { "wherry.io/ipv6": expected } } } },
  ]);
});
