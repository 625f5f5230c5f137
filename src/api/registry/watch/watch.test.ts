import { describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";

const configMap = (name: string, app: string, data: Record<string, string> = {}) => ({
  metadata: { name, labels: { app } },
  data,
});

describe("a watch", () => {
  test("without a resourceVersion sends the existing objects, then changes", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap("a", "x"));
    const watch = cluster.watch("configmaps");
    expect(await watch.nextSummaries(1)).toEqual(["ADDED a"]);
    const pending = watch.nextSummaries(3);
    await cluster.create("configmaps", configMap("b", "x"));
    await cluster.update("configmaps", "a", configMap("a", "x", { k: "v" }));
    await cluster.delete("configmaps", "b");
    expect(await pending).toEqual(["ADDED b", "MODIFIED a", "DELETED b"]);
    watch.abort();
    expect(await watch.next()).toBeUndefined();
  });

  test("from a resourceVersion sends later changes, from memory or from the store's history", async () => {
    const cluster = await TestCluster.started();
    const first = await cluster.create("configmaps", configMap("a", "x"));
    const resourceVersion = String(valueAt(first, "metadata.resourceVersion"));
    await cluster.create("configmaps", configMap("b", "x"));
    await cluster.delete("configmaps", "a");
    // The resource has not been watched yet, so this watch is served from the store.
    const watchFromStore = cluster.watch("configmaps", { resourceVersion });
    expect(await watchFromStore.nextSummaries(2)).toEqual(["ADDED b", "DELETED a"]);
    const later = await cluster.create("configmaps", configMap("c", "x"));
    expect(await watchFromStore.nextSummaries(1)).toEqual(["ADDED c"]);
    await cluster.create("configmaps", configMap("d", "x"));
    const watchFromMemory = cluster.watch("configmaps", {
      resourceVersion: String(valueAt(later, "metadata.resourceVersion")),
    });
    expect(await watchFromMemory.nextSummaries(1)).toEqual(["ADDED d"]);
  });

  test("returns the same object instance as get, and reports a deletion at the deletion's revision", async () => {
    const cluster = await TestCluster.started();
    const watch = cluster.watch("configmaps");
    const pending = watch.next();
    await cluster.create("configmaps", configMap("a", "x"));
    expect((await pending)?.object).toBe(await cluster.get("configmaps", "a"));
    await cluster.delete("configmaps", "a");
    const deleted = await watch.next();
    expect(deleted?.type).toBe("DELETED");
    expect(valueAt(deleted?.object, "metadata.resourceVersion")).toBe(String(cluster.store.revision));
    expect(valueAt(deleted?.object, "metadata.labels.app")).toBe("x");
  });

  test("with a selector sends ADDED when an object starts to match, and DELETED when it stops", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap("a", "x"));
    const watch = cluster.watch("configmaps", { labelSelector: "app=x" });
    expect(await watch.nextSummaries(1)).toEqual(["ADDED a"]);
    await cluster.update("configmaps", "a", configMap("a", "y"));
    await cluster.update("configmaps", "a", configMap("a", "z"));
    await cluster.update("configmaps", "a", configMap("a", "x"));
    await cluster.update("configmaps", "a", configMap("a", "x", { k: "v" }));
    const stoppedMatchingEvent = await watch.next();
    expect([stoppedMatchingEvent?.type, valueAt(stoppedMatchingEvent?.object, "metadata.labels.app")]).toEqual([
      "DELETED",
      "x",
    ]);
    expect(await watch.nextSummaries(2)).toEqual(["ADDED a", "MODIFIED a"]);
  });

  test("of one namespace or one name sends no other objects", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("namespaces", { metadata: { name: "shop" } });
    const namespaceWatch = cluster.watch("configmaps", {}, { namespace: "shop" });
    const nameWatch = cluster.watch("configmaps", { fieldSelector: "metadata.name=b" });
    const pending = [namespaceWatch.nextSummaries(1), nameWatch.nextSummaries(1)];
    await cluster.create("configmaps", configMap("a", "x"));
    await cluster.create("configmaps", configMap("b", "x"));
    await cluster.create("configmaps", configMap("c", "x"), { namespace: "shop" });
    expect(await Promise.all(pending)).toEqual([["ADDED c"], ["ADDED b"]]);
  });

  test("in the WatchList form marks the end of the initial events", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap("a", "x"));
    const watch = cluster.watch("configmaps", {
      sendInitialEvents: "true",
      resourceVersionMatch: "NotOlderThan",
      allowWatchBookmarks: "true",
    });
    expect(await watch.nextSummaries(1)).toEqual(["ADDED a"]);
    const bookmark = await watch.next();
    expect(bookmark).toEqual({
      type: "BOOKMARK",
      object: {
        kind: "ConfigMap",
        apiVersion: "v1",
        metadata: { resourceVersion: "3", annotations: { "k8s.io/initial-events-end": "true" } },
      },
    });
    const pending = watch.nextSummaries(1);
    await cluster.create("configmaps", configMap("b", "x"));
    expect(await pending).toEqual(["ADDED b"]);
  });

  test("sends a bookmark every minute with the current revision", async () => {
    const cluster = await TestCluster.started();
    const watch = cluster.watch("configmaps", { allowWatchBookmarks: "true", resourceVersion: "2" });
    const pending = watch.next();
    await cluster.create("secrets", { metadata: { name: "s" } });
    cluster.clock.advance(60_000);
    expect(await pending).toMatchObject({ type: "BOOKMARK", object: { metadata: { resourceVersion: "3" } } });
    const second = watch.next();
    cluster.clock.advance(60_000);
    expect((await second)?.type).toBe("BOOKMARK");
    watch.abort();
    await watch.next();
    expect(cluster.clock.pendingTimerCount).toBe(0);
  });

  test("ends after timeoutSeconds", async () => {
    const cluster = await TestCluster.started();
    const watch = cluster.watch("configmaps", { timeoutSeconds: "30", resourceVersion: "2" });
    const pending = watch.next();
    await Promise.resolve();
    cluster.clock.advance(30_000);
    expect(await pending).toBeUndefined();
  });

  test("can resume from a compacted revision only while its changes are retained in memory", async () => {
    const cluster = await TestCluster.started();
    const first = await cluster.create("configmaps", configMap("a", "x"));
    const resourceVersion = String(valueAt(first, "metadata.resourceVersion"));
    const live = cluster.watch("configmaps");
    await live.nextSummaries(1);
    for (const name of ["b", "c"]) await cluster.create("configmaps", configMap(name, "x"));
    await live.nextSummaries(2);
    await cluster.store.compact(cluster.store.revision);
    expect(await cluster.watch("configmaps", { resourceVersion }).nextSummaries(1)).toEqual(["ADDED b"]);
    // Changes stay in memory for at most two retention periods of 75 seconds.
    for (let period = 0; period < 2; period++) await cluster.clock.advance(75_000);
    expect((await rejectionOf(cluster.watch("configmaps", { resourceVersion }).next())).code).toBe(410);
  });

  test("from a compacted revision fails with 410 Expired", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap("a", "x"));
    await cluster.store.compact(3);
    const error = await rejectionOf(cluster.watch("configmaps", { resourceVersion: "1" }).next());
    expect([error.code, error.reason, error.message]).toEqual([410, "Expired", "too old resource version: 1 (3)"]);
  });

  const updateRepeatedly = async (cluster: TestCluster, times: number) => {
    for (let at = 0; at < times; at++) await cluster.update("configmaps", "a", configMap("a", "x", { at: String(at) }));
  };

  test("receives all changes in order even if it is thousands of changes behind", async () => {
    const cluster = await TestCluster.started();
    const first = await cluster.create("configmaps", configMap("a", "x"));
    const earlyWatch = cluster.watch("configmaps");
    expect(await earlyWatch.nextSummaries(1)).toEqual(["ADDED a"]);
    await updateRepeatedly(cluster, 2_500);
    const resourceVersion = String(valueAt(first, "metadata.resourceVersion"));
    const lateWatch = cluster.watch("configmaps", { resourceVersion });
    for (const watch of [lateWatch, earlyWatch])
      for (let at = 0; at < 2_500; at++) expect(valueAt((await watch.next())?.object, "data.at")).toBe(String(at));
    const pending = Promise.all([lateWatch.nextSummaries(1), earlyWatch.nextSummaries(1)]);
    await cluster.delete("configmaps", "a");
    expect(await pending).toEqual([["DELETED a"], ["DELETED a"]]);
  });

  test("fails with 410 Expired if the history is compacted while its client is lagging", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap("a", "x"));
    const slow = cluster.watch("configmaps");
    expect(await slow.nextSummaries(1)).toEqual(["ADDED a"]);
    await updateRepeatedly(cluster, 2_500);
    await cluster.store.compact(cluster.store.revision);
    const error = await rejectionOf(
      (async () => {
        for (let at = 0; at < 2_500; at++) await slow.next();
      })(),
    );
    expect([error.code, error.reason]).toEqual([410, "Expired"]);
  });

  test("is dropped after 30 seconds without reads, and other watches are not affected", async () => {
    const cluster = await TestCluster.started();
    let drops = 0;
    const slow = cluster.watch("configmaps", { resourceVersion: "2" }, { onDropped: () => drops++ });
    const quick = cluster.watch("configmaps", { resourceVersion: "2" });
    const started = [slow.next(), quick.next()];
    await cluster.create("configmaps", configMap("a", "x"));
    await Promise.all(started);
    await updateRepeatedly(cluster, 600);
    for (let at = 0; at < 600; at++) await quick.next();
    expect(drops).toBe(0);
    cluster.clock.advance(30_000);
    expect(drops).toBe(1);
    const pending = quick.nextSummaries(1);
    await cluster.delete("configmaps", "a");
    expect(await pending).toEqual(["DELETED a"]);
    let remainingEvents = 0;
    while ((await slow.next()) !== undefined) remainingEvents++;
    expect(remainingEvents).toBe(500);
  });

  test("with an invalid query or without permission is rejected synchronously", async () => {
    const cluster = await TestCluster.started();
    expect(() => cluster.watch("configmaps", { labelSelector: "a in" })).toThrow("unable to parse requirement");
    expect(() => cluster.watch("configmaps", { sendInitialEvents: "true" })).toThrow(
      "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan",
    );
    expect(() => cluster.watch("pods", {}, { identity: { name: "jane", groups: [] } })).toThrow(
      'User "jane" cannot watch resource "pods"',
    );
  });

  test("ends with 503 when the store closes", async () => {
    const cluster = await TestCluster.started();
    const watch = cluster.watch("configmaps");
    const first = watch.next();
    await cluster.create("configmaps", configMap("a", "x"));
    expect((await first)?.type).toBe("ADDED");
    const pending = rejectionOf(watch.next());
    await cluster.store.close();
    expect((await pending).code).toBe(503);
  });
});
