import { expect, test } from "bun:test";
import { isRecord } from "../../../lib/record.ts";
import { TestCluster, valueAt } from "../cluster.test_support.ts";
import type { Fields } from "../object.ts";

const containers = [{ name: "c", image: "nginx:1" }];
const template = { metadata: { labels: { app: "a" } }, spec: { containers } };
const workload = { selector: { matchLabels: { app: "a" } }, template };
const job = { template: { spec: { containers, restartPolicy: "Never" } } };
const volume = { accessModes: ["ReadWriteOnce"] };
const rule = { apiGroups: ["example.com"], apiVersions: ["v1"], operations: ["CREATE"], resources: ["things"] };
const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
const crdSpec = (plural: string, kind: string) => ({
  group: "example.com",
  scope: "Namespaced",
  names: { plural, kind },
  versions: [{ name: "v1", served: true, storage: true, subresources: { status: {} }, schema }],
});

/**
 * How Kubernetes 1.34 treats metadata in a write to /status. The letters stand for labels (l), annotations (a),
 * finalizers (f) and ownerReferences (o). `stored` lists the fields that the write changes. `owned` lists the fields
 * that the writer then owns in managedFields.
 */
const cases: readonly (readonly [plural: string, stored: string, owned: string, spec: Fields, name?: string])[] = [
  ["pods", "laf", "laf", { containers }],
  ["nodes", "lafo", "lafo", {}],
  ["namespaces", "lafo", "lafo", {}],
  ["services", "lafo", "lafo", { ports: [{ port: 80 }] }],
  ["resourcequotas", "lafo", "lafo", {}],
  ["replicationcontrollers", "lafo", "lafo", { selector: { app: "a" }, template }],
  ["persistentvolumes", "lafo", "lafo", { ...volume, capacity: { storage: "1Gi" }, hostPath: { path: "/v" } }],
  ["persistentvolumeclaims", "lafo", "lafo", { ...volume, resources: { requests: { storage: "1Gi" } } }],
  ["deployments", "afo", "afo", workload],
  ["replicasets", "lafo", "lafo", workload],
  ["statefulsets", "lafo", "lafo", workload],
  ["daemonsets", "lafo", "lafo", workload],
  ["jobs", "lafo", "lafo", job],
  ["cronjobs", "lafo", "lafo", { schedule: "0 0 1 1 *", jobTemplate: { spec: job } }],
  [
    "horizontalpodautoscalers",
    "lafo",
    "lafo",
    { maxReplicas: 2, scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "a" } },
  ],
  ["ingresses", "lafo", "lafo", { defaultBackend: { service: { name: "s", port: { number: 80 } } } }],
  ["poddisruptionbudgets", "lafo", "lafo", {}],
  ["servicecidrs", "", "", { cidrs: ["10.99.0.0/24"] }],
  ["resourceclaims", "", "lafo", {}],
  ["prioritylevelconfigurations", "", "", { type: "Limited", limited: { limitResponse: { type: "Reject" } } }],
  ["flowschemas", "", "", { priorityLevelConfiguration: { name: "a" } }],
  ["volumeattachments", "", "", { attacher: "example.com", nodeName: "n", source: { persistentVolumeName: "v" } }],
  [
    "validatingadmissionpolicies",
    "",
    "",
    { matchConstraints: { resourceRules: [rule] }, validations: [{ expression: "true" }] },
  ],
  [
    "apiservices",
    "",
    "",
    { group: "example.org", version: "v1", groupPriorityMinimum: 1, versionPriority: 1 },
    "v1.example.org",
  ],
  ["customresourcedefinitions", "lafo", "", crdSpec("oars", "Oar"), "oars.example.com"],
  // A custom resource, defined by `createBoatCrd`.
  ["boats", "", "lafo", {}],
];

/** Every field contains the marker "probe", so that the test can see which fields were stored. */
const metadataToWrite = {
  labels: { probe: "1" },
  annotations: { probe: "1" },
  finalizers: ["example.com/probe"],
  ownerReferences: [{ apiVersion: "v1", kind: "Namespace", name: "probe", uid: "1" }],
};
const initialsOfFieldsWhere = (has: (field: string) => boolean) =>
  Object.keys(metadataToWrite)
    .filter(has)
    .map((field) => field[0])
    .join("");

async function createBoatCrd(cluster: TestCluster): Promise<void> {
  const name = "boats.example.com";
  const spec = crdSpec("boats", "Boat");
  const created = await cluster.create("customresourcedefinitions", { metadata: { name }, spec });
  const conditions = [{ type: "NamesAccepted", status: "True" }];
  const status = { acceptedNames: valueAt(created, "spec.names"), conditions, storedVersions: ["v1"] };
  await cluster.update("customresourcedefinitions", name, { ...created, status }, { subresource: "status" });
  await cluster.core.refreshKinds();
}

for (const verb of ["update", "patch", "apply"] as const)
  test(`${verb} of /status changes metadata and managedFields as Kubernetes does`, async () => {
    for (const [plural, stored, owned, spec, name = "one"] of cases) {
      const cluster = await TestCluster.started();
      await cluster.create("serviceaccounts", { metadata: { name: "default" } });
      if (plural === "boats") await createBoatCrd(cluster);
      const { apiVersion, kind } = cluster.kinds.kinds.find((each) => each.plural === plural) ?? {};
      const object = await cluster.create(plural, { apiVersion, kind, metadata: { name, labels: { a: "b" } }, spec });
      const options = { subresource: "status", query: { fieldManager: "probe" } };
      const metadata = { ...(isRecord(object.metadata) ? object.metadata : {}), ...metadataToWrite };
      const configuration = { apiVersion, kind, metadata: { name, ...metadataToWrite } };
      const result = await {
        update: () => cluster.update(plural, name, { ...object, metadata }, options),
        patch: () =>
          cluster.patch(plural, name, "application/merge-patch+json", { metadata: metadataToWrite }, options),
        apply: () => cluster.patch(plural, name, "application/apply-patch+yaml", configuration, options),
      }[verb]();
      const managers = valueAt(result, "metadata.managedFields");
      const entry: unknown = Array.isArray(managers) && managers.find(({ manager }) => manager === "probe");
      expect({
        plural,
        stored: initialsOfFieldsWhere((field) =>
          JSON.stringify(valueAt(result, `metadata.${field}`) ?? "").includes("probe"),
        ),
        owned: initialsOfFieldsWhere((field) => valueAt(entry, `fieldsV1.f:metadata.f:${field}`) !== undefined),
      }).toEqual({ plural, stored, owned });
      cluster.core.close();
    }
  });
