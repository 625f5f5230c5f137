import { expect, test } from "bun:test";
import type { Log } from "../env/log.ts";
import { configMapKind } from "../kinds/core/config_map.ts";
import { eventKind } from "../kinds/core/event.ts";
import { mutableCopy } from "../kinds/kind.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { FakeApi } from "../sim/fake_api.ts";
import { type Simulation, simulate } from "../sim/simulation.ts";
import { Client } from "./client.ts";
import { runController } from "./controller.ts";
import { EventRecorder } from "./events.ts";
import { Informer } from "./informer.ts";
import { Informers } from "./informers.ts";
import { keyOf } from "./object.ts";
import { WorkQueue } from "./workqueue.ts";

function setUp(sim: Simulation) {
  const api = new FakeApi(sim.clock, sim.random);
  const client = new Client(api);
  return { api, client, ...sim };
}

const configMap = (name: string, value = "1") => ({ metadata: { namespace: "default", name }, data: { value } });

test("a client creates, reads, updates and deletes objects", () =>
  simulate(1, async (sim) => {
    const { client } = setUp(sim);
    const created = await client.create(configMapKind, configMap("a"));
    expect(created.metadata.uid).toHaveLength(36);
    expect((await client.list(configMapKind, { namespace: "default" })).items).toHaveLength(1);
    const copy = mutableCopy(created);
    copy.data = { value: "2" };
    const updated = await client.update(configMapKind, copy);
    expect(updated.data).toEqual({ value: "2" });
    await expect(client.update(configMapKind, mutableCopy(created))).rejects.toMatchObject({ reason: "Conflict" });
    await client.patch(configMapKind, { namespace: "default", name: "a" }, "application/merge-patch+json", {
      data: { more: "3" },
    });
    expect((await client.get(configMapKind, { namespace: "default", name: "a" })).data).toEqual({
      value: "2",
      more: "3",
    });
    await client.delete(configMapKind, { namespace: "default", name: "a" });
    await expect(client.get(configMapKind, { namespace: "default", name: "a" })).rejects.toMatchObject({ code: 404 });
  }));

test("an informer stays in sync across dropped watches and compaction", () =>
  simulate(2, async (sim) => {
    const { client, api, clock } = setUp(sim);
    await client.create(configMapKind, configMap("old"));
    const informer = new Informer(configMapKind, { ...sim, client });
    informer.addIndex("value", (object) => [object.data?.value ?? ""]);
    const handlerCalls: string[] = [];
    informer.on({
      add: (object) => handlerCalls.push(`+${object.metadata.name}`),
      update: (object, old) => handlerCalls.push(`~${object.metadata.name} ${old.data?.value}>${object.data?.value}`),
      delete: (object) => handlerCalls.push(`-${object.metadata.name}`),
    });
    informer.run(sim.signal);
    await clock.complete(informer.synced, 1000);
    expect(handlerCalls).toEqual(["+old"]);

    const { metadata } = await client.create(configMapKind, configMap("new"));
    await clock.advance(1);
    await client.update(configMapKind, {
      metadata: mutableCopy(metadata),
      data: { value: "2" },
    });
    await clock.advance(1);
    expect(handlerCalls.splice(0)).toEqual(["+old", "+new", "~new 1>2"]);
    expect(informer.byIndex("value", "2").map(keyOf)).toEqual(["default/new"]);
    expect(informer.byIndex("value", "1").map(keyOf)).toEqual(["default/old"]);

    api.dropWatches();
    await client.create(configMapKind, configMap("while-broken"));
    await clock.runUntil(() => handlerCalls.length > 0, 10_000);
    expect(handlerCalls.splice(0)).toEqual(["+while-broken"]);

    api.dropWatches();
    await client.delete(configMapKind, { namespace: "default", name: "old" });
    await client.create(configMapKind, configMap("unseen"));
    api.compact();
    await clock.runUntil(() => handlerCalls.length > 1, 10_000);
    expect(handlerCalls.splice(0).sort()).toEqual(["+unseen", "-old"]);
    expect(informer.list().map(keyOf)).toEqual(["default/new", "default/unseen", "default/while-broken"]);
    expect(api.calls.filter((call) => call.startsWith("list"))).toHaveLength(2);
  }));

test("an informer retries with back-off while the server is unavailable", () =>
  simulate(3, async (sim) => {
    const { client, api, clock } = setUp(sim);
    api.intercept = () => {
      throw new StatusError(503, "ServiceUnavailable", "away");
    };
    const informers = new Informers({ ...sim, client });
    const informer = informers.of(configMapKind);
    expect(informers.of(configMapKind)).toBe(informer);
    informers.start(sim.signal);
    await clock.advance(60_000);
    expect(informer.hasSynced).toBe(false);
    const tries = api.calls.length;
    expect(tries).toBeGreaterThan(4);
    expect(tries).toBeLessThan(12);
    api.intercept = undefined;
    await clock.complete(informers.synced(), 70_000);
  }));

test("a work queue gives each key to one worker at a time, and deduplicates keys", () =>
  simulate(4, async ({ clock }) => {
    const queue = new WorkQueue(clock);
    queue.add("a");
    queue.add("b");
    queue.add("a");
    expect([await queue.next(), await queue.next()]).toEqual(["a", "b"]);
    queue.add("a");
    expect(queue.length).toBe(0);
    queue.done("a");
    expect(await queue.next()).toBe("a");
    const waiting = queue.next();
    queue.addAfter("late", 100);
    queue.addAfter("late", 50);
    queue.addAfter("late", 500);
    expect(await clock.complete(waiting, 60)).toBe("late");
    await clock.advance(1000);
    expect(queue.length).toBe(0);
    const last = queue.next();
    queue.shutDown();
    expect(await last).toBeUndefined();
    queue.add("after");
    expect(await queue.next()).toBeUndefined();
  }));

test("a controller logs a warning when a reconcile fails, but not in a terminating namespace", () =>
  simulate(5, async (sim) => {
    const queue = new WorkQueue(sim.clock);
    const warnings: unknown[] = [];
    const warn = (_: string, fields?: object) => void warnings.push(fields);
    const log: Log = { debug() {}, info() {}, warn, error() {}, with: () => log };
    const causes = [{ reason: "NamespaceTerminating", message: "", field: "metadata.namespace" }];
    const reconcile = async (key: string) => {
      throw new StatusError(403, "Forbidden", "no", key === "terminating" ? { causes } : {});
    };
    runController({ ...sim, log, name: "test", queue, synced: [], reconcile }, sim.signal);
    for (const key of ["terminating", "refused"]) queue.add(key);
    await sim.clock.advance(4);
    expect(warnings).toEqual([{ key: "refused", error: "no" }]);
  }));

test("a controller retries with exponential back-off, and treats NotFound as success", () =>
  simulate(5, async (sim) => {
    const { clock } = sim;
    const queue = new WorkQueue(clock);
    const attempts: string[] = [];
    let failures = 6;
    runController(
      {
        ...sim,
        name: "test",
        queue,
        synced: [],
        workers: 2,
        async reconcile(key) {
          attempts.push(`${key}@${clock.monotonicMs()}`);
          if (key === "gone") throw new StatusError(404, "NotFound", "no more");
          if (key === "flaky" && failures-- > 0) throw new Error("not yet");
          return key === "again" ? { requeueAfterMs: 1000 } : undefined;
        },
      },
      sim.signal,
    );
    for (const key of ["gone", "flaky"]) queue.add(key);
    await clock.advance(10_000);
    expect(attempts).toEqual(["gone@0", "flaky@0", ...[5, 15, 35, 75, 155, 315].map((ms) => `flaky@${ms}`)]);
    attempts.length = 0;
    queue.add("again");
    await clock.advance(2500);
    expect(attempts).toEqual(["again@10000", "again@11000", "again@12000"]);
  }));

test("the event recorder counts repeats, combines similar events and applies a rate limit", () =>
  simulate(6, async (sim) => {
    const { client, clock } = setUp(sim);
    const recorder = new EventRecorder({ ...sim, client, component: "tester" });
    const subject = await client.create(configMapKind, configMap("a"));
    recorder.report(subject, "Normal", "Tested", "all is well");
    await clock.advance(5000);
    recorder.report(subject, "Normal", "Tested", "all is well");
    recorder.report(subject, "Warning", "Failed", "all is lost");
    await clock.complete(recorder.flushed(), 1000);
    const { items } = await client.list(eventKind, { namespace: "default" });
    expect(
      items.map(({ reason, count, firstTimestamp, lastTimestamp }) => [reason, count, firstTimestamp, lastTimestamp]),
    ).toEqual([
      ["Tested", 2, "2026-01-01T00:00:00Z", "2026-01-01T00:00:05Z"],
      ["Failed", 1, "2026-01-01T00:00:05Z", "2026-01-01T00:00:05Z"],
    ]);
    for (let n = 0; n < 100; n++) recorder.report(subject, "Normal", "Flood", `number ${n}`);
    await clock.complete(recorder.flushed(), 1000);
    const flood = (await client.list(eventKind, { namespace: "default" })).items.slice(2);
    expect(flood.map(({ message, count }) => `${message} x${count}`)).toEqual([
      ...[0, 1, 2, 3, 4, 5, 6, 7, 8].map((n) => `number ${n} x1`),
      "(combined from similar events): number 21 x13",
    ]);
  }));
