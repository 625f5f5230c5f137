import { describe, expect, test } from "bun:test";
import { StoreError } from "../../../store/store.ts";
import { restoreIdentity } from "../../admission/matching.ts";
import { admin, rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";

const configMap = (name: string, data: Record<string, string> = {}) => ({
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { name },
  data,
});

describe("create", () => {
  test("sets the UID, creationTimestamp and resourceVersion, and returns the stored object", async () => {
    const cluster = await TestCluster.started();
    const body = configMap("web", { a: "1" });
    const { code, object } = await cluster.send("create", "configmaps", {}, body);
    expect(code).toBe(201);
    expect(object).toMatchObject({
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { name: "web", namespace: "default", creationTimestamp: "2026-01-02T03:04:05Z", resourceVersion: "3" },
      data: { a: "1" },
    });
    expect(valueAt(object, "metadata.uid")).toMatch(/^[0-9a-f-]{36}$/);
    expect(Object.isFrozen(object.metadata)).toBe(true);
    expect(await cluster.get("configmaps", "web")).toBe(object);
  });

  test("rejects a name that is in use", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap("web"));
    const error = await rejectionOf(cluster.create("configmaps", configMap("web")));
    expect(error.code).toBe(409);
    expect(error.message).toBe('configmaps "web" already exists');
  });

  test("fails without Retry-After if the store is unavailable", async () => {
    const cluster = await TestCluster.started();
    cluster.store.beforeTxn = () => Promise.reject(new StoreError("Unavailable", "There is no leader"));
    const error = await rejectionOf(cluster.create("configmaps", configMap("web")));
    expect(error.toStatus()).toMatchObject({ code: 503, reason: "ServiceUnavailable", message: "There is no leader" });
    expect(error.details?.retryAfterSeconds).toBeUndefined();
  });

  test("accepts a non-ASCII name, and reads return the written object", async () => {
    const cluster = await TestCluster.started();
    const written = await cluster.create("clusterroles", { metadata: { name: "Prüfer" }, rules: [] });
    expect(await cluster.get("clusterroles", "Prüfer")).toBe(written);
    expect(await cluster.list("clusterroles")).toContain(written);
  });

  test("generates a name from generateName, and retries if the name is in use", async () => {
    const cluster = await TestCluster.started();
    const body = { metadata: { generateName: "web-" } };
    const first = valueAt(await cluster.create("configmaps", body), "metadata.name");
    expect(first).toMatch(/^web-[a-z0-9]{5}$/);
    // Simulate a concurrent request that takes the generated name first.
    cluster.store.beforeTxn = async (request) => {
      await cluster.store.txn({ compare: [], success: request.success, failure: [] });
    };
    const second = valueAt(await cluster.create("configmaps", body), "metadata.name");
    expect(second).not.toBe(first);
    expect(await cluster.list("configmaps")).toHaveLength(3);
  });

  test("ignores the status, UID and creationTimestamp that a client sends", async () => {
    const cluster = await TestCluster.started();
    const object = await cluster.create("services", {
      metadata: { name: "web", uid: "mine", creationTimestamp: "2000-01-01T00:00:00Z", generation: 7 },
      spec: { ports: [{ port: 80 }] },
      status: { loadBalancer: { ingress: [{ ip: "1.2.3.4" }] } },
    });
    expect(valueAt(object, "metadata.uid")).not.toBe("mine");
    expect(valueAt(object, "metadata.creationTimestamp")).toBe("2026-01-02T03:04:05Z");
    expect(valueAt(object, "status.loadBalancer.ingress")).toBeUndefined();
  });

  test("rejects a body with a different namespace or with a resourceVersion", async () => {
    const cluster = await TestCluster.started();
    const namespaceError = await rejectionOf(
      cluster.create("configmaps", { metadata: { name: "web", namespace: "other" } }),
    );
    expect(namespaceError.code).toBe(400);
    expect(namespaceError.message).toBe(
      "the namespace of the provided object does not match the namespace sent on the request",
    );
    const withResourceVersion = { metadata: { name: "web", resourceVersion: "5" } };
    const resourceVersionError = await rejectionOf(cluster.create("configmaps", withResourceVersion));
    expect([resourceVersionError.code, resourceVersionError.message]).toEqual([
      500,
      "resourceVersion should not be set on objects to be created",
    ]);
    // Admission comes first.
    const denial = await rejectionOf(cluster.create("configmaps", withResourceVersion, { namespace: "absent" }));
    expect(denial.message).toBe('namespaces "absent" not found');
    const result = await cluster.create("configmaps", withResourceVersion, { query: { dryRun: "All" } });
    expect(valueAt(result, "metadata.resourceVersion")).toBe("5");
  });

  test("drops the namespace from a cluster-scoped object", async () => {
    const cluster = await TestCluster.started();
    const priorityClass = (value: number) => ({ metadata: { name: "high", namespace: "shop" }, value });
    const applyOptions = {
      patchType: "application/apply-patch+yaml",
      query: { fieldManager: "chart", force: "true" },
    } as const;
    const fullObject = (name: string) => ({
      apiVersion: "scheduling.k8s.io/v1",
      kind: "PriorityClass",
      metadata: { name, namespace: "shop" },
      value: 5,
    });
    const responses = [
      await cluster.create("priorityclasses", priorityClass(5)),
      await cluster.update("priorityclasses", "high", { ...priorityClass(5), description: "x" }),
      await cluster.patch("priorityclasses", "high", "application/merge-patch+json", priorityClass(5)),
      (await cluster.send("patch", "priorityclasses", { name: "high", ...applyOptions }, fullObject("high"))).object,
      (await cluster.send("patch", "priorityclasses", { name: "low", ...applyOptions }, fullObject("low"))).object,
    ];
    for (const object of responses) {
      expect(valueAt(object, "value")).toBe(5);
      expect(valueAt(object, "metadata.namespace")).toBeUndefined();
    }
  });

  test("rejects a missing or terminating namespace", async () => {
    const cluster = await TestCluster.started();
    const missing = await rejectionOf(cluster.create("configmaps", configMap("web"), { namespace: "shop" }));
    expect([missing.code, missing.message]).toEqual([404, 'namespaces "shop" not found']);

    await cluster.create("namespaces", { metadata: { name: "shop" }, spec: { finalizers: ["kubernetes"] } });
    await cluster.delete("namespaces", "shop");
    const terminatingError = await rejectionOf(cluster.create("configmaps", configMap("web"), { namespace: "shop" }));
    expect(terminatingError.code).toBe(403);
    expect(terminatingError.message).toBe(
      'configmaps "web" is forbidden: unable to create new content in namespace shop because it is being terminated',
    );
    expect(terminatingError.details?.causes?.[0]?.reason).toBe("NamespaceTerminating");
  });

  test("detects a namespace that becomes Terminating between the check and the write", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("namespaces", { metadata: { name: "shop" }, spec: { finalizers: ["kubernetes"] } });
    cluster.store.beforeTxn = async () => {
      await cluster.delete("namespaces", "shop");
    };
    const error = await rejectionOf(cluster.create("configmaps", configMap("web"), { namespace: "shop" }));
    expect(error.code).toBe(403);
    expect(await cluster.list("configmaps", {}, { namespace: "shop" })).toEqual([]);
  });

  test("with dryRun=All returns the result and stores nothing", async () => {
    const cluster = await TestCluster.started();
    const { writes } = cluster.store;
    const object = await cluster.create("configmaps", configMap("web"), { query: { dryRun: "All" } });
    expect(valueAt(object, "metadata.uid")).toBeString();
    const withResourceVersion = { ...configMap("web"), metadata: { name: "web", resourceVersion: "7" } };
    expect(
      valueAt(await cluster.create("configmaps", withResourceVersion, { query: { dryRun: "All" } }), "metadata.name"),
    ).toBe("web");
    expect(cluster.store.writes).toBe(writes);
    await cluster.create("configmaps", configMap("web"));
    const error = await rejectionOf(cluster.create("configmaps", configMap("web"), { query: { dryRun: "All" } }));
    expect(error.reason).toBe("AlreadyExists");
  });
});

describe("a warning about a pod spec", () => {
  const metadata = { labels: { app: "web" } };
  const podSpec = (image: string) => ({
    nodeSelector: { "beta.kubernetes.io/os": "linux" },
    containers: [{ name: "main", image }],
  });
  const template = (image: string) => ({ metadata, spec: podSpec(image) });
  const workload = (image: string) => ({
    spec: { selector: { matchLabels: metadata.labels }, template: template(image) },
  });
  const job = (image: string) => ({ spec: { template: { spec: { ...podSpec(image), restartPolicy: "Never" } } } });
  const specBuildersByResource: Record<string, (image: string) => object> = {
    deployments: workload,
    replicasets: workload,
    statefulsets: workload,
    daemonsets: workload,
    replicationcontrollers: (image) => ({ spec: { template: template(image) } }),
    podtemplates: (image) => ({ template: template(image) }),
    cronjobs: (image) => ({ spec: { schedule: "@daily", jobTemplate: job(image) } }),
    // A Job's pod template is immutable, so the test cannot change its image. To get a spec change anyway, this builder
    // suspends the Job when it is called with the image "b".
    jobs: (image) => ({ spec: { ...job("a").spec, suspend: image === "b" } }),
    pods: (image) => ({ spec: podSpec(image) }),
  };
  for (const [plural, specWithImage] of Object.entries(specBuildersByResource))
    test(`is returned for new ${plural}, ${plural === "pods" ? "but not for updates" : "and for a spec change, but not for a label change"}`, async () => {
      const cluster = await TestCluster.started();
      await cluster.create("serviceaccounts", { metadata: { name: "default" } });
      const patchOptions = { name: "web", patchType: "application/strategic-merge-patch+json" };
      const responses = [
        await cluster.send("create", plural, {}, { metadata: { name: "web" }, ...specWithImage("a") }),
        await cluster.send("patch", plural, patchOptions, { metadata: { labels: { team: "paint" } } }),
        await cluster.send("patch", plural, patchOptions, specWithImage("b")),
      ];
      expect(responses.map(({ warnings }) => warnings.length)).toEqual([1, 0, plural === "pods" ? 0 : 1]);
    });
});

describe("field validation", () => {
  const body = { metadata: { name: "web" }, data: {}, dat: {} };

  test("Strict rejects unknown and duplicate fields", async () => {
    const cluster = await TestCluster.started();
    const options = { query: { fieldValidation: "Strict" }, decodeProblems: ['duplicate field "data"'] };
    const error = await rejectionOf(cluster.create("configmaps", body, options));
    expect(error.code).toBe(400);
    expect(error.message).toEndWith(
      'as a ConfigMap: strict decoding error: duplicate field "data", unknown field "dat"',
    );
  });

  test("Strict lists errors in document order, with YAML duplicate keys first", async () => {
    const cluster = await TestCluster.started();
    const labels = { "a.b/c": "1" };
    const reordered = { dat: {}, metadata: { name: "web", unknown: 1, labels }, data: {}, last: 1 };
    const strictErrorMessage = async (...decodeProblems: string[]) =>
      (
        await rejectionOf(
          cluster.create("configmaps", reordered, { query: { fieldValidation: "Strict" }, decodeProblems }),
        )
      ).message;
    expect(await strictErrorMessage('duplicate field "metadata.labels.a.b/c"', 'duplicate field "data"')).toEndWith(
      'strict decoding error: unknown field "dat", unknown field "metadata.unknown", ' +
        'duplicate field "metadata.labels.a.b/c", duplicate field "data", unknown field "last"',
    );
    expect(
      await strictErrorMessage('line 7: key "a" already set in map', 'line 9: key "b" already set in map'),
    ).toContain(
      'strict decoding error: yaml: unmarshal errors:\n  line 7: key "a" already set in map\n' +
        '  line 9: key "b" already set in map, unknown field',
    );
  });

  test("Warn returns a warning, Ignore does not, and both drop the field", async () => {
    const cluster = await TestCluster.started();
    const warned = await cluster.send("create", "configmaps", {}, body);
    expect(warned.warnings).toEqual(['unknown field "dat"']);
    expect(warned.object.dat).toBeUndefined();
    const ignored = await cluster.send(
      "update",
      "configmaps",
      { name: "web", query: { fieldValidation: "Ignore" } },
      body,
    );
    expect(ignored.warnings).toEqual([]);
  });

  test("an unknown mode is rejected", async () => {
    const cluster = await TestCluster.started();
    const error = await rejectionOf(cluster.create("configmaps", body, { query: { fieldValidation: "Maybe" } }));
    expect(error.code).toBe(422);
  });
});

describe("update", () => {
  test("changes the data and preserves the UID", async () => {
    const cluster = await TestCluster.started();
    const old = await cluster.create("configmaps", configMap("web", { a: "1" }));
    const changed = await cluster.update("configmaps", "web", { ...configMap("web", { a: "2" }) });
    expect(changed.data).toEqual({ a: "2" });
    expect(valueAt(changed, "metadata.uid")).toBe(valueAt(old, "metadata.uid"));
    expect(Number(valueAt(changed, "metadata.resourceVersion"))).toBeGreaterThan(
      Number(valueAt(old, "metadata.resourceVersion")),
    );
  });

  test("with a stale resourceVersion is a conflict with Kubernetes' message", async () => {
    const cluster = await TestCluster.started();
    const spec = {
      selector: { matchLabels: { app: "web" } },
      template: { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "c", image: "nginx" }] } },
    };
    const old = await cluster.create("deployments", { metadata: { name: "web" }, spec });
    await cluster.update("deployments", "web", { metadata: { name: "web" }, spec: { ...spec, replicas: 3 } });
    const error = await rejectionOf(cluster.update("deployments", "web", old));
    expect(error.code).toBe(409);
    expect(error.message).toBe(
      'Operation cannot be fulfilled on deployments.apps "web": the object has been modified; please apply your changes to the latest version and try again',
    );
  });

  test("is not written to the store if it changes nothing", async () => {
    const cluster = await TestCluster.started();
    const old = await cluster.create("configmaps", configMap("web", { a: "1" }));
    const { writes } = cluster.store;
    expect(await cluster.update("configmaps", "web", old)).toBe(old);
    expect(cluster.store.writes).toBe(writes);
  });

  test("without a resourceVersion succeeds despite a concurrent write", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap("web", { a: "1" }));
    cluster.store.beforeTxn = async () => {
      await cluster.update("configmaps", "web", configMap("web", { a: "rival" }));
    };
    expect((await cluster.update("configmaps", "web", configMap("web", { a: "2" }))).data).toEqual({ a: "2" });
  });

  test("with another uid or another name is rejected", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap("web"));
    const uidError = await rejectionOf(
      cluster.update("configmaps", "web", { metadata: { name: "web", uid: "other" } }),
    );
    expect(uidError.reason).toBe("Conflict");
    const nameError = await rejectionOf(cluster.update("configmaps", "web", configMap("shop")));
    expect(nameError.message).toBe("the name of the object (shop) does not match the name on the URL (web)");
    expect((await rejectionOf(cluster.update("configmaps", "shop", configMap("shop")))).code).toBe(404);
  });

  test("increments the generation for spec changes, but not for metadata changes", async () => {
    const cluster = await TestCluster.started();
    const spec = {
      selector: { matchLabels: { app: "web" } },
      template: { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "c", image: "nginx" }] } },
    };
    const generation = (object: unknown) => valueAt(object, "metadata.generation");
    expect(generation(await cluster.create("deployments", { metadata: { name: "web" }, spec }))).toBe(1);
    const labelled = { metadata: { name: "web", labels: { a: "b" } }, spec };
    expect(generation(await cluster.update("deployments", "web", labelled))).toBe(1);
    const scaled = { metadata: { name: "web" }, spec: { ...spec, replicas: 3 } };
    expect(generation(await cluster.update("deployments", "web", scaled))).toBe(2);
  });
});

describe("delete", () => {
  test("returns a Status that identifies the deleted object", async () => {
    const cluster = await TestCluster.started();
    const object = await cluster.create("configmaps", configMap("web"));
    expect(await cluster.delete("configmaps", "web", { propagationPolicy: "Background" })).toMatchObject({
      kind: "Status",
      status: "Success",
      details: { name: "web", kind: "configmaps", uid: valueAt(object, "metadata.uid") },
    });
    expect((await rejectionOf(cluster.get("configmaps", "web"))).message).toBe('configmaps "web" not found');
  });

  test("returns the deleted object for the same kinds as Kubernetes", async () => {
    const cluster = await TestCluster.started();
    const spec = { containers: [{ name: "web", image: "web:1" }] };
    const created = [
      await cluster.create("pods", { metadata: { name: "web" }, spec }),
      await cluster.create("services", { metadata: { name: "web" }, spec: { ports: [{ port: 80 }] } }),
      await cluster.create("storageclasses", { metadata: { name: "web" }, provisioner: "example.com/disk" }),
    ];
    for (const [index, plural] of ["pods", "services", "storageclasses"].entries()) {
      const result = await cluster.delete(plural, "web");
      const original = created[index];
      expect(result).toMatchObject({
        kind: valueAt(original, "kind"),
        metadata: { uid: valueAt(original, "metadata.uid") },
      });
      expect(Number(valueAt(result, "metadata.resourceVersion"))).toBeGreaterThan(
        Number(valueAt(original, "metadata.resourceVersion")),
      );
      expect((await rejectionOf(cluster.get(plural, "web"))).code).toBe(404);
    }
  });

  test("waits for finalizers, and completes when the last one is removed", async () => {
    const cluster = await TestCluster.started();
    const body = { metadata: { name: "web", finalizers: ["example.com/hold"] } };
    await cluster.create("configmaps", body);
    const terminating = await cluster.delete("configmaps", "web");
    expect(terminating).toMatchObject({ kind: "ConfigMap", metadata: { deletionTimestamp: "2026-01-02T03:04:05Z" } });
    const withExtraFinalizer = { metadata: { name: "web", finalizers: ["example.com/hold", "example.com/more"] } };
    expect((await rejectionOf(cluster.update("configmaps", "web", withExtraFinalizer))).code).toBe(422);
    await cluster.update("configmaps", "web", { metadata: { name: "web", finalizers: [] } });
    expect((await rejectionOf(cluster.get("configmaps", "web"))).code).toBe(404);
  });

  test("with Foreground and Orphan leaves a finalizer for the garbage collector", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap("a"));
    await cluster.create("configmaps", configMap("b"));
    const foreground = await cluster.delete("configmaps", "a", { propagationPolicy: "Foreground" });
    expect(valueAt(foreground, "metadata.finalizers")).toEqual(["foregroundDeletion"]);
    const orphan = await cluster.delete("configmaps", "b", undefined, { query: { propagationPolicy: "Orphan" } });
    expect(valueAt(orphan, "metadata.finalizers")).toEqual(["orphan"]);
  });

  test("of a Job or a ReplicationController orphans its dependents by default", async () => {
    const cluster = await TestCluster.started();
    const template = {
      metadata: { labels: { app: "web" } },
      spec: { restartPolicy: "Never", containers: [{ name: "c", image: "c" }] },
    };
    for (const name of ["a", "b"]) await cluster.create("jobs", { metadata: { name }, spec: { template } });
    const restartingTemplate = { ...template, spec: { containers: template.spec.containers } };
    await cluster.create("replicationcontrollers", { metadata: { name: "a" }, spec: { template: restartingTemplate } });

    const jobDeletion = await cluster.send("delete", "jobs", { name: "a" });
    expect(valueAt(jobDeletion.object, "metadata.finalizers")).toEqual(["orphan"]);
    expect(jobDeletion.warnings).toEqual([
      expect.stringMatching(/^child pods are preserved by default when jobs are deleted; /),
    ]);
    const backgroundDeletion = await cluster.send("delete", "jobs", { name: "b" }, { propagationPolicy: "Background" });
    expect([valueAt(backgroundDeletion.object, "kind"), backgroundDeletion.warnings]).toEqual(["Status", []]);
    const controllerDeletion = await cluster.send("delete", "replicationcontrollers", { name: "a" });
    expect([valueAt(controllerDeletion.object, "metadata.finalizers"), controllerDeletion.warnings]).toEqual([
      ["orphan"],
      [],
    ]);
  });

  test("checks preconditions", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap("web"));
    const error = await rejectionOf(cluster.delete("configmaps", "web", { preconditions: { uid: "other" } }));
    expect(error.reason).toBe("Conflict");
    expect(await cluster.get("configmaps", "web")).toBeDefined();
  });

  test("with dryRun=All deletes nothing", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap("web"));
    await cluster.delete("configmaps", "web", { dryRun: ["All"] });
    expect(await cluster.get("configmaps", "web")).toBeDefined();
  });

  test("of a collection deletes only the selected objects", async () => {
    const cluster = await TestCluster.started();
    for (const name of ["a", "b", "c"])
      await cluster.create("configmaps", { metadata: { name, labels: { keep: String(name === "b") } } });
    await cluster.send("deletecollection", "configmaps", { query: { labelSelector: "keep=false" } });
    expect((await cluster.list("configmaps")).map((item) => valueAt(item, "metadata.name"))).toEqual(["b"]);
  });

  test("marks a namespace as Terminating, and is rejected for a system namespace", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("namespaces", { metadata: { name: "shop" }, spec: { finalizers: ["kubernetes"] } });
    const terminating = await cluster.delete("namespaces", "shop");
    expect(terminating).toMatchObject({ status: { phase: "Terminating" }, spec: { finalizers: ["kubernetes"] } });
    const error = await rejectionOf(cluster.delete("namespaces", "default"));
    expect([error.code, error.message]).toEqual([
      403,
      'namespaces "default" is forbidden: this namespace may not be deleted',
    ]);
  });
});

describe("list", () => {
  test("serves all pages at one revision, and reports remainingItemCount", async () => {
    const cluster = await TestCluster.started();
    for (const name of ["a", "b", "c", "d", "e"]) await cluster.create("configmaps", configMap(name));
    const first = await cluster.send("list", "configmaps", { query: { limit: "2" } });
    expect(valueAt(first.object, "metadata.remainingItemCount")).toBe(3);
    await cluster.create("configmaps", configMap("bb"));
    const query = { limit: "2", continue: String(valueAt(first.object, "metadata.continue")) };
    const second = await cluster.send("list", "configmaps", { query });
    expect(valueAt(second.object, "items.0.metadata.name")).toBe("c");
    expect(valueAt(second.object, "metadata.resourceVersion")).toBe(valueAt(first.object, "metadata.resourceVersion"));
    const last = await cluster.send("list", "configmaps", {
      query: { limit: "2", continue: String(valueAt(second.object, "metadata.continue")) },
    });
    expect(valueAt(last.object, "metadata.continue")).toBeUndefined();
    expect(valueAt(last.object, "items.0.metadata.name")).toBe("e");
  });

  test("returns 410 Expired with a new continue token if the revision was compacted between pages", async () => {
    const cluster = await TestCluster.started();
    for (const name of ["a", "b", "c"]) await cluster.create("configmaps", configMap(name));
    const first = await cluster.send("list", "configmaps", { query: { limit: "1" } });
    await cluster.create("configmaps", configMap("bb"));
    await cluster.store.compact(cluster.store.revision);
    const query = { limit: "1", continue: String(valueAt(first.object, "metadata.continue")) };
    const error = await rejectionOf(cluster.send("list", "configmaps", { query }));
    expect([error.code, error.reason]).toEqual([410, "Expired"]);
    expect(error.message).toContain("or use the continue token in this response to retrieve the remainder");
    const token = String(valueAt(error.toStatus(), "metadata.continue"));
    const names = [];
    for (let next = token; next !== "undefined";) {
      const { object } = await cluster.send("list", "configmaps", { query: { limit: "1", continue: next } });
      names.push(valueAt(object, "items.0.metadata.name"));
      next = String(valueAt(object, "metadata.continue"));
    }
    expect(names).toEqual(["b", "bb", "c"]);
  });

  test.each<[Record<string, string>, string]>([
    [{ resourceVersionMatch: "Exact" }, "resourceVersionMatch is forbidden unless resourceVersion is provided"],
    [
      { resourceVersionMatch: "NotOlderThan", resourceVersion: "1", continue: "x" },
      "resourceVersionMatch is forbidden when continue is provided",
    ],
    [
      { resourceVersionMatch: "Exact", resourceVersion: "0" },
      'resourceVersionMatch "exact" is forbidden for resourceVersion "0"',
    ],
    [
      { resourceVersionMatch: "Newest", resourceVersion: "1" },
      'resourceVersionMatch: Unsupported value: "Newest": supported values: "", "Exact", "NotOlderThan"',
    ],
    [{ sendInitialEvents: "true" }, "sendInitialEvents: Forbidden: sendInitialEvents is forbidden for list"],
    [{ continue: "x", resourceVersion: "5" }, "specifying resource version is not allowed when using continue"],
    [{ continue: "e30" }, "continue key is not valid: server does not recognize this encoded version"],
    [{ resourceVersionMatch: "Exact", resourceVersion: "999" }, "Too large resource version: 999, current: 2"],
  ])("with %j is rejected", async (query, message) => {
    const cluster = await TestCluster.started();
    expect((await rejectionOf(cluster.list("configmaps", query))).message).toContain(message);
  });

  test("with a limit and a resourceVersion is served at exactly that revision", async () => {
    const cluster = await TestCluster.started();
    const first = await cluster.create("configmaps", configMap("a"));
    await cluster.create("configmaps", configMap("b"));
    const resourceVersion = String(valueAt(first, "metadata.resourceVersion"));
    expect(await cluster.list("configmaps", { resourceVersion, limit: "5" })).toHaveLength(1);
    expect(await cluster.list("configmaps", { resourceVersion })).toHaveLength(2);
  });

  test("filters by labels and fields, also with a limit", async () => {
    const cluster = await TestCluster.started();
    for (const [at, name] of ["a", "b", "c", "d"].entries())
      await cluster.create("configmaps", { metadata: { name, labels: { odd: String(at % 2) } } });
    const names = async (query: Record<string, string>) =>
      (await cluster.list("configmaps", query)).map((item) => valueAt(item, "metadata.name"));
    expect(await names({ labelSelector: "odd=1" })).toEqual(["b", "d"]);
    expect(await names({ labelSelector: "odd=1", limit: "1" })).toEqual(["b"]);
    expect(await names({ fieldSelector: "metadata.name!=a,metadata.name!=c" })).toEqual(["b", "d"]);
    expect(await names({ fieldSelector: "metadata.name=c" })).toEqual(["c"]);
    expect((await rejectionOf(cluster.list("configmaps", { fieldSelector: "spec.x=1" }))).code).toBe(400);
    expect((await rejectionOf(cluster.list("configmaps", { labelSelector: "a in" }))).code).toBe(400);
  });

  test("serves an exact past revision, and rejects a future revision", async () => {
    const cluster = await TestCluster.started();
    const { resourceVersion } = {
      resourceVersion: String(valueAt(await cluster.create("configmaps", configMap("a")), "metadata.resourceVersion")),
    };
    await cluster.create("configmaps", configMap("b"));
    expect(await cluster.list("configmaps", { resourceVersion, resourceVersionMatch: "Exact" })).toHaveLength(1);
    expect(await cluster.list("configmaps", { resourceVersion, resourceVersionMatch: "NotOlderThan" })).toHaveLength(2);
    const error = await rejectionOf(cluster.list("configmaps", { resourceVersion: "999" }));
    expect([error.code, error.message]).toEqual([504, "Too large resource version: 999, current: 4"]);
  });

  test("works across all namespaces", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("namespaces", { metadata: { name: "shop" } });
    await cluster.create("configmaps", configMap("a"));
    await cluster.create("configmaps", configMap("b"), { namespace: "shop" });
    expect(await cluster.list("configmaps", {}, { namespace: undefined })).toHaveLength(2);
    expect(await cluster.list("configmaps", {}, { namespace: "shop" })).toHaveLength(1);
  });
});

describe("authorization", () => {
  test("users without permission are rejected with Kubernetes' message", async () => {
    const cluster = await TestCluster.started();
    const identity = { name: "jane", groups: ["system:authenticated"] };
    const error = await rejectionOf(cluster.list("pods", {}, { identity }));
    expect([error.code, error.message]).toEqual([
      403,
      'pods is forbidden: User "jane" cannot list resource "pods" in API group "" in the namespace "default"',
    ]);
    const clusterScopeError = await rejectionOf(cluster.list("deployments", {}, { identity, namespace: undefined }));
    expect(clusterScopeError.message).toBe(
      'deployments.apps is forbidden: User "jane" cannot list resource "deployments" in API group "apps" at the cluster scope',
    );
    for (const name of ["system:anonymous", "system:serviceaccount:default:default"])
      expect((await rejectionOf(cluster.get("pods", "web", { identity: { name, groups: [] } }))).code).toBe(403);
    expect(await cluster.list("pods", {}, { identity: admin })).toEqual([]);
  });

  test("an unknown resource is 404", async () => {
    const cluster = await TestCluster.started();
    const request = cluster.buildRequest("get", "pods", { name: "x" });
    const error = await rejectionOf(
      cluster.core.call({ ...request, resource: { group: "", version: "v1", plural: "pots" } }),
    );
    expect([error.code, error.message]).toEqual([404, "the server could not find the requested resource"]);
  });
});

describe("a cluster restore", () => {
  const podSpec = (node: string, command: string) => ({
    restartPolicy: "Never",
    nodeSelector: { "kubernetes.io/hostname": node },
    containers: [{ name: "a", image: "a", command: [command] }],
  });

  test.each<[string, (spec: object) => object]>([
    ["pods", (spec) => ({ spec })],
    ["jobs", (spec) => ({ spec: { template: { spec } } })],
    ["controllerrevisions", (spec) => ({ revision: 1, data: { spec: { template: { spec } } } })],
  ])("can change the node of %s, but no other immutable field", async (plural, around) => {
    const cluster = await TestCluster.started();
    await cluster.create(plural, { metadata: { name: "a" }, ...around(podSpec("n1", "run")) });
    const patch = (spec: object, identity = restoreIdentity) =>
      cluster.patch(plural, "a", "application/merge-patch+json", around(spec), { identity });
    const { nodeSelector } = podSpec("n2", "run");
    expect((await rejectionOf(patch({ nodeSelector }, admin))).code).toBe(422);
    expect((await rejectionOf(patch(podSpec("n2", "other")))).code).toBe(422);
    await patch({ nodeSelector });
  });
});

test("a deletion's grace period overrides a pod's grace period of zero", async () => {
  const cluster = await TestCluster.started();
  const spec = { nodeName: "n1", terminationGracePeriodSeconds: 0, containers: [{ name: "c", image: "i" }] };
  await cluster.create("pods", { metadata: { name: "web" }, spec });
  await cluster.delete("pods", "web", { gracePeriodSeconds: 60 });
  await cluster.delete("pods", "web");
  expect(valueAt(await cluster.get("pods", "web"), "metadata")).toMatchObject({
    deletionGracePeriodSeconds: 60,
    generation: 2,
  });
});

test("a stored template's pod with an invalid hostnameOverride can be created, updated and deleted", async () => {
  const cluster = await TestCluster.started();
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "ReplicaSet", name: "web", uid: "1", controller: true }];
  const spec = { hostnameOverride: "Not_Valid", hostNetwork: true, containers: [{ name: "c", image: "i" }] };
  const pod = await cluster.create("pods", { metadata: { name: "web", ownerReferences }, spec });
  const updated = await cluster.update("pods", "web", {
    ...structuredClone(pod),
    metadata: { name: "web", labels: { a: "b" } },
  });
  expect(valueAt(updated, "metadata.labels.a")).toBe("b");
  await cluster.delete("pods", "web");
});
