import { expect, test } from "bun:test";
import { appDates } from "../../apps/model/releases/app_dates.ts";
import type { Client } from "../../client/client.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { silentLog } from "../../proxy/dataplane/http/ingress_proxy.test_support.ts";
import { durationBucketOf, type RequestCounts } from "../../proxy/request_counts.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import type { AppSeriesQuery } from "../../wherry_api/metrics/app_series.ts";
import type { DomainCheck } from "../../wherry_api/networking/checks.ts";
import { readAppSeries, type SeriesSources } from "./cluster_series.ts";
import { NodeSeries } from "./node_series.ts";
import { recentRequestsOperation, type SeriesSelection } from "./operations.ts";
import { dayMs, hourMs, minuteMs } from "./rows.ts";
import { SeriesFiles } from "./series_files.ts";
import { isUnusual, usualRateOf, VisitorErrors } from "./visitor_errors.ts";

const podOf = (app: string, service: string, restartCount = 0, createdMs = 0) => ({
  metadata: {
    creationTimestamp: new Date(createdMs).toISOString(),
    namespace: app,
    name: `${service}-abc-x`,
    uid: `${app}/${service}`,
    labels: { "compose.wherry.io/project": app, "pod-template-hash": "abc" },
    ownerReferences: [{ kind: "ReplicaSet", name: `${service}-abc`, controller: true }],
  },
  status: { containerStatuses: [{ restartCount }] },
});

class TestNode {
  readonly disk = new SimulatedDisk({ random: new SeededRandom(1) });
  readonly #clock: VirtualClock;
  readonly #requests: RequestCounts[] = [];
  pods = [podOf("shop", "web")];
  isSilent = false;
  series!: NodeSeries;
  stop = async () => {};

  constructor(clock: VirtualClock) {
    this.#clock = clock;
    this.start();
  }

  start(): void {
    const clock = this.#clock;
    const abort = new AbortController();
    this.series = new NodeSeries({
      clock,
      log: silentLog,
      files: new SeriesFiles({ disk: this.disk, clock }, "/series"),
      takeRequests: async () => this.#requests.splice(0),
      pods: () => this.pods as unknown as Observed<Pod>[],
    });
    const running = this.series.run(abort.signal);
    this.stop = () => {
      abort.abort();
      return clock.complete(running, minuteMs);
    };
  }

  visit(
    requests: number,
    { serverErrors = 0, scanErrors = 0, durationMs = 10, app = "shop", name = "web" } = {},
  ): void {
    const counts = { requests, clientErrors: 0, serverErrors, durations: { [durationBucketOf(durationMs)]: requests } };
    this.#requests.push({ namespace: "shop", app, name, atMs: this.#clock.now(), scanErrors, ...counts });
  }

  use(usage = () => ({ cpuMillis: 100, memoryBytes: 1 << 20 })): void {
    this.series.recordUsage(
      this.pods.map(({ metadata: { namespace, name } }) => ({ namespace, pod: name, container: "c", ...usage() })),
    );
  }
}

function setUp() {
  const clock = new VirtualClock();
  const startMs = clock.now();
  const a = new TestNode(clock);
  const b = new TestNode(clock);
  const record = { name: "wherry-project.shop", creationTimestamp: new Date(startMs).toISOString() };
  const objects: Record<string, object[]> = {
    Node: ["a", "b"].map((name) => ({
      metadata: { name },
      status: { conditions: [{ type: "Ready", status: "True" }] },
    })),
    Service: [],
    Pod: [],
    Namespace: [{ metadata: { ...record, name: "shop" } }],
    ConfigMap: [{ metadata: record }],
  };
  const call = async (name: string, operation: unknown, selection: SeriesSelection) => {
    const node = name === "a" ? a : b;
    if (node.isSilent) throw new Error("timeout");
    if (operation === recentRequestsOperation) return { rows: await node.series.recentRequests(undefined) };
    return { steps: await node.series.steps(selection, new AbortController().signal) };
  };
  const client = { list: async ({ kind }: { kind: string }) => ({ items: objects[kind] }) };
  const apps = appDates({ client: client as unknown as Client, clock });
  const sources = { clock, client, nodeRpc: { call }, apps } as unknown as SeriesSources;
  const read = (lengthMs: number, query: Partial<AppSeriesQuery> = {}) =>
    clock.complete(
      readAppSeries(sources, { namespace: "shop", app: "shop", fromMs: startMs, toMs: startMs + lengthMs, ...query }),
      minuteMs,
    );
  return { clock, a, b, record, read, sources };
}

test("the nodes' requests, errors and latencies are merged, and a node that does not answer is named", async () => {
  const { clock, a, b, read } = setUp();
  a.visit(90);
  b.visit(10, { serverErrors: 10, durationMs: 4000 });
  b.visit(5, { app: "blog" });
  await clock.advance(2 * minuteMs);
  a.visit(7, { name: "api" });
  expect(await read(3 * minuteMs)).toMatchObject({
    requests: [100, 0, 7],
    serverErrors: [10, 0, 0],
    medianMs: [11, null, 11],
    p95Ms: [3900, null, 11],
    silent: [],
  });
  expect((await read(3 * minuteMs, { names: ["api"] })).requests).toEqual([0, 0, 7]);
  expect((await read(minuteMs, { app: undefined })).requests).toEqual([105]);
  b.isSilent = true;
  expect(await read(minuteMs)).toMatchObject({ requests: [90], silent: ["b"] });
});

test("the usage of replicas adds up, but not that of an app that has moved", async () => {
  const { clock, a, b, read } = setUp();
  for (let minute = 0; minute < 120; minute++) {
    if (minute === 70) a.pods = [podOf("shop", "web", 2)];
    if (minute < 90) a.use();
    if (minute < 60 || minute >= 90) b.use();
    await clock.advance(minuteMs);
  }
  expect(await read(3 * hourMs, { stepMinutes: 60, names: ["web"] })).toMatchObject({
    cpuMillis: [200, 100, null],
    memoryBytes: [2 << 20, 1 << 20, null],
    restarts: [0, 2, 0],
  });
});

test("a restart counts at once, also that of a node's first pod, but not one from before the start", async () => {
  const { clock, a, read } = setUp();
  a.pods = [podOf("shop", "web", 1, clock.now()), podOf("shop", "db", 5)];
  expect((await read(minuteMs)).restarts).toEqual([1]);
  a.pods = [podOf("shop", "web", 1, clock.now()), podOf("shop", "db", 7)];
  expect((await read(minuteMs)).restarts).toEqual([3]);
});

test("minutes are kept for a week and hours for 90 days, across restarts", async () => {
  const { clock, a, b, read } = setUp();
  await b.stop();
  await clock.advance(90 * minuteMs);
  a.visit(57, { serverErrors: 57 });
  const restartAfter = async (downMs: number) => {
    await a.stop();
    await clock.advance(downMs);
    a.start();
    await clock.advance(10 * minuteMs);
  };
  await restartAfter(7 * dayMs);
  expect((await read(2 * hourMs)).serverErrors.indexOf(57)).toBe(90);
  await restartAfter(83 * dayMs);
  expect(await read(2 * hourMs)).toMatchObject({ stepMinutes: 60, serverErrors: [0, 57] });
  expect(await a.disk.list("/series")).toEqual(["v1-hours-2026-01-01"]);
  await restartAfter(dayMs);
  expect(await a.disk.list("/series")).toEqual([]);
});

test("a new app sees nothing of an earlier one with its name, even in the same minute", async () => {
  const { clock, a, record, read } = setUp();
  a.visit(30);
  await clock.advance(20_000);
  record.creationTimestamp = new Date(clock.now()).toISOString();
  await clock.advance(minuteMs);
  a.visit(1);
  expect((await read(2 * minuteMs)).requests).toEqual([0, 1]);
  record.creationTimestamp = new Date(clock.now() + minuteMs).toISOString();
  expect((await read(minuteMs)).memoryBytes).toEqual([null]);
});

test("half a block and a full disk lose no other row, and count none twice", async () => {
  const { clock, a, read } = setUp();
  for (const requests of [1, 2]) {
    a.visit(requests);
    await clock.advance(minuteMs);
  }
  await a.stop();
  const file = await a.disk.open("/series/v1-minutes-2026-01-01");
  await file.truncate((await file.size()) - 5);
  a.disk.capacityBytes = 0;
  a.start();
  a.visit(3);
  await clock.advance(2 * minuteMs);
  expect((await read(3 * minuteMs)).requests).toEqual([1, 0, 3]);
  a.disk.capacityBytes = 1e9;
  await a.stop();
  a.start();
  expect((await read(3 * minuteMs)).requests).toEqual([1, 0, 3]);
});

test("above the size limit, the oldest minutes go first", async () => {
  const clock = new VirtualClock();
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  const files = new SeriesFiles({ disk, clock }, "/series", 280);
  for (let day = 0; day < 2; day++) {
    await files.append([{ namespace: "shop", app: "", name: "web", atMs: clock.now(), totals: { requests: 1 } }]);
    await clock.advance(dayMs);
  }
  await files.maintain();
  expect(await disk.list("/series")).toEqual(["v1-hours-2026-01-01", "v1-hours-2026-01-02", "v1-minutes-2026-01-02"]);
});

test("50 apps without visitors write under 4 MB a day, counting a page more for each write, and never sync", async () => {
  const { clock, a } = setUp();
  const random = new SeededRandom(2);
  a.pods = Array.from({ length: 100 }, (_, n) => podOf(`app-${n >> 1}`, n % 2 ? "web" : "db"));
  const hours = 2;
  for (let minute = 0; minute < hours * 60; minute++) {
    a.use(() => ({ cpuMillis: 5 * random.fraction(), memoryBytes: 2e8 * random.fraction() }));
    await clock.advance(minuteMs);
  }
  const writes = blocksIn(await a.disk.readFile("/series/v1-minutes-2026-01-01"));
  expect(writes).toBe(hours * 12);
  expect(((a.disk.bytesWritten + writes * 4096) * 24) / hours).toBeLessThan(4e6);
  expect(a.disk.syncCount).toBe(0);
});

function blocksIn(bytes: Uint8Array): number {
  return bytes.length === 0 ? 0 : 1 + blocksIn(bytes.subarray(8 + Buffer.from(bytes).readUInt32LE()));
}

test.each([
  [57, 10_000, 0, true],
  [9, 9, 0, false],
  [20, 1_000_000, 0, false],
  [120, 1000, 0.1, false],
  [400, 1000, 0.1, true],
  [990, 1000, 0.5, true],
])("%d failures in %d requests, at a usual rate of %d, are unusual: %p", (failures, requests, usualRate, expected) => {
  expect(isUnusual({ requests, failures }, usualRate)).toBe(expected);
});

test("failures that looked like a scan raise no finding, but are in the counts of one", async () => {
  const { clock, a, sources } = setUp();
  const errors = new VisitorErrors({ ...sources, apps: { ...sources.apps, releases: async () => [] } });
  const check = {
    route: { namespace: "shop" },
    service: { name: "web" },
    result: "answered",
  } as unknown as DomainCheck;
  const judge = async () => (await clock.complete(errors.addTo([check], ["a"], undefined), minuteMs))[0]?.errors;
  await clock.advance(minuteMs);
  a.visit(180, { serverErrors: 153, scanErrors: 150 });
  expect(await judge()).toBeUndefined();
  a.visit(49, { serverErrors: 49 });
  expect(await judge()).toMatchObject({ requests: 229, failures: 202 });
});

test("the usual rate ignores an earlier outage, and is unknown after a few requests", () => {
  const requests = new Array<number>(60).fill(100);
  expect(usualRateOf({ requests, serverErrors: requests.map((_, minute) => (minute < 20 ? 100 : 2)) })).toBe(0.02);
  expect(usualRateOf({ requests: requests.map((_, n) => n % 2), serverErrors: [] })).toBeUndefined();
});
