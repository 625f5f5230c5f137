/**
 * Tests the defaults, validation and table columns that Kubernetes 1.36 and 1.37 introduced. The expected values are
 * from Kubernetes' source.
 */
import { expect, test } from "bun:test";
import { toTable } from "../http/codec/table.ts";
import { rejectionOf, TestCluster, valueAt } from "./cluster.test_support.ts";

const mergePatch = "application/merge-patch+json";
const strategicMergePatch = "application/strategic-merge-patch+json";
const metadata = { name: "a" };
const main = { name: "main", image: "nginx" };
const errorMessageOf = async (request: Promise<unknown>) => (await rejectionOf(request)).message;

test("a Service's name can start with a digit, and externalIPs are deprecated", async () => {
  const cluster = await TestCluster.started();
  const spec = { ports: [{ port: 80 }], externalIPs: ["192.0.2.1"] };
  const { warnings } = await cluster.send("create", "services", {}, { metadata: { name: "3scale" }, spec });
  expect(warnings).toEqual(["spec.externalIPs is deprecated and may no longer be implemented in some clusters"]);
});

test("a Job's resources can change while it is suspended and has no active pods", async () => {
  const cluster = await TestCluster.started();
  const template = { spec: { restartPolicy: "Never", containers: [main] } };
  await cluster.create("jobs", { metadata, spec: { suspend: true, template } });
  const patchContainer = (container: object) =>
    cluster.patch("jobs", "a", strategicMergePatch, {
      spec: { template: { spec: { containers: [{ ...main, ...container }] } } },
    });
  const setStatus = (status: object) => cluster.patch("jobs", "a", mergePatch, { status }, { subresource: "status" });
  const cpu = (amount: string) => ({ resources: { requests: { cpu: amount } } });

  await patchContainer(cpu("1"));
  expect(await errorMessageOf(patchContainer({ image: "other" }))).toContain("field is immutable");
  const conditions = [{ type: "Suspended", status: "True" }];
  await setStatus({ startTime: "2026-01-02T03:04:05Z", active: 1, conditions });
  expect(await errorMessageOf(patchContainer(cpu("2")))).toContain("field is immutable");
  await setStatus({ active: 0 });
  expect(valueAt(await patchContainer(cpu("2")), "spec.template.spec.containers.0.resources.requests.cpu")).toBe("2");
});

test("an init container can be resized", async () => {
  const cluster = await TestCluster.started();
  const init = (cpu: string) => [{ name: "init", image: "a", resources: { requests: { cpu } } }];
  await cluster.create("pods", { metadata, spec: { containers: [main], initContainers: init("1") } });
  const patch = { spec: { initContainers: init("2") } };
  const resized = await cluster.patch("pods", "a", strategicMergePatch, patch, { subresource: "resize" });
  expect(valueAt(resized, "spec.initContainers.0.resources.requests.cpu")).toBe("2");
});

test("missing pod-level resources are computed from the containers, on create and on update", async () => {
  const cluster = await TestCluster.started();
  const containers = [
    { ...main, resources: { limits: { cpu: "1", memory: "1Gi" } } },
    { name: "other", image: "a", resources: { limits: { memory: "1Gi" } } },
  ];
  const pod = {
    metadata,
    spec: {
      containers,
      resources: { requests: { cpu: "2" } },
      serviceAccountName: "default",
      automountServiceAccountToken: false,
    },
  };
  const expected = { requests: { cpu: "2", memory: "2Gi" }, limits: { memory: "2Gi" } };
  expect(valueAt(await cluster.create("pods", pod), "spec.resources")).toEqual(expected);
  expect(valueAt(await cluster.update("pods", "a", pod), "spec.resources")).toEqual(expected);
  const changed = { spec: { resources: { requests: { cpu: "3" } } } };
  expect(await errorMessageOf(cluster.patch("pods", "a", mergePatch, changed))).toContain("pod updates may not change");
});

test("a pod's negative grace period becomes one second", async () => {
  const cluster = await TestCluster.started();
  const pod = await cluster.create("pods", {
    metadata,
    spec: { containers: [main], terminationGracePeriodSeconds: -5 },
  });
  expect(valueAt(pod, "spec.terminationGracePeriodSeconds")).toBe(1);
});

test("an HPA tracks its generation in v1 and v2, and needs an Object or External metric to scale to zero", async () => {
  const cluster = await TestCluster.started();
  const plural = "horizontalpodautoscalers";
  const spec = { maxReplicas: 2, scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "a" } };
  expect(await errorMessageOf(cluster.create(plural, { metadata, spec: { ...spec, minReplicas: 0 } }))).toContain(
    "spec.metrics: Forbidden: must specify at least one Object or External metric",
  );
  expect(valueAt(await cluster.create(plural, { metadata, spec }), "metadata.generation")).toBe(1);
  const generationAfter = async (version: string, body: object) => {
    const request = cluster.buildRequest("patch", plural, { name: "a", patchType: mergePatch }, body);
    const { object } = await cluster.core.call({ ...request, resource: { ...request.resource, version } });
    return valueAt(object, "metadata.generation");
  };
  expect(await generationAfter("v2", { spec: { maxReplicas: 3 } })).toBe(2);
  expect(await generationAfter("v1", { metadata: { labels: { a: "b" } } })).toBe(2);
  expect(await generationAfter("v1", { spec: { maxReplicas: 4 } })).toBe(3);
});

test("validates a Binding's node name and labels, and the length of a device health message", async () => {
  const cluster = await TestCluster.started();
  await cluster.create("pods", { metadata, spec: { containers: [main] } });
  const binding = { metadata: { ...metadata, labels: { "a b": "c" } }, target: { name: "No Node" } };
  expect(await errorMessageOf(cluster.create("pods", binding, { name: "a", subresource: "binding" }))).toMatch(
    /target\.name: Invalid value.*metadata\.labels: Invalid value/,
  );
  const allocatedResourcesStatus = [{ name: "gpu", resources: [{ resourceID: "1", message: "x".repeat(1025) }] }];
  const status = { containerStatuses: [{ name: "main", allocatedResourcesStatus }] };
  expect(await errorMessageOf(cluster.patch("pods", "a", mergePatch, { status }, { subresource: "status" }))).toContain(
    "resources[0].message: Too long",
  );
});

test('with several default classes, tables mark only one StorageClass as "(default)", but every default IngressClass', () => {
  const nameCells = (plural: string, annotation: string) => {
    const items = ["2026-01-02", "2026-01-01", "2026-01-02"].map((day, index) => ({
      metadata: { name: `c${index}`, creationTimestamp: `${day}T00:00:00Z`, annotations: { [annotation]: "true" } },
      spec: {},
    }));
    const columns = new TestCluster().kinds.byName(plural)?.columns.slice(0, 1) ?? [];
    const options = { includeObject: "None", metaVersion: "v1", nowMs: 0, includeColumnDefinitions: false } as const;
    const table = toTable({ kind: "List", items }, columns, options);
    return items.map((_, index) => valueAt(table, `rows.${index}.cells.0`));
  };
  expect(nameCells("storageclasses", "storageclass.kubernetes.io/is-default-class")).toEqual([
    "c0 (default)",
    "c1",
    "c2",
  ]);
  expect(nameCells("ingressclasses", "ingressclass.kubernetes.io/is-default-class")[1]).toBe("c1 (default)");
});
