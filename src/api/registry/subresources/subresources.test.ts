import { describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";

const strategicPatch = "application/strategic-merge-patch+json";
const mergePatch = "application/merge-patch+json";
const jsonPatch = "application/json-patch+json";

const deployment = {
  metadata: { name: "web" },
  spec: {
    replicas: 1,
    selector: { matchLabels: { app: "web" } },
    template: { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "nginx", image: "nginx" }] } },
  },
};
const pod = { metadata: { name: "web" }, spec: { containers: [{ name: "nginx", image: "nginx" }] } };

async function clusterWithDeployment(): Promise<TestCluster> {
  const cluster = await TestCluster.started();
  await cluster.create("deployments", deployment);
  return cluster;
}

describe("a patch", () => {
  test("of each type changes the object", async () => {
    const cluster = await clusterWithDeployment();
    const image = "spec.template.spec.containers.0.image";
    const containers = [{ name: "nginx", image: "nginx:2" }];
    const a = await cluster.patch("deployments", "web", strategicPatch, {
      spec: { template: { spec: { containers } } },
    });
    expect(valueAt(a, image)).toBe("nginx:2");
    const b = await cluster.patch("deployments", "web", mergePatch, { metadata: { labels: { x: "y" } } });
    expect(valueAt(b, "metadata.labels.x")).toBe("y");
    const c = await cluster.patch("deployments", "web", jsonPatch, [
      { op: "replace", path: "/spec/template/spec/containers/0/image", value: "nginx:3" },
    ]);
    expect(valueAt(c, image)).toBe("nginx:3");
    expect(valueAt(c, "metadata.generation")).toBe(3);
  });

  test("is retried after a concurrent write", async () => {
    const cluster = await clusterWithDeployment();
    cluster.store.beforeTxn = async () => {
      await cluster.patch("deployments", "web", mergePatch, { metadata: { labels: { rival: "1" } } });
    };
    const patched = await cluster.patch("deployments", "web", mergePatch, { metadata: { labels: { mine: "1" } } });
    expect(valueAt(patched, "metadata.labels")).toEqual({ rival: "1", mine: "1" });
  });

  test("with a resourceVersion applies only to that version", async () => {
    const cluster = await clusterWithDeployment();
    const resourceVersion = valueAt(await cluster.get("deployments", "web"), "metadata.resourceVersion");
    const body = { metadata: { resourceVersion, labels: { a: "1" } } };
    await cluster.patch("deployments", "web", mergePatch, body);
    const error = await rejectionOf(cluster.patch("deployments", "web", mergePatch, body));
    expect([error.code, error.reason]).toEqual([409, "Conflict"]);

    const currentVersion = valueAt(await cluster.get("deployments", "web"), "metadata.resourceVersion");
    cluster.store.beforeTxn = async () => {
      await cluster.patch("deployments", "web", mergePatch, { metadata: { labels: { rival: "1" } } });
    };
    const stale = { metadata: { resourceVersion: currentVersion, labels: { b: "1" } } };
    expect((await rejectionOf(cluster.patch("deployments", "web", mergePatch, stale))).reason).toBe("Conflict");
  });

  test("is not written to the store if it changes nothing", async () => {
    const cluster = await clusterWithDeployment();
    const { writes } = cluster.store;
    await cluster.patch("deployments", "web", mergePatch, { spec: { replicas: 1 } });
    expect(cluster.store.writes).toBe(writes);
  });

  test("ignores status on the main resource", async () => {
    const cluster = await clusterWithDeployment();
    const patched = await cluster.patch("deployments", "web", strategicPatch, { status: { replicas: 7 } });
    expect(valueAt(patched, "status.replicas")).toBeUndefined();
  });

  test("is rejected if it has a wrong field type, an unknown field or an unknown media type", async () => {
    const cluster = await clusterWithDeployment();
    const typeError = await rejectionOf(
      cluster.patch("deployments", "web", mergePatch, { spec: { replicas: "many" } }),
    );
    expect(typeError.code).toBe(422);
    expect(typeError.message).toContain("cannot unmarshal string into Go struct field");
    const options = { query: { fieldValidation: "Strict" } };
    const unknownFieldError = await rejectionOf(
      cluster.patch("deployments", "web", mergePatch, { spec: { replica: 1 } }, options),
    );
    expect(unknownFieldError.code).toBe(422);
    expect(unknownFieldError.message).toContain('strict decoding error: unknown field "spec.replica"');
    expect((await rejectionOf(cluster.patch("deployments", "web", "text/plain", {}))).code).toBe(415);
    expect(
      (await rejectionOf(cluster.patch("deployments", "web", jsonPatch, [{ op: "remove", path: "/x" }]))).code,
    ).toBe(422);
    expect((await rejectionOf(cluster.patch("deployments", "web", jsonPatch, {}))).code).toBe(400);
    expect((await rejectionOf(cluster.patch("deployments", "shop", mergePatch, {}))).code).toBe(404);
  });

  test("with dryRun=All shows the result and stores nothing", async () => {
    const cluster = await clusterWithDeployment();
    const { writes } = cluster.store;
    const options = { query: { dryRun: "All" } };
    const dryRunResult = await cluster.patch("deployments", "web", mergePatch, { spec: { replicas: 5 } }, options);
    expect(valueAt(dryRunResult, "spec.replicas")).toBe(5);
    expect(cluster.store.writes).toBe(writes);
  });
});

describe("the status subresource", () => {
  test("changes status and nothing else", async () => {
    const cluster = await clusterWithDeployment();
    const body = { metadata: { name: "web" }, spec: { ...deployment.spec, replicas: 9 }, status: { replicas: 2 } };
    const object = await cluster.update("deployments", "web", body, { subresource: "status" });
    expect([valueAt(object, "status.replicas"), valueAt(object, "spec.replicas")]).toEqual([2, 1]);
    expect(valueAt(object, "metadata.generation")).toBe(1);
    const patched = await cluster.patch(
      "deployments",
      "web",
      mergePatch,
      { status: { readyReplicas: 1 } },
      { subresource: "status" },
    );
    expect(patched.status).toMatchObject({ replicas: 2, readyReplicas: 1 });
  });

  test("returns 404 for a kind without a status subresource", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", { metadata: { name: "web" } });
    expect((await rejectionOf(cluster.get("configmaps", "web", { subresource: "status" }))).code).toBe(404);
  });
});

describe("the scale subresource", () => {
  test("shows and sets the replicas", async () => {
    const cluster = await clusterWithDeployment();
    const options = { subresource: "scale" };
    expect(await cluster.get("deployments", "web", options)).toMatchObject({
      kind: "Scale",
      apiVersion: "autoscaling/v1",
      metadata: { name: "web", namespace: "default" },
      spec: { replicas: 1 },
      status: { replicas: 0, selector: "app=web" },
    });
    const patched = await cluster.patch("deployments", "web", mergePatch, { spec: { replicas: 3 } }, options);
    expect(valueAt(patched, "spec.replicas")).toBe(3);
    expect(valueAt(await cluster.get("deployments", "web"), "spec.replicas")).toBe(3);
    const updated = await cluster.update("deployments", "web", { ...patched, spec: { replicas: 2 } }, options);
    expect(valueAt(updated, "spec.replicas")).toBe(2);
    expect((await rejectionOf(cluster.update("deployments", "web", patched, options))).reason).toBe("Conflict");
    const negative = await rejectionOf(
      cluster.patch("deployments", "web", mergePatch, { spec: { replicas: -1 } }, options),
    );
    expect(negative.message).toBe(
      'Scale.autoscaling "web" is invalid: spec.replicas: Invalid value: -1: must be greater than or equal to 0',
    );
  });

  test.each(["test", "kubectl"])("changes no metadata in a server-side apply by %s", async (fieldManager) => {
    const cluster = await TestCluster.started();
    const annotations = { "kubectl.kubernetes.io/last-applied-configuration": "{}" };
    await cluster.create("deployments", { ...deployment, metadata: { name: "web", annotations } });
    const ownerReferences = [{ apiVersion: "v1", kind: "ConfigMap", name: "gone", uid: "1" }];
    const metadata = { labels: { a: "b" }, annotations: { a: "b" }, finalizers: ["a.b/c"], ownerReferences };
    const body = { apiVersion: "autoscaling/v1", kind: "Scale", metadata, spec: { replicas: 3 } };
    const options = { subresource: "scale", query: { fieldManager, force: "true" } };
    await cluster.patch("deployments", "web", "application/apply-patch+yaml", body, options);
    const stored = await cluster.get("deployments", "web");
    expect(valueAt(stored, "spec.replicas")).toBe(3);
    expect(valueAt(stored, "metadata.annotations")).toEqual(annotations);
    for (const field of ["labels", "finalizers", "ownerReferences"])
      expect(valueAt(stored, `metadata.${field}`)).toBeUndefined();
  });
});

test.each([
  ["pods", "web", "resize"],
  ["pods", "web", "ephemeralcontainers"],
  ["pods", "web", "status"],
  ["namespaces", "default", "finalize"],
])("an update of %s/%s/%s is rejected if the body has another UID or name", async (resource, name, subresource) => {
  const cluster = await TestCluster.started();
  await cluster.create("pods", pod);
  const stored = await cluster.get(resource, name);
  const codeOf = async (metadata: object) =>
    (await rejectionOf(cluster.update(resource, name, { ...stored, metadata }, { subresource }))).code;
  expect([await codeOf({ name, uid: "other" }), await codeOf({ name: "other" })]).toEqual([409, 400]);
});

describe("pods", () => {
  const bindingTo = (node: string) => ({ metadata: { name: "web" }, target: { kind: "Node", name: node } });

  test("are bound to a node once", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("pods", pod);
    const nomination = { status: { nominatedNodeName: "n1" } };
    await cluster.patch("pods", "web", mergePatch, nomination, { subresource: "status" });
    const { code, object } = await cluster.send(
      "create",
      "pods",
      { name: "web", subresource: "binding" },
      bindingTo("n1"),
    );
    expect([code, object.status]).toEqual([201, "Success"]);
    const bound = await cluster.get("pods", "web");
    expect(valueAt(bound, "spec.nodeName")).toBe("n1");
    expect(valueAt(bound, "status.conditions")).toContainEqual({
      type: "PodScheduled",
      status: "True",
      lastTransitionTime: "2026-01-02T03:04:05Z",
    });
    expect(valueAt(await cluster.get("pods", "web"), "status.nominatedNodeName")).toBeUndefined();
    const error = await rejectionOf(cluster.create("pods", bindingTo("n2"), { name: "web", subresource: "binding" }));
    expect([error.code, error.message]).toEqual([
      409,
      'Operation cannot be fulfilled on pods/binding "web": pod web is already assigned to node "n1"',
    ]);
  });

  test("get the labels of their Binding, which must be valid", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("pods", { ...pod, metadata: { name: "web", labels: { app: "web", zone: "a" } } });
    const bindWithZoneLabel = (zone: string) =>
      cluster.create(
        "pods",
        { ...bindingTo("n1"), metadata: { name: "web", labels: { zone } } },
        { name: "web", subresource: "binding" },
      );
    expect((await rejectionOf(bindWithZoneLabel("not valid"))).code).toBe(422);
    await bindWithZoneLabel("b");
    expect(valueAt(await cluster.get("pods", "web"), "metadata.labels")).toEqual({ app: "web", zone: "b" });
  });

  test("on a node stay Terminating until they are deleted with a grace period of 0", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("pods", pod);
    await cluster.create("pods", bindingTo("n1"), { name: "web", subresource: "binding" });
    const terminating = await cluster.delete("pods", "web");
    expect(terminating).toMatchObject({
      kind: "Pod",
      metadata: { deletionTimestamp: "2026-01-02T03:04:35Z", deletionGracePeriodSeconds: 30 },
    });
    expect(await cluster.delete("pods", "web")).toBe(terminating);
    const afterShorterGrace = await cluster.delete("pods", "web", { gracePeriodSeconds: 10 });
    expect(afterShorterGrace).toMatchObject({
      metadata: { deletionTimestamp: "2026-01-02T03:04:15Z", deletionGracePeriodSeconds: 10 },
    });
    const afterLongerGrace = await cluster.delete("pods", "web", { gracePeriodSeconds: 60 });
    expect(valueAt(afterLongerGrace, "metadata.deletionGracePeriodSeconds")).toBe(10);
    const preconditions = { uid: valueAt(terminating, "metadata.uid") };
    const gone = await cluster.delete("pods", "web", { gracePeriodSeconds: 0, preconditions });
    expect(gone).toMatchObject({ kind: "Pod", metadata: preconditions });
    expect((await rejectionOf(cluster.get("pods", "web"))).code).toBe(404);
  });

  test("of a StatefulSet are deleted gracefully even if terminationGracePeriodSeconds is 0", async () => {
    const cluster = await TestCluster.started();
    const owner = { apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "1", controller: true };
    const spec = { ...pod.spec, terminationGracePeriodSeconds: 0 };
    for (const [name, ownerReferences] of [
      ["web", []],
      ["db-0", [owner]],
    ] as const) {
      await cluster.create("pods", { ...pod, metadata: { ...pod.metadata, name, ownerReferences }, spec });
      await cluster.create("pods", { ...bindingTo("n1"), metadata: { name } }, { name, subresource: "binding" });
    }
    await cluster.delete("pods", "web");
    expect((await rejectionOf(cluster.get("pods", "web"))).code).toBe(404);
    expect(await cluster.delete("pods", "db-0")).toMatchObject({ metadata: { deletionGracePeriodSeconds: 1 } });
    await cluster.delete("pods", "db-0", { gracePeriodSeconds: 0 });
    expect((await rejectionOf(cluster.get("pods", "db-0"))).code).toBe(404);
  });

  test("accept the largest int64 grace period, which a later delete can shorten", async () => {
    const cluster = await TestCluster.started();
    const maxInt64 = 2n ** 63n - 1n;
    await cluster.create("pods", { ...pod, spec: { ...pod.spec, terminationGracePeriodSeconds: maxInt64 } });
    expect(valueAt(await cluster.get("pods", "web"), "spec.terminationGracePeriodSeconds")).toBe(maxInt64);
    await cluster.create("pods", bindingTo("n1"), { name: "web", subresource: "binding" });
    const deleted = await cluster.delete("pods", "web");
    // The timestamp is capped at a date in the 22nd century instead of overflowing.
    expect(valueAt(deleted, "metadata.deletionTimestamp")).toStartWith("21");
    const afterShorterGrace = await cluster.delete("pods", "web", { gracePeriodSeconds: 10 });
    expect(valueAt(afterShorterGrace, "metadata.deletionGracePeriodSeconds")).toBe(10);
  });

  test("are deleted immediately if they have no node or gracePeriodSeconds is 0", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("pods", pod);
    await cluster.delete("pods", "web");
    expect((await rejectionOf(cluster.get("pods", "web"))).code).toBe(404);
    await cluster.create("pods", pod);
    await cluster.create("pods", bindingTo("n1"), { name: "web", subresource: "binding" });
    await cluster.delete("pods", "web", undefined, { query: { gracePeriodSeconds: "0" } });
    expect((await rejectionOf(cluster.get("pods", "web"))).code).toBe(404);
  });

  test("can be deleted through the eviction subresource", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("pods", pod);
    const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name: "web", namespace: "default" } };
    const { code } = await cluster.send("create", "pods", { name: "web", subresource: "eviction" }, eviction);
    expect(code).toBe(201);
    expect(await cluster.list("pods")).toEqual([]);
  });

  test("accept new ephemeral containers, but not the removal of existing ones", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("pods", pod);
    const options = { subresource: "ephemeralcontainers" };
    const add = (name: string) => ({ spec: { ephemeralContainers: [{ name, image: "busybox" }] } });
    await cluster.patch("pods", "web", strategicPatch, add("debug"), options);
    const both = await cluster.patch("pods", "web", strategicPatch, add("more"), options);
    expect(valueAt(both, "spec.ephemeralContainers")).toHaveLength(2);
    const remove = { spec: { ephemeralContainers: null } };
    expect((await rejectionOf(cluster.patch("pods", "web", mergePatch, remove, options))).code).toBe(422);
  });

  test("validate ephemeral containers as Kubernetes does", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("pods", pod);
    const debug = { name: "debug", image: "busybox" };
    const setEphemeralContainers = (...ephemeralContainers: object[]) =>
      cluster.patch(
        "pods",
        "web",
        mergePatch,
        { spec: { ephemeralContainers } },
        { subresource: "ephemeralcontainers" },
      );
    const rejectionMessage = async (...containers: object[]) =>
      (await rejectionOf(setEphemeralContainers(...containers))).message;
    expect(valueAt(await setEphemeralContainers(debug), "metadata.generation")).toBe(2);
    // The server added default values to the stored container. Resending the container without those values does not
    // count as a change.
    expect(valueAt(await setEphemeralContainers(debug), "metadata.generation")).toBe(2);

    const forbidden = 'spec.ephemeralContainers: Forbidden: existing ephemeral containers "debug"';
    expect(await rejectionMessage()).toContain(`${forbidden} may not be removed`);
    expect(await rejectionMessage({ ...debug, image: "alpine" })).toContain(`${forbidden} may not be changed`);
    const newContainerPath = "spec.ephemeralContainers[1]";
    const other = { name: "other", image: "busybox" };
    expect(await rejectionMessage(debug, { name: "other" })).toContain(`${newContainerPath}.image: Required value`);
    expect(await rejectionMessage(debug, { ...other, name: "nginx" })).toContain(
      `${newContainerPath}.name: Duplicate value: "nginx"`,
    );
    expect(await rejectionMessage(debug, { ...other, targetContainerName: "none" })).toContain(
      `${newContainerPath}.targetContainerName: Not found: "none"`,
    );
    expect(await rejectionMessage(debug, { ...other, ports: [{ containerPort: 80 }] })).toContain(
      `${newContainerPath}.ports: Forbidden: cannot be set for an Ephemeral Container`,
    );
  });

  test("can be resized, but only in CPU and memory and only to valid values", async () => {
    const cluster = await TestCluster.started();
    const options = { subresource: "resize" };
    const resources = { requests: { cpu: "100m", memory: "64Mi" }, limits: { memory: "64Mi" } };
    await cluster.create("pods", { ...pod, spec: { containers: [{ name: "nginx", image: "nginx", resources }] } });
    const resize = (changes: object, type = strategicPatch) =>
      cluster.patch("pods", "web", type, { spec: { containers: [{ name: "nginx", ...changes }] } }, options);
    const changes = {
      image: "other",
      resources: { requests: { cpu: "0.2" }, limits: { cpu: "1", memory: "128Mi" } },
    };
    const resized = await resize(changes);
    expect(valueAt(resized, "spec.containers.0")).toMatchObject({
      image: "nginx",
      resources: { requests: { cpu: "200m", memory: "64Mi" }, limits: { cpu: "1", memory: "128Mi" } },
    });
    expect(valueAt(resized, "metadata.generation")).toBe(2);
    expect(valueAt(await resize(changes), "metadata.generation")).toBe(2);

    const errorFor = async (changes: object, type?: string) => (await rejectionOf(resize(changes, type))).message;
    expect(await errorFor({ resources: { requests: { cpu: "2" } } })).toBe(
      'Pod "web" is invalid: spec.containers[0].resources.requests: Invalid value: "2": must be less than or equal to cpu limit of 1',
    );
    expect(await errorFor({ resources: { requests: { cpu: "much" } } })).toContain("quantities must match");
    expect(await errorFor({ resources: { requests: { "ephemeral-storage": "1Gi" } } })).toBe(
      'Pod "web" is invalid: spec: Forbidden: only cpu and memory resources are mutable',
    );
    expect(
      await errorFor(
        { name: "other", image: "nginx", resources: valueAt(resized, "spec.containers.0.resources") },
        mergePatch,
      ),
    ).toContain("containers may not be renamed or reordered on resize");
    const mainResourcePatch = { spec: { containers: [{ name: "nginx", ...changes, image: "nginx", resources }] } };
    expect((await rejectionOf(cluster.patch("pods", "web", strategicPatch, mainResourcePatch))).code).toBe(422);
  });

  test.each([
    ["resize", { containers: [{ name: "nginx", image: "other", resources: { requests: { cpu: "2" } } }] }],
    [
      "ephemeralcontainers",
      { containers: [{ name: "nginx", image: "other" }], ephemeralContainers: [{ name: "debug", image: "busybox" }] },
    ],
  ])("keep their image and labels in a server-side apply to /%s", async (subresource, spec) => {
    const cluster = await TestCluster.started();
    const containers = [{ name: "nginx", image: "nginx", resources: { requests: { cpu: "1" } } }];
    await cluster.create("pods", { ...pod, spec: { containers } });
    const body = { apiVersion: "v1", kind: "Pod", metadata: { labels: { a: "b" } }, spec };
    const query = { fieldManager: "test", force: "true" };
    const applied = await cluster.patch("pods", "web", "application/apply-patch+yaml", body, { subresource, query });
    expect(valueAt(applied, "spec.containers.0.image")).toBe("nginx");
    expect(valueAt(applied, "metadata.labels")).toBeUndefined();
    expect(valueAt(applied, "metadata.generation")).toBe(2);
    expect(valueAt(applied, "metadata.managedFields.0")).toMatchObject({ manager: "test", subresource });
  });

  test("can be resized by server-side apply", async () => {
    const cluster = await TestCluster.started();
    const resources = { requests: { cpu: "100m" } };
    await cluster.create("pods", { ...pod, spec: { containers: [{ name: "nginx", image: "nginx", resources }] } });
    const changes = { spec: { containers: [{ name: "nginx", resources: { requests: { cpu: "200m" } } }] } };
    const body = { apiVersion: "v1", kind: "Pod", ...changes };
    const query = { fieldManager: "scaler", force: "true" };
    const type = "application/apply-patch+yaml";
    const resized = await cluster.patch("pods", "web", type, body, { subresource: "resize", query });
    expect(valueAt(resized, "spec.containers.0.resources.requests")).toEqual({ cpu: "200m" });
  });
});

describe("a namespace", () => {
  test("is deleted when /finalize removes its last finalizer", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("namespaces", { metadata: { name: "shop" } });
    const terminating = await cluster.delete("namespaces", "shop");
    expect(terminating).toMatchObject({ spec: { finalizers: ["kubernetes"] }, status: { phase: "Terminating" } });
    const options = { subresource: "finalize", namespace: undefined };
    await cluster.update("namespaces", "shop", { ...terminating, spec: { finalizers: [] } }, options);
    expect((await rejectionOf(cluster.get("namespaces", "shop"))).code).toBe(404);
  });
});

test("an unknown subresource is 404, and an unsupported method is 405", async () => {
  const cluster = await TestCluster.started();
  expect((await rejectionOf(cluster.get("pods", "web", { subresource: "binding" }))).code).toBe(405);
  expect((await rejectionOf(cluster.get("pods", "web", { subresource: "nothing" }))).code).toBe(404);
  expect((await rejectionOf(cluster.list("bindings"))).code).toBe(405);
});
