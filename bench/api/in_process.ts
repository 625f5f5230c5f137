/**
 * Measures the API handler without a socket, with a store on the real disk. It prints JSON: the rate, p50 and p99 of
 * each request type with 64 clients, and of events delivered to 1,000 watchers.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createHttpHandler } from "../../src/api/http/app.ts";
import { createApiCore } from "../../src/api/registry/api_core.ts";
import { createCachingJsonSerializer } from "../../src/api/registry/storage/json_serializer.ts";
import { ensureSystemObjects } from "../../src/api/registry/system_objects.ts";
import { realEnv } from "../../src/env/real/env.ts";
import { allKinds } from "../../src/kinds/all.ts";
import { KindRegistry } from "../../src/kinds/registry.ts";
import { openEmbeddedStore } from "../../src/store/embedded_store.ts";

const clients = 64;
const roundMs = 1000;
const watchers = 1000;
const largeListSize = 5000;
const configMaps = "/api/v1/namespaces/default/configmaps";

/** The results by name: rates per second, CPU time in µs, and p50 and p99 in ms. */
const measurements: Record<string, number> = {};

/** Measures the elapsed time and this process's CPU time since its construction. */
class Span {
  readonly #from = performance.now();
  readonly #before = process.cpuUsage();

  get ms(): number {
    return performance.now() - this.#from;
  }
  /** Rates and latencies depend on other load on the host. CPU time is much less sensitive to it. */
  record(name: string, done: number, times: number[]): void {
    const { user, system } = process.cpuUsage(this.#before);
    measurements[`${name} rate`] = (done / this.ms) * 1000;
    measurements[`${name} CPU`] = (user + system) / done;
    recordLatencies(name, times);
  }
}

function recordLatencies(name: string, times: number[]): void {
  times.sort((a, b) => a - b);
  measurements[`${name} p50`] = times[Math.floor(times.length * 0.5)] ?? Number.NaN;
  measurements[`${name} p99`] = times[Math.floor(times.length * 0.99)] ?? Number.NaN;
}

async function measure(name: string, operation: () => Promise<unknown>, atOnce = clients): Promise<void> {
  for (const isWarm of [false, true]) {
    const span = new Span();
    const times: number[] = [];
    const one = async () => {
      while (span.ms < roundMs) {
        const startMs = performance.now();
        await operation();
        times.push(performance.now() - startMs);
      }
    };
    await Promise.all(Array.from({ length: atOnce }, one));
    if (isWarm) span.record(name, times.length, times);
  }
}

async function main(): Promise<void> {
  const env = realEnv({ logLevel: "warn", logFormat: "text" });
  const directory = mkdtempSync(join(tmpdir(), "wherry-bench-api-"));
  const store = await openEmbeddedStore({ ...env, directory: join(directory, "store"), onFailure: () => {} });
  const kinds = new KindRegistry(allKinds);
  const authorizer = { decide: () => ({ allowed: true }), rulesOf: () => ({ rules: [], problems: [] }) };
  const serviceCidr = "10.43.0.0/16";
  const nodePortRange = { first: 30000, last: 32767 };
  const core = createApiCore({ ...env, store, kinds, serviceCidr, nodePortRange });
  await ensureSystemObjects(core, { serviceCidr, addresses: ["192.0.2.7"], port: 6443 });
  const handler = createHttpHandler({
    ...env,
    core,
    kinds,
    authenticate: () => ({ name: "admin", groups: ["system:masters"] }),
    authorizer,
    kubelets: () => undefined,
    build: { version: "0.0.0" },
    relay: env.httpRelay,
    serializeJson: createCachingJsonSerializer(),
  });

  const headers = { "user-agent": "bench/1", accept: "application/json" };
  const open = async (expected: number, path: string, init: RequestInit = {}): Promise<Response> => {
    const request = new Request(`https://localhost${path}`, { ...init, headers: { ...headers, ...init.headers } });
    const response: Response = await handler.fetch(request, { address: "127.0.0.1" });
    if (response.status !== expected) throw new Error(`${path} returned ${response.status}`);
    return response;
  };
  const request = async (expected: number, path: string, init?: RequestInit) =>
    (await open(expected, path, init)).arrayBuffer();
  const send = (method: string, path: string, type: string, body: unknown, expected = 200) =>
    request(expected, path, { method, headers: { "content-type": type }, body: JSON.stringify(body) });
  const create = (name: string, namespace = "default") => {
    const metadata = { name, labels: { app: "bench" } };
    const body = { apiVersion: "v1", kind: "ConfigMap", metadata, data: { k: "v" } };
    return send("POST", `/api/v1/namespaces/${namespace}/configmaps`, "application/json", body, 201);
  };

  let created = 0;
  await create("one");
  await measure("get", () => request(200, `${configMaps}/one`));
  await measure("create", () => create(`made-${created++}`));
  let patches = 0;
  await measure("patch", () => {
    const name = `made-${patches++ % clients}`;
    return send("PATCH", `${configMaps}/${name}`, "application/merge-patch+json", { data: { k: String(patches) } });
  });

  for (const [namespace, size] of [
    ["hundred", 100],
    ["many", largeListSize],
  ] as const) {
    await send("POST", "/api/v1/namespaces", "application/json", { metadata: { name: namespace } }, 201);
    for (let at = 0; at < size; at += clients)
      await Promise.all(
        Array.from({ length: Math.min(clients, size - at) }, (_, more) => create(`c-${at + more}`, namespace)),
      );
    // Lists are expensive, so four concurrent clients are enough.
    await measure(`list of ${size}`, () => request(200, `/api/v1/namespaces/${namespace}/configmaps`), 4);
  }

  await watch(open, send);
  measurements["memory in use"] = process.memoryUsage().rss / 1e6;
  console.log(JSON.stringify(measurements));
  await store.close();
  rmSync(directory, { recursive: true, force: true });
}

/** Updates one object repeatedly. Each update starts once all watchers have received the previous one. */
async function watch(
  open: (expected: number, path: string, init?: RequestInit) => Promise<Response>,
  send: (method: string, path: string, type: string, body: unknown) => Promise<unknown>,
): Promise<void> {
  const { metadata } = (await (await open(200, `${configMaps}?limit=1`)).json()) as {
    metadata: { resourceVersion: string };
  };
  const path = `${configMaps}?watch=true&resourceVersion=${metadata.resourceVersion}`;
  const streams = await Promise.all(Array.from({ length: watchers }, () => open(200, path)));
  let seen = 0;
  let wanted = 0;
  let all = () => {};
  const readers = streams.map(({ body }) => {
    if (body === null) throw new Error("the watch response has no body");
    const reader = body.getReader();
    void (async () => {
      for (;;) {
        const { done, value } = await reader.read();
        if (done) return;
        for (let at = value.indexOf(0x0a); at >= 0; at = value.indexOf(0x0a, at + 1)) seen++;
        if (seen >= wanted) all();
      }
    })().catch(() => undefined);
    return reader;
  });
  const times: number[] = [];
  const span = new Span();
  let delivered = 0;
  while (span.ms < 3 * roundMs) {
    wanted = seen + watchers;
    const arrived = new Promise<void>((resolve) => {
      all = resolve;
    });
    const startMs = performance.now();
    const body = { data: { k: String(startMs) } };
    await send("PATCH", `${configMaps}/one`, "application/merge-patch+json", body);
    await arrived;
    times.push(performance.now() - startMs);
    delivered += watchers;
  }
  span.record(`event to ${watchers} watchers`, delivered, times);
  for (const reader of readers) await reader.cancel();
}

await main();
process.exit(0);
