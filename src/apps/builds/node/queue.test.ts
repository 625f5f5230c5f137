/**
 * Tests a node's build queue with fake builders in virtual time. For tests with real builders, see
 * test/e2e/builds.test.ts.
 */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { sleep } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import { tarEnd, tarHeader } from "../../../lib/tar.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import type { BuilderJob } from "../operations.ts";
import { type BuildOutcome, BuildSpec } from "../protocol.ts";
import type { Builder } from "./builder.ts";
import { BuildQueue } from "./queue.ts";

const gibibyte = 1024 ** 3;
const log: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => log };
const archive = Buffer.concat([tarHeader({ path: "context", type: "directory", mode: 0o755, size: 0 }), tarEnd]);
const contextPiece = { offset: 0, data: gzipSync(archive).toString("base64"), isLast: true };

let clock: VirtualClock;
let queue: BuildQueue;
let free: { memoryBytes: number; diskBytes: number };
let caches: Set<string>;
let builders: Set<Builder>;
/** The function that completes each running build, by the build's name. */
let buildFinishers: Map<string, () => void>;
let isCacheDamaged: boolean;
let startCount: number;
/** How long it takes to remove a builder. */
let removalMs: number;
let pruneMs: number;
let finishedPrunes: number;
/** The digests of the images on the node and in the cache, by tag. */
let nodeImages: Map<string, string>;
let cachedImages: Map<string, string>;

function fakeBuilder(): Builder {
  const removed = Promise.withResolvers<undefined>();
  const builder: Builder = {
    unpack: async (chunks) => void (await Array.fromAsync(chunks)),
    ready: () => (isCacheDamaged ? Promise.reject(new Error("invalid database")) : Promise.resolve()),
    imageDigest: async (tag) => cachedImages.get(tag),
    imageTags: async () => [...cachedImages.keys()],
    removeImage: async (tag) => void cachedImages.delete(tag),
    loadImage: async () => {},
    build({ name }) {
      const finished = new Promise<void>((resolve) => buildFinishers.set(name, resolve));
      const result = { digest: "a".repeat(64), architecture: "amd64", sizeBytes: 1, ports: [], volumes: [] };
      return Promise.race([finished.then(() => result), removed.promise]).finally(() => buildFinishers.delete(name));
    },
    exportBuiltImage: () => Promise.reject(new Error("the node has the image already")),
    async prune() {
      await sleep(clock, pruneMs);
      if (builders.has(builder)) finishedPrunes++;
    },
    wasOomKilled: async () => false,
    async remove() {
      if (removalMs > 0) await sleep(clock, removalMs);
      builders.delete(builder);
      removed.resolve(undefined);
    },
  };
  builders.add(builder);
  startCount++;
  return builder;
}

beforeEach(() => {
  clock = new VirtualClock();
  startCount = 0;
  [removalMs, pruneMs, finishedPrunes] = [0, 0, 0];
  [nodeImages, cachedImages] = [new Map(), new Map()];
  free = { memoryBytes: gibibyte, diskBytes: 10 * gibibyte };
  [caches, builders, buildFinishers, isCacheDamaged] = [new Set(), new Set(), new Map(), false];
  queue = new BuildQueue({
    nodeName: "n1",
    settings: { memoryBytes: undefined, timeoutMs: 120_000, cacheBytes: gibibyte },
    builderHost: { whyCannotBuild: async () => undefined, start: async () => fakeBuilder() },
    caches: {
      open: async (uid) => caches.add(uid) && uid,
      delete: async (uid) => void caches.delete(uid),
      deleteAll: async () => [...caches].map((uid) => caches.delete(uid)).length > 0,
      trim: async () => {},
    },
    runtime: {
      imageStatus: async (id) => ({ id, tags: [], sizeBytes: 1, user: "" }),
      imageAccounts: async () => ({ passwd: "", group: "" }),
      loadMissingLayers: async () => {},
    },
    onStoring() {},
    images: {
      offer: async (tag) =>
        nodeImages.has(tag) ? { id: tag, tag, content: nodeImages.get(tag), isPublic: false } : undefined,
      archive: async () => undefined,
      fetch: async () => undefined,
    },
    clock,
    log,
    measureResources: async () => ({
      thresholds: [],
      memoryBytes: 2 * gibibyte,
      availableMemoryBytes: free.memoryBytes,
      swapRoomBytes: 0,
      nodefs: { sizeBytes: 20 * gibibyte, freeBytes: 0, availableBytes: free.diskBytes, inodes: 0, freeInodes: 0 },
      imagefs: undefined,
    }),
  });
});

afterEach(() => clock.runUntil(() => builders.size === 0, 10_000));

interface StartOptions {
  readonly namespace?: string;
  readonly key?: string;
  readonly uploadsContext?: boolean;
}

function start(name: string, { namespace = "shop", key, uploadsContext = true }: StartOptions = {}) {
  const clientConnection = new AbortController();
  const spec = BuildSpec.parse({ name, key, dockerfile: "" });
  const job = { id: name, user: "ann", namespace, namespaceUid: namespace, spec, deniedAddresses: [] };
  const outcome = queue.run(job, {
    signal: clientConnection.signal,
    report: ({ type }) => void (type === "upload" && uploadsContext && queue.writeContextPiece(job, contextPiece)),
  });
  const outcomeName = (result: BuildOutcome) => ("built" in result ? "Built" : result.failure.reason);
  return { job, clientConnection, waitForOutcome: async () => outcomeName(await clock.complete(outcome, 600_000)) };
}

const untilRunning = (name: string) => clock.runUntil(() => buildFinishers.has(name), 10_000);

async function finish(name: string): Promise<void> {
  await untilRunning(name);
  expect(builders.size).toBe(1);
  buildFinishers.get(name)?.();
}

test("runs builds one at a time, in order of arrival", async () => {
  const builds = ["a", "b", "c"].map((name) => start(name));
  for (const name of ["a", "b", "c"]) await finish(name);
  for (const build of builds) expect(await build.waitForOutcome()).toBe("Built");
});

test("a result does not wait for the cleanup, which the next build waits for and nobody interrupts", async () => {
  [pruneMs, removalMs] = [3000, 3000];
  const first = start("first", { key: "web" });
  await finish("first");
  expect(await first.waitForOutcome()).toBe("Built");
  expect([builders.size, finishedPrunes]).toEqual([1, 0]);
  first.clientConnection.abort();
  const second = start("second", { key: "web" });
  await finish("second");
  expect(finishedPrunes).toBe(1);
  expect(await second.waitForOutcome()).toBe("Built");
  const reclaimed = queue.reclaim("memory").then(() => builders.size);
  expect(await clock.complete(reclaimed, 10_000)).toBe(0);
});

test("a new build cancels running and queued builds with the same key, but only in its own namespace", async () => {
  const first = start("first", { key: "web" });
  await untilRunning("first");
  const foreign = start("foreign", { key: "web", namespace: "bank" });
  const second = start("second", { key: "web" });
  const third = start("third", { key: "web" });
  expect([await first.waitForOutcome(), await second.waitForOutcome()]).toEqual(["Superseded", "Superseded"]);
  for (const name of ["foreign", "third"]) await finish(name);
  expect([await foreign.waitForOutcome(), await third.waitForOutcome()]).toEqual(["Built", "Built"]);
});

test("removes the builder when the client disconnects, and keeps the cache", async () => {
  const build = start("web");
  await untilRunning("web");
  build.clientConnection.abort();
  await build.waitForOutcome();
  expect([...caches]).toEqual(["shop"]);
});

test("a build does not see cached copies of images that the node has replaced or deleted", async () => {
  nodeImages.set("current:1", "old").set("replaced:1", "new");
  cachedImages.set("current:1", "old").set("replaced:1", "old").set("deleted:1", "old");
  const build = start("web");
  await finish("web");
  expect([...cachedImages.keys()]).toEqual(["current:1"]);
  expect(await build.waitForOutcome()).toBe("Built");
});

test("stops a build at its time limit, which excludes the time in the queue", async () => {
  const slow = start("slow");
  const next = start("next");
  expect(await slow.waitForOutcome()).toBe("TimedOut");
  await clock.advance(100_000);
  await finish("next");
  expect(await next.waitForOutcome()).toBe("Built");
});

test("a stalled upload blocks the queue for only a minute", async () => {
  const startedMs = clock.monotonicMs();
  expect(await start("stalled", { uploadsContext: false }).waitForOutcome()).toBe("TimedOut");
  expect(clock.monotonicMs() - startedMs).toBe(60_000);
});

test("accepts a build context only from the build's own user and namespace", async () => {
  const build = start("web", { uploadsContext: false });
  await clock.advance(1000);
  for (const sender of [{ user: "bob" }, { namespace: "bank" }, { id: "other" }])
    await expect(queue.writeContextPiece({ ...build.job, ...sender }, contextPiece)).rejects.toMatchObject({
      code: 410,
    });
  await queue.writeContextPiece(build.job, { ...contextPiece, data: "AAAA" });
  expect(await build.waitForOutcome()).toBe("InvalidContext");
});

test("stops a build when the node runs low on memory", async () => {
  const build = start("web");
  await untilRunning("web");
  free.memoryBytes = 0;
  expect(await build.waitForOutcome()).toBe("OutOfMemory");
  expect(await start("next").waitForOutcome()).toBe("OutOfMemory");
});

test("stops a build that fills the disk, and deletes its cache", async () => {
  const build = start("web");
  await untilRunning("web");
  free.diskBytes = 0;
  expect(await build.waitForOutcome()).toBe("DiskFull");
  expect([...caches]).toEqual([]);
});

test("deletes the cache if the builder cannot start with it", async () => {
  isCacheDamaged = true;
  expect(await start("web").waitForOutcome()).toBe("BuilderFailed");
  expect([...caches]).toEqual([]);
});

test("the eviction manager can stop the running build, and then delete the caches", async () => {
  const build = start("web");
  await untilRunning("web");
  expect(await clock.complete(queue.reclaim("memory"), 1000)).toBe(true);
  expect(await build.waitForOutcome()).toBe("OutOfMemory");
  expect([await queue.reclaim("memory"), await queue.reclaim("disk"), await queue.reclaim("disk")]).toEqual([
    false,
    true,
    false,
  ]);
});

test.each(["memory", "disk"] as const)(
  "the eviction manager waits for a stopping build to free %s",
  async (resource) => {
    removalMs = 5000;
    const build = start("web");
    await untilRunning("web");
    free[`${resource}Bytes`] = 0;
    await clock.advance(1000);
    const result = queue.reclaim(resource).then((hasFreed) => ({ hasFreed, builders: builders.size }));
    expect(await clock.complete(result, 10_000)).toEqual({ hasFreed: true, builders: 0 });
    await build.waitForOutcome();
  },
);

test("one namespace cannot fill the queue", async () => {
  const builds = Array.from({ length: 12 }, (_, index) => start(`web${index}`));
  expect(await start("extra").waitForOutcome()).toBe("NoNode");
  expect((await queue.prepare("bank", undefined)).problem).toBeUndefined();
  for (const { clientConnection } of builds) clientConnection.abort();
  for (const build of builds) await build.waitForOutcome();
});

/** Starts a builder for the namespace "shop", and waits until the node has it or has declined. */
async function startEarly(settings: Partial<BuilderJob> = {}) {
  const call = new AbortController();
  const ended = queue.startEarly({ namespaceUid: "shop", deniedAddresses: [], ...settings }, call.signal);
  await clock.complete(sleep(clock, 100), 1000);
  return { call, ended };
}

async function finishBuild(name: string): Promise<void> {
  await clock.runUntil(() => buildFinishers.has(name), 1000);
  expect(builders.size).toBe(1);
  buildFinishers.get(name)?.();
}

test("a builder that was started early serves one build, which outlasts the early call", async () => {
  const { call, ended } = await startEarly();
  const first = start("first");
  const second = start("second");
  await clock.complete(ended, 100);
  call.abort();
  await clock.complete(sleep(clock, 20_000), 30_000);
  expect(startCount).toBe(1);
  await finishBuild("first");
  await finishBuild("second");
  expect([await first.waitForOutcome(), await second.waitForOutcome(), startCount]).toEqual(["Built", "Built", 2]);
});

test.each<[string, Partial<BuilderJob>]>([
  ["cache", { namespaceUid: "other" }],
  ["list of denied addresses", { deniedAddresses: ["192.0.2.1"] }],
  ["list of IPv6 addresses", { deniedIpv6Addresses: [] }],
  ["egress policy", { egress: { rules: ["return"], dnsProtocols: [] } }],
])("a build at once replaces an early builder that has another %s", async (_, settings) => {
  await startEarly(settings);
  const build = start("web");
  await finishBuild("web");
  expect([await build.waitForOutcome(), startCount]).toEqual(["Built", 2]);
});

test("a build replaces an early builder if it can now get more memory", async () => {
  free.memoryBytes = gibibyte / 2;
  await startEarly();
  free.memoryBytes = 2 * gibibyte;
  const build = start("web");
  await finishBuild("web");
  expect([await build.waitForOutcome(), startCount]).toEqual(["Built", 2]);
});

test("an early builder does not hide a damaged cache, or a shortage that has come up since its start", async () => {
  isCacheDamaged = true;
  await startEarly();
  expect([await start("web").waitForOutcome(), caches.size]).toEqual(["BuilderFailed", 0]);
  isCacheDamaged = false;
  await startEarly();
  expect(builders.size).toBe(1);
  free.diskBytes = 0;
  expect([await start("web").waitForOutcome(), builders.size]).toEqual(["DiskFull", 0]);
});

test.each<[string, (call: AbortController) => unknown]>([
  ["its call ends", (call) => call.abort()],
  ["it has waited for 10 s", () => clock.complete(sleep(clock, 9900), 10_000)],
  ["the node needs memory", async () => expect(await clock.complete(queue.reclaim("memory"), 100)).toBe(true)],
  ["the caches are deleted", () => clock.complete(queue.deleteCaches([]), 100)],
])("an early builder is removed when %s", async (_, act) => {
  const { call, ended } = await startEarly();
  expect(builders.size).toBe(1);
  await act(call);
  await clock.complete(ended, 100);
  expect(builders.size).toBe(0);
});

test("no builder starts early on a node that has little memory, a build or another early builder", async () => {
  free.memoryBytes = gibibyte / 4;
  await startEarly();
  expect(startCount).toBe(0);
  free.memoryBytes = gibibyte;
  await startEarly();
  await startEarly({ namespaceUid: "other" });
  const build = start("web");
  await clock.runUntil(() => buildFinishers.has("web"), 1000);
  await startEarly();
  await finishBuild("web");
  expect([await build.waitForOutcome(), startCount]).toEqual(["Built", 1]);
});
