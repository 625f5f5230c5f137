import { describe, expect, test } from "bun:test";
import { type AnyKind, defineKind, type Versions } from "../../kinds/kind.ts";
import { ObjectMeta } from "../../kinds/meta/meta.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import { type Infer, message, optional, string } from "../../kinds/schema.ts";
import { admin, rejectionOf, TestCluster, valueAt } from "./cluster.test_support.ts";

const viaCoreGroup = { resource: { group: "", version: "v1", plural: "events" } };
const viaEventsGroup = { resource: { group: "events.k8s.io", version: "v1", plural: "events" } };
const newEvent = {
  metadata: { name: "web.1" },
  regarding: { kind: "Pod", name: "web", namespace: "default" },
  eventTime: "2026-11-23T21:00:00.000000Z",
  note: "hello",
  reason: "Greeting",
  action: "Greet",
  type: "Normal",
  reportingController: "example.com/x",
  reportingInstance: "x-1",
};

/** A TestCluster whose requests can specify the group and version. */
class VersionedCluster extends TestCluster {
  override buildRequest(...args: Parameters<TestCluster["buildRequest"]>): ReturnType<TestCluster["buildRequest"]> {
    const request = super.buildRequest(...args);
    const resource = args[2]?.resource;
    return resource === undefined ? request : { ...request, resource };
  }
}

async function startVersionedCluster(
  options?: ConstructorParameters<typeof TestCluster>[0],
): Promise<VersionedCluster> {
  const cluster = new VersionedCluster(options);
  await cluster.create("namespaces", { metadata: { name: "default" } }, { namespace: undefined });
  return cluster;
}

describe("an Event served by two groups", () => {
  test("can be written through one group and read through the other", async () => {
    const cluster = await startVersionedCluster();
    const created = await cluster.create("events", newEvent, viaEventsGroup);
    expect(created).toMatchObject({ apiVersion: "events.k8s.io/v1", note: "hello" });
    const seen = await cluster.get("events", "web.1", viaCoreGroup);
    expect(seen).toMatchObject({ apiVersion: "v1", message: "hello", involvedObject: { name: "web" } });
    expect(seen.metadata).toEqual(created.metadata);

    const patch = { series: { count: 2, lastObservedTime: "2026-11-23T21:01:00.000000Z" } };
    const patched = await cluster.patch("events", "web.1", "application/merge-patch+json", patch, viaEventsGroup);
    const again = await cluster.get("events", "web.1", viaCoreGroup);
    expect(again).toMatchObject(patch);
    expect(valueAt(again, "metadata.resourceVersion")).toBe(valueAt(patched, "metadata.resourceVersion"));
    expect(await cluster.list("events", { fieldSelector: "regarding.name=web" }, viaEventsGroup)).toHaveLength(1);
    expect(await cluster.list("events", { fieldSelector: "involvedObject.name=web" }, viaCoreGroup)).toHaveLength(1);

    await cluster.delete("events", "web.1", undefined, viaCoreGroup);
    const notFoundError = await rejectionOf(cluster.get("events", "web.1", viaEventsGroup));
    expect(notFoundError.message).toBe('events "web.1" not found');
  });

  test("is delivered to watches of both groups, each in its own version", async () => {
    const cluster = await startVersionedCluster();
    const watches = [viaCoreGroup, viaEventsGroup].map((via) => cluster.watch("events", {}, via));
    const first = watches.map((watch) => watch.next());
    await cluster.create("events", newEvent, viaEventsGroup);
    const [coreEvent, eventsGroupEvent] = await Promise.all(first);
    expect(coreEvent).toMatchObject({ type: "ADDED", object: { apiVersion: "v1", message: "hello" } });
    expect(eventsGroupEvent).toMatchObject({
      type: "ADDED",
      object: { apiVersion: "events.k8s.io/v1", note: "hello" },
    });
    const last = watches.map((watch) => watch.next());
    await cluster.delete("events", "web.1", undefined, viaCoreGroup);
    for (const event of await Promise.all(last)) expect(event?.type).toBe("DELETED");
    for (const watch of watches) watch.abort();
  });

  test("is validated by the rules of the API group that the client uses", async () => {
    const cluster = await startVersionedCluster();
    const minimalEvent = { metadata: { name: "old" }, involvedObject: { kind: "Pod", namespace: "default" } };
    await cluster.create("events", minimalEvent, viaCoreGroup);
    const error = await rejectionOf(
      cluster.create("events", { ...newEvent, eventTime: undefined, type: "Odd" }, viaEventsGroup),
    );
    expect(error.details?.causes?.map(({ field }) => field)).toEqual(["eventTime", "type"]);
  });
});

describe("an autoscaler served in two versions", () => {
  const viaVersion = (version: string) => ({
    resource: { group: "autoscaling", version, plural: "horizontalpodautoscalers" },
  });
  const plural = "horizontalpodautoscalers";
  const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
  const metrics = [
    { type: "Pods", pods: { metric: { name: "hits" }, target: { type: "AverageValue", averageValue: "1k" } } },
    { type: "Resource", resource: { name: "cpu", target: { type: "Utilization", averageUtilization: 70 } } },
  ];
  const status = {
    currentReplicas: 1,
    desiredReplicas: 2,
    conditions: [{ type: "AbleToScale", status: "True", lastTransitionTime: "2026-11-23T21:00:00Z" }],
  };

  test("a v1 client that omits the round-trip annotations does not erase the metrics (status update) or the status (spec update)", async () => {
    const cluster = await startVersionedCluster();
    const spec = { scaleTargetRef, maxReplicas: 5, metrics };
    const created = await cluster.create(plural, { metadata: { name: "web" }, spec }, viaVersion("v2"));
    await cluster.update(
      plural,
      "web",
      { ...created, metadata: { name: "web" }, status },
      { ...viaVersion("v2"), subresource: "status" },
    );

    const withoutAnnotations = { metadata: { name: "web" }, status: { currentReplicas: 2, desiredReplicas: 2 } };
    await cluster.update(
      plural,
      "web",
      { ...withoutAnnotations, spec: { scaleTargetRef, maxReplicas: 5 } },
      { ...viaVersion("v1"), subresource: "status" },
    );
    const stored = await cluster.get(plural, "web", viaVersion("v2"));
    expect(stored).toMatchObject({ spec: { metrics }, status: { currentReplicas: 2 } });

    await cluster.update(plural, "web", { metadata: { name: "web" }, status, spec }, viaVersion("v2"));
    await cluster.update(
      plural,
      "web",
      { ...created, metadata: { name: "web" }, status },
      { ...viaVersion("v2"), subresource: "status" },
    );
    const changed = {
      metadata: { name: "web" },
      spec: { scaleTargetRef, maxReplicas: 9, targetCPUUtilizationPercentage: 50 },
    };
    await cluster.update(plural, "web", changed, viaVersion("v1"));
    const updated = await cluster.get(plural, "web", viaVersion("v2"));
    expect(updated).toMatchObject({ spec: { maxReplicas: 9 }, status });
    expect(valueAt(updated, "spec.metrics")).toHaveLength(1);
  });
});

test("server-side apply detects a conflict between managers that set the same field through different API versions", async () => {
  const cluster = await startVersionedCluster();
  const plural = "horizontalpodautoscalers";
  const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
  const apply = (version: string, fieldManager: string, spec: object, force = "false") =>
    cluster.patch(
      plural,
      "web",
      "application/apply-patch+yaml",
      { apiVersion: `autoscaling/${version}`, kind: "HorizontalPodAutoscaler", metadata: { name: "web" }, spec },
      { resource: { group: "autoscaling", version, plural }, query: { fieldManager, force } },
    );
  await apply("v1", "old", { scaleTargetRef, maxReplicas: 5, targetCPUUtilizationPercentage: 70 });
  const target = { type: "Utilization", averageUtilization: 50 };
  const metrics = [{ type: "Resource", resource: { name: "cpu", target } }];
  const error = await rejectionOf(apply("v2", "new", { metrics }));
  expect(error.message).toBe('Apply failed with 1 conflict: conflict with "old": .spec.targetCPUUtilizationPercentage');

  const forced = await apply("v2", "new", { metrics }, "true");
  const entries = valueAt(forced, "metadata.managedFields");
  expect(entries).toEqual([
    expect.objectContaining({ manager: "new", apiVersion: "autoscaling/v2" }),
    expect.objectContaining({ manager: "old", apiVersion: "autoscaling/v1" }),
  ]);
  expect(JSON.stringify(entries)).not.toContain("targetCPU");
  expect(await cluster.get(plural, "web", { resource: { group: "autoscaling", version: "v1", plural } })).toMatchObject(
    {
      spec: { targetCPUUtilizationPercentage: 50, maxReplicas: 5 },
    },
  );
});

const Boat = message("example.com.Boat", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  colour: optional(2, string),
  hull: optional(3, string),
});

/**
 * Returns a registry with a test kind, Boat. Its field `colour` in v1 is named `hull` in v2. Conversion is
 * asynchronous, as with a webhook. The tests below pass "events" as the resource name, but that is only a placeholder:
 * `viaVersion` redirects each request to the boats resource.
 */
function registryWithBoats(storedVersion: string, beforeConversion: () => Promise<void>): KindRegistry {
  const versions: Versions = {
    group: "example.com",
    plural: "boats",
    storedVersion,
    async convert(objects, apiVersion) {
      await beforeConversion();
      return objects.map((object) => {
        const boat: Infer<typeof Boat> = structuredClone(object) as Infer<typeof Boat>;
        const paint = boat.colour ?? boat.hull;
        const fields = apiVersion === "example.com/v1" ? { colour: paint } : { hull: paint };
        return { apiVersion, kind: "Boat", metadata: boat.metadata, ...fields };
      });
    },
  };
  const kinds = ["v1", "v2"].map(
    (version): AnyKind =>
      defineKind<typeof Boat>({
        group: "example.com",
        version,
        kind: "Boat",
        plural: "boats",
        singular: "boat",
        namespaced: false,
        schema: Boat,
        versions,
        columns: [],
      }),
  );
  return new KindRegistry([...new TestCluster().kinds.kinds, ...kinds]);
}

const viaVersion = (version: string) => ({
  resource: { group: "example.com", version, plural: "boats" },
  namespace: undefined,
});

describe("a kind with asynchronous conversion", () => {
  test("delivers watch events in order, and never lets a bookmark overtake them", async () => {
    const pendingConversions: (() => void)[] = [];
    let defersConversion = false;
    const kinds = registryWithBoats("example.com/v2", () =>
      defersConversion ? new Promise((resolve) => pendingConversions.push(resolve)) : Promise.resolve(),
    );
    const cluster = await startVersionedCluster({ kinds });
    const watch = cluster.watch("events", { allowWatchBookmarks: "true" }, viaVersion("v1"));
    const first = watch.next();
    await cluster.create("events", { metadata: { name: "a" }, colour: "red" }, viaVersion("v1"));
    expect(await first).toMatchObject({ type: "ADDED", object: { colour: "red" } });

    defersConversion = true;
    const written = ["b", "c"].map((name) =>
      cluster.create("events", { metadata: { name }, hull: name }, viaVersion("v2")),
    );
    const next = watch.next();
    let done = false;
    const all = Promise.all(written).then(() => {
      done = true;
    });
    while (!done) {
      // Complete the newest conversion first, to test conversions that finish out of order.
      pendingConversions.pop()?.();
      await Promise.resolve();
    }
    await all;
    cluster.clock.advance(61_000);
    for (let tick = 0; tick < 100; tick++) {
      pendingConversions.pop()?.();
      await Promise.resolve();
    }
    const seen = [await next, await watch.next(), await watch.next()];
    expect(seen.map((event) => event?.type)).toEqual(["ADDED", "ADDED", "BOOKMARK"]);
    const revisions = seen.map((event) => Number(valueAt(event?.object, "metadata.resourceVersion")));
    expect([...revisions].sort((a, b) => a - b)).toEqual(revisions);
    watch.abort();
  });

  test("returns the converter's error, and retries the conversion on the next request", async () => {
    let shouldFail = false;
    const failure = new StatusError(500, "InternalError", "conversion webhook failed");
    const kinds = registryWithBoats("example.com/v2", () => (shouldFail ? Promise.reject(failure) : Promise.resolve()));
    const cluster = await startVersionedCluster({ kinds });
    await cluster.create("events", { metadata: { name: "a" }, colour: "red" }, viaVersion("v2"));
    shouldFail = true;
    expect((await rejectionOf(cluster.get("events", "a", viaVersion("v1")))).message).toBe("conversion webhook failed");
    shouldFail = false;
    expect(await cluster.get("events", "a", viaVersion("v1"))).toMatchObject({ apiVersion: "example.com/v1" });
  });

  test("is rewritten in the new storage version by a no-op update", async () => {
    const oldCluster = await startVersionedCluster({
      kinds: registryWithBoats("example.com/v1", () => Promise.resolve()),
    });
    await oldCluster.create("events", { metadata: { name: "a" }, colour: "red" }, viaVersion("v1"));
    const newCluster = new VersionedCluster({
      store: oldCluster.store,
      kinds: registryWithBoats("example.com/v2", () => Promise.resolve()),
    });
    const object = await newCluster.get("events", "a", viaVersion("v1"));
    const { writes } = oldCluster.store;
    await newCluster.update("events", "a", object, viaVersion("v1"));
    expect(oldCluster.store.writes).toBe(writes + 1);
    await newCluster.update("events", "a", await newCluster.get("events", "a", viaVersion("v1")), viaVersion("v1"));
    expect(oldCluster.store.writes).toBe(writes + 1);
  });
});

test("a MutatingAdmissionPolicy created as v1 is stored as v1beta1, so that older releases can read it", async () => {
  const cluster = await TestCluster.started();
  const group = "admissionregistration.k8s.io";
  const plural = "mutatingadmissionpolicies";
  const create = (expression: string) => {
    const resourceRules = [{ operations: ["CREATE"], apiGroups: [""], apiVersions: ["v1"], resources: ["configmaps"] }];
    const mutations = [{ patchType: "ApplyConfiguration", applyConfiguration: { expression } }];
    const spec = { matchConstraints: { resourceRules }, reinvocationPolicy: "Never", mutations };
    const body = { metadata: { name: "p" }, spec };
    return cluster.core.call({
      identity: admin,
      verb: "create",
      resource: { group, version: "v1", plural },
      query: {},
      body,
    });
  };
  await expect(create("Object{")).rejects.toMatchObject({ code: 422 });
  const { object } = await create("Object{data: {'a': 'b'}}");
  expect(object).toMatchObject({ apiVersion: `${group}/v1` });
  const { kvs } = await cluster.store.range({ key: new TextEncoder().encode(`/registry/${group}/${plural}/p`) });
  // The first byte of a stored value is the format version.
  expect(JSON.parse(new TextDecoder().decode(kvs[0]?.value.subarray(1))).apiVersion).toBe(`${group}/v1beta1`);
  const body = { metadata: { name: "p" }, spec: { policyName: "p" } };
  const resource = { group, version: "v1", plural: "mutatingadmissionpolicybindings" };
  await cluster.core.call({ identity: admin, verb: "create", resource, query: {}, body });
  expect(await cluster.create("configmaps", { metadata: { name: "c" } })).toMatchObject({ data: { a: "b" } });
});
