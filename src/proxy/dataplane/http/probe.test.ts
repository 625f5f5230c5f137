import { afterEach, beforeEach, expect, test } from "bun:test";
import type { HttpFilter } from "../../../ingress/http_state.ts";
import { address, type Endpoint, HttpFixture, type TestRoute } from "./ingress_proxy.test_support.ts";

let fixture: HttpFixture;
beforeEach(() => {
  fixture = new HttpFixture();
});
afterEach(() => fixture.close());

const host = "shop.test";

function probe(path = "/", overrides: object = {}) {
  const target = { host, routeKey: `${host}/0`, backendKey: `${host}/0:80`, path, address: "192.0.2.1" };
  return fixture.ingressProxy.probe({ type: "route", port: fixture.port, ...target, ...overrides });
}

/** Serves one route in front of a backend that records its requests. */
async function serve(route: TestRoute, statusOf: (path: string) => number = () => 200) {
  const requests: Request[] = [];
  const backend = fixture.startBackend((request) => {
    requests.push(request.clone());
    return new Response("", { status: statusOf(new URL(request.url).pathname) });
  });
  await fixture.apply({ [host]: [{ ...route, to: [...(route.to ?? []), backend] }] });
  return requests;
}

function startTcpServer(greeting: string): Endpoint & { stop(): void } {
  const server = Bun.listen({ hostname: address, port: 0, socket: { data: (socket) => void socket.end(greeting) } });
  fixture.addCleanup(() => server.stop(true));
  return { address, port: server.port, stop: () => server.stop(true) };
}

test.each<HttpFilter>([
  { type: "sources", allowed: ["203.0.113.0/24"] },
  { type: "redirect", scheme: "https", status: 308 },
  { type: "answer", status: 401 },
])("a probe passes the filter $type, which answers visitors in the app's place", async (filter) => {
  const requests = await serve({ filters: [filter] }, () => 404);
  expect((await fixture.request(host, "/")).status).not.toBe(404);
  expect(await probe()).toMatchObject({ outcome: "response", status: 404 });
  expect(requests).toHaveLength(1);
});

test("a probe identifies itself, follows rewrites, and is not counted", async () => {
  const requests = await serve({
    path: { type: "prefix", value: "/api" },
    filters: [{ type: "rewrite", path: { type: "prefix", value: "/v1" } }],
  });
  await probe("/api/up");
  await probe("/healthz");
  expect(requests.map(({ url }) => url)).toEqual([`http://${host}:0/v1/up`, `http://${host}:0/healthz`]);
  expect(requests[0]?.headers.toJSON()).toMatchObject({ "user-agent": "wherry-check", "x-real-ip": "192.0.2.1" });
  expect(fixture.ingressProxy.metrics[`${host}/0`]?.requests).toBe(0);
});

test("a probe tells the app's 502 from a closed port and from another protocol", async () => {
  await serve({}, () => 502);
  expect(await probe()).toMatchObject({ outcome: "response", status: 502 });
  const ssh = startTcpServer("SSH-2.0-OpenSSH_9.2\r\n");
  await fixture.apply({ [host]: [{ to: [ssh] }] });
  expect((await probe()).outcome).toBe("notHttp");
  ssh.stop();
  expect((await probe()).outcome).toBe("connectionFailed");
  await serve({ to: [ssh] });
  expect(await probe()).toMatchObject({ outcome: "response", status: 200 });
});

test("a probe reaches only a backend of the named route, with a valid path", async () => {
  const requests = await serve({});
  for (const overrides of [
    { routeKey: "x" },
    { backendKey: "x" },
    { host: "other.test" },
    { path: "/ HTTP/1.1\r\nx: y" },
  ])
    expect(await probe("/", overrides)).toEqual({ outcome: "unknown" });
  expect(requests).toEqual([]);
});

test("a probe reports the visitors' recent requests to the current pods", async () => {
  await serve({}, (path) => (path === "/" ? 200 : path === "/restarting" ? 502 : 500));
  for (const path of ["/", "/a", "/b", "/restarting"]) await fixture.fetchText(host, path);
  expect((await probe()).traffic).toEqual({ requests: 3, failures: 2 });
  await serve({});
  expect((await probe()).traffic).toEqual({ requests: 0, failures: 0 });
});

test.each([
  [500, 1],
  [403, 0],
])("the proxy's own %d counts as %d failed requests", async (status, failures) => {
  await serve({ filters: [{ type: "answer", status }] });
  await fixture.fetchText(host, "/");
  expect((await probe()).traffic).toEqual({ requests: failures, failures });
});

test("only the answers since probes began to fail are reported", async () => {
  let status = 200;
  await serve({}, (path) => (path === "/" ? status : 200));
  await fixture.fetchText(host, "/");
  await probe();
  status = 500;
  expect((await probe()).traffic).toEqual({ requests: 0, failures: 0 });
  await fixture.fetchText(host, "/a");
  expect((await probe()).traffic).toEqual({ requests: 1, failures: 0 });
});

test("a port probe gets its token from both listeners, and notices another server", async () => {
  const requests = await serve({});
  const outcomeAt = async (port: number, at = address) =>
    (await fixture.ingressProxy.probe({ type: "port", port, address: at })).outcome;
  expect([await outcomeAt(fixture.port), await outcomeAt(fixture.securePort)]).toEqual(["response", "response"]);
  expect(await outcomeAt(fixture.port, "127.0.0.2")).toBe("unknown");
  const other = Bun.serve({ hostname: "127.0.0.2", port: fixture.port, fetch: () => new Response("other") });
  fixture.addCleanup(() => other.stop(true));
  expect(await outcomeAt(fixture.port, "127.0.0.2")).toBe("foreign");
  expect(requests).toEqual([]);
});

test.each([
  ["http://www.test/", "loop"],
  ["http://www.test/login", "response"],
  ["http://other.test/", "response"],
  ["/login", "response"],
])("if the app redirects to %s and www.test redirects to the app, the outcome is %s", async (location, outcome) => {
  const backend = fixture.startBackend(() => new Response("", { status: 301, headers: { location } }));
  const url = [`http://${host}`, { variable: "request_uri" }] as const;
  const back: HttpFilter = { type: "nginxRedirect", status: 308, url, keepsQuery: false };
  await fixture.apply({ [host]: [{ to: [backend] }], "www.test": [{ filters: [back] }] });
  expect(await probe()).toMatchObject({ outcome, status: 301 });
});
