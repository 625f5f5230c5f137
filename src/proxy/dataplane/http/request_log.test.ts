import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { VirtualClock } from "../../../sim/clock.ts";
import { requestFileLimits } from "../../../wherry_api/metrics/request_files.ts";
import { percentileMs } from "../../request_counts.ts";
import { HttpFixture } from "./ingress_proxy.test_support.ts";
import { RequestCounter } from "./request_counter.ts";
import { RequestLog, requestLogLimits } from "./request_log.ts";

let fixture: HttpFixture;
beforeEach(() => {
  fixture = new HttpFixture();
});
afterEach(() => fixture.close());

function filesOf(name: string): string[] {
  const directory = join(fixture.requestLogPath, name);
  return readdirSync(directory)
    .sort()
    .map((file) => readFileSync(join(directory, file), "utf8"));
}

function openLog(path = fixture.requestLogPath) {
  const clock = new VirtualClock();
  const log = new RequestLog(path, clock);
  const add = (app: string, status = 200) =>
    log.add(
      { namespace: "shop", app },
      "web",
      { address: () => "192.0.2.1" },
      { method: "GET", host: "a.test", target: "/" },
      { status, sentBytes: 1, durationMs: 1 },
      clock.now(),
    );
  return { clock, log, add };
}

test("Wherry's request for an ACME challenge is no failure of an app that is not ready yet", async () => {
  const backends = [{ key: "shop/web:80", weight: 1, protocol: "http", endpoints: [] }] as const;
  await fixture.apply({ "a.test": [{ key: "ingress/shop/a/0", app: "shop", backends }] });
  for (const path of ["/.well-known/acme-challenge/abc", "/"]) await fixture.fetchText("a.test", path);
  expect(fixture.ingressProxy.takeRequests()).toMatchObject([{ requests: 1, serverErrors: 1 }]);
});

test("visitors' requests are logged and counted by app, but not checks, and a route can turn its log off", async () => {
  const endpoints = [
    fixture.startBackend(({ url }) => new Response("12345", { status: url.includes("pay") ? 500 : 200 })),
  ];
  const backends = [{ key: "shop/web:80", weight: 1, protocol: "http", endpoints }] as const;
  await fixture.apply({
    "a.test": [{ key: "ingress/shop/a/0", app: "shop", backends }],
    "b.test": [{ key: "ingress/shop/b/0", app: "clinic", isUnlogged: true, backends: structuredClone(backends) }],
  });
  await fixture.fetchText("a.test", "/pay/3f2504e04f8911d39a0c?card=1", { method: "POST", headers: { cookie: "c=1" } });
  await fixture.fetchText("b.test", "/");
  const route = { host: "a.test", path: "/", routeKey: "ingress/shop/a/0", backendKey: "shop/web:80" };
  const probed = await fixture.ingressProxy.probe({
    type: "route",
    address: "127.0.0.1",
    port: fixture.port,
    ...route,
  });
  expect(probed.status).toBe(200);
  await fixture.ingressProxy.flushLog();
  expect(readdirSync(fixture.requestLogPath)).toEqual(["shop_shop"]);
  expect(filesOf("shop_shop")).toEqual([
    expect.stringMatching(/^\d{13} web 500 POST a\.test \/pay\/\*\*\* \d+ 5 127\.0\.0\.1\n$/),
  ]);
  expect(fixture.ingressProxy.takeRequests()).toMatchObject([
    { namespace: "shop", app: "shop", name: "web", requests: 1, serverErrors: 1 },
    { namespace: "shop", app: "clinic", name: "web", requests: 1, serverErrors: 0 },
  ]);
  expect(fixture.ingressProxy.takeRequests()).toEqual([]);
});

test("requests are counted in the minute in which they end, and WebSockets have no latency", () => {
  const counter = new RequestCounter();
  const route = { key: "ingress/shop/a/0", path: { type: "prefix", value: "/" }, backends: [] } as const;
  for (let n = 0; n < 100; n++)
    counter.add(route, undefined, { status: n < 3 ? 404 : 200 }, n < 90 ? 20 : 4000, 59_000);
  counter.add(route, undefined, { status: 101 }, 3_600_000, 61_000);
  const [first, second] = counter.take();
  expect([first, second]).toMatchObject([
    { requests: 100, clientErrors: 3 },
    { requests: 1, atMs: 61_000 },
  ]);
  const { durations = {} } = first ?? {};
  expect([percentileMs(durations, 0.5), percentileMs(durations, 0.95)]).toEqual([22, 3900]);
  expect(percentileMs(second?.durations ?? { 1: 1 }, 0.5)).toBeNull();
});

test("a flood loses only its own app's lines, errors last, and the log says so", async () => {
  const { clock, log, add } = openLog();
  for (let n = 0; n < requestLogLimits.burst; n++) add("noisy");
  add("noisy", 503);
  add("quiet");
  await log.flush();
  const lines = filesOf("shop_noisy").join("").trimEnd().split("\n");
  expect(lines.length).toBe(requestLogLimits.burst - requestLogLimits.reservedForErrors + 2);
  expect(lines.slice(-2)).toEqual([expect.stringContaining(" 503 "), `${clock.now()} ! ${clock.now()}`]);
  expect(filesOf("shop_quiet")).toEqual([`${clock.now()} web 200 GET a.test / 1 1 192.0.2.1\n`]);
});

test("after a failed write, the next file names the missing period", async () => {
  const { clock, log, add } = openLog();
  mkdirSync(fixture.requestLogPath);
  writeFileSync(join(fixture.requestLogPath, "shop_shop"), "");
  const fromMs = clock.now();
  add("shop");
  await log.flush();
  rmSync(join(fixture.requestLogPath, "shop_shop"));
  await clock.advance(400);
  await log.flush();
  expect(filesOf("shop_shop")).toEqual([`${fromMs + 400} ! ${fromMs}\n`]);
});

test("a data directory that has gone is not created again", async () => {
  mkdirSync(fixture.requestLogPath);
  const { log, add } = openLog(join(fixture.requestLogPath, "unmounted/proxy/requests"));
  add("shop");
  await log.flush();
  expect(readdirSync(fixture.requestLogPath)).toEqual([]);
});

test("an old file is not appended to, and an app's files are limited while nothing archives them", async () => {
  const { clock, log, add } = openLog();
  for (let hour = 0; hour < 17; hour++) {
    await clock.advance(requestFileLimits.ageMs);
    add("shop");
    await log.flush();
  }
  expect(filesOf("shop_shop").map((text) => text.split("\n").length - 1)).toEqual(new Array(16).fill(1));
});

test("a scanner's failures are logged and counted, and marked so that they raise no alert", async () => {
  const endpoints = [fixture.startBackend(() => new Response("", { status: 500 }))];
  const backends = [{ key: "shop/web:80", weight: 1, protocol: "http", endpoints }] as const;
  await fixture.apply({ "a.test": [{ key: "ingress/shop/a/0", app: "shop", backends }] });
  for (let n = 0; n < 20; n++) await fixture.fetchText("a.test", `/wp-${n}.php`);
  const counts = fixture.ingressProxy.takeRequests();
  expect(counts.reduce((sum, { serverErrors }) => sum + serverErrors, 0)).toBe(20);
  expect(counts.reduce((sum, { scanErrors = 0 }) => sum + scanErrors, 0)).toBe(17);
  expect(fixture.ingressProxy.metrics["ingress/shop/a/0"]?.recentTraffic(0).failures).toBe(3);
});
