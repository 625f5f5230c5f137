import { beforeEach, describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "../registry/cluster.test_support.ts";

let cluster: TestCluster;
beforeEach(async () => {
  cluster = await TestCluster.started();
});
const createClusterScoped = (plural: string, name: string, body: object) =>
  cluster.create(plural, { metadata: { name }, ...body }, { namespace: undefined });
const pod = (spec: object = {}) => ({
  metadata: { name: "web" },
  spec: { containers: [{ name: "a", image: "a" }], ...spec },
});

describe("a pod's priority", () => {
  test("comes from its class or the default class, and is otherwise 0", async () => {
    expect((await cluster.create("pods", pod())).spec).toMatchObject({ priority: 0 });
    await createClusterScoped("priorityclasses", "high", { value: 1000, preemptionPolicy: "Never" });
    await createClusterScoped("priorityclasses", "usual", { value: 10, globalDefault: true });
    const withClass = { ...pod({ priorityClassName: "high" }), metadata: { name: "b" } };
    expect((await cluster.create("pods", withClass)).spec).toMatchObject({ priority: 1000, preemptionPolicy: "Never" });
    const withoutClass = { ...pod(), metadata: { name: "c" } };
    expect((await cluster.create("pods", withoutClass)).spec).toMatchObject({
      priorityClassName: "usual",
      priority: 10,
    });
  });

  test("cannot be set directly, or through a PriorityClass that does not exist", async () => {
    expect((await rejectionOf(cluster.create("pods", pod({ priority: 7 })))).message).toBe(
      'pods "web" is forbidden: the integer value of priority (7) must not be provided in pod spec; priority admission controller computed 0 from the given PriorityClass name',
    );
    expect((await rejectionOf(cluster.create("pods", pod({ priorityClassName: "x" })))).message).toBe(
      'pods "web" is forbidden: no PriorityClass with name x was found',
    );
  });

  test("has an unambiguous default, because a second default PriorityClass is rejected", async () => {
    await createClusterScoped("priorityclasses", "a", { value: 1, globalDefault: true });
    expect(
      (await rejectionOf(createClusterScoped("priorityclasses", "b", { value: 1, globalDefault: true }))).message,
    ).toEndWith("PriorityClass a is already marked as default. Only one default can exist");
  });
});

test("a RuntimeClass must exist, and sets the pod's overhead and node selector", async () => {
  const overhead = { podFixed: { memory: "64Mi" } };
  const scheduling = { nodeSelector: { sandbox: "yes" } };
  await createClusterScoped("runtimeclasses", "vm", { handler: "vm", overhead, scheduling });
  const created = await cluster.create("pods", pod({ runtimeClassName: "vm" }));
  expect(created.spec).toMatchObject({ overhead: { memory: "64Mi" }, nodeSelector: { sandbox: "yes" } });
  expect((await rejectionOf(cluster.create("pods", pod({ runtimeClassName: "x" })))).message).toEndWith(
    'pod rejected: RuntimeClass "x" not found',
  );
  expect((await rejectionOf(cluster.create("pods", pod({ overhead: { cpu: "1" } })))).message).toEndWith(
    "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead",
  );
});

describe("a PersistentVolumeClaim", () => {
  const claim = (storage = "1Gi", spec: object = {}) => ({
    metadata: { name: "data" },
    spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage } }, ...spec },
  });
  const createStorageClass = (name: string, isDefault: boolean) =>
    cluster.create(
      "storageclasses",
      {
        metadata: { name, annotations: { "storageclass.kubernetes.io/is-default-class": String(isDefault) } },
        provisioner: "example.com/x",
        // Only the class named "grows" allows expansion.
        allowVolumeExpansion: name === "grows",
      },
      { namespace: undefined },
    );

  test("gets the newest default StorageClass and the protection finalizer", async () => {
    await createStorageClass("old", true);
    cluster.clock.advance(1000);
    await createStorageClass("new", true);
    await createStorageClass("other", false);
    const created = await cluster.create("persistentvolumeclaims", claim());
    expect(valueAt(created, "spec.storageClassName")).toBe("new");
    expect(valueAt(created, "metadata.finalizers")).toEqual(["kubernetes.io/pvc-protection"]);
    const classlessClaim = { ...claim("1Gi", { storageClassName: "" }), metadata: { name: "none" } };
    expect(valueAt(await cluster.create("persistentvolumeclaims", classlessClaim), "spec.storageClassName")).toBe("");
  });

  test("accepts a failover setting only if its class is replicated", async () => {
    await createStorageClass("local", true);
    await createClusterScoped("storageclasses", "copied", { provisioner: "replicated.wherry.io" });
    const annotations = { "wherry.io/failover-after": "30s" };
    const create = (storageClassName?: string) =>
      cluster.create("persistentvolumeclaims", {
        ...claim("1Gi", { storageClassName }),
        metadata: { name: `of-${storageClassName}-class`, annotations },
      });
    for (const name of [undefined, "local", ""])
      expect((await rejectionOf(create(name))).message).toContain("is not replicated");
    await create("copied");
    await create("later");
    await cluster.create("persistentvolumeclaims", claim());
    const patch = { metadata: { annotations } };
    const annotating = cluster.patch("persistentvolumeclaims", "data", "application/merge-patch+json", patch);
    expect((await rejectionOf(annotating)).message).toContain("is not replicated");
  });

  test("can be expanded only if its class allows expansion", async () => {
    await createStorageClass("grows", false);
    await createStorageClass("stays", false);
    for (const [storageClassName, phase, expectedError] of [
      ["stays", "Bound", "the storageclass that provisions the pvc must support resize"],
      ["grows", "Bound", ""],
    ] as const) {
      const name = `${storageClassName}-${phase}`.toLowerCase();
      const created = await cluster.create("persistentvolumeclaims", {
        ...claim("1Gi", { storageClassName }),
        metadata: { name },
      });
      const bound = { ...created, status: { phase } };
      const stored = await cluster.update("persistentvolumeclaims", name, bound, { subresource: "status" });
      const resources = { requests: { storage: "2Gi" } };
      const update = cluster.update("persistentvolumeclaims", name, {
        ...stored,
        spec: { ...Object(stored.spec), resources },
      });
      if (expectedError === "") await update;
      else expect((await rejectionOf(update)).message).toEndWith(expectedError);
    }
  });
});
