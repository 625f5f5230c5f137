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

/** Starts a backend that redirects / to `location`, and responds to other paths with `status`. */
const redirecting = (location: string, status = 500) =>
  fixture.startBackend(
    ({ url }) => new Response("", { status: url.endsWith("/") ? 301 : status, headers: { location } }),
  );

test.each<[string, object]>([
  ["/", { outcome: "loop" }],
  ["http://www.test/", { outcome: "loop" }],
  ["login", { status: 500 }],
  ["http://www.test/login", { status: 500 }],
  [`https://${host}/login`, { status: 500 }],
  ["http://api.test/v1", { status: 404, lastBackendKey: "api.test/0:80" }],
  ["http://other.test/", { status: 301, redirectsTo: "other.test" }],
  [`http://${host}@other.test/`, { status: 301, redirectsTo: "other.test" }],
  [`http://${host}:81/login`, { status: 301 }],
  [`ftp://${host}/login`, { status: 301 }],
  ["http://[", { status: 301 }],
  ["/setup.php", { status: 301 }],
  ["/wp-admin/install.php?step=1", { status: 301 }],
  ["/installation/index.php", { status: 301 }],
  ["/installing-a-sink", { status: 500 }],
  ["/login?next=/setup", { status: 500 }],
])("a redirect to %s is followed only within the app: %j", async (location, expected) => {
  const url = [`http://${host}`, { variable: "request_uri" }] as const;
  await fixture.apply({
    [host]: [{ to: [redirecting(location)] }],
    "www.test": [{ filters: [{ type: "nginxRedirect", status: 308, url, keepsQuery: false }] }],
    "api.test": [{ to: [redirecting("", 404)] }],
    "other.test": [{ to: [fixture.startBackend(() => new Response("another app"))] }],
  });
  const siblings = [{ host: "api.test", backendKey: "api.test/0:80" }];
  expect(await probe("/", { siblings })).toMatchObject({ outcome: "response", ...expected });
});

test("a redirect that sets a cookie is no loop", async () => {
  const headers = { location: "/", "set-cookie": "seen=1; Path=/; Max-Age=60" };
  const backend = fixture.startBackend(
    (request) => new Response("", { status: request.headers.get("cookie") === "seen=1" ? 200 : 302, headers }),
  );
  await fixture.apply({ [host]: [{ to: [backend] }] });
  expect(await probe()).toMatchObject({ outcome: "response", status: 200 });
});

test("a fork's stand-in follows a redirect to the domain that it stands in for", async () => {
  const filters: HttpFilter[] = [{ type: "rewrite", host }];
  await fixture.apply({ "a.invalid": [{ filters, to: [redirecting(`http://${host}/login`)] }] });
  const standIn = { host: "a.invalid", routeKey: "a.invalid/0", backendKey: "a.invalid/0:80" };
  expect((await probe("/", standIn)).status).toBe(500);
});

test("a candidate gets every request, also if the backend has no endpoint", async () => {
  const candidate = [{ ...redirecting("/login"), backendKey: `${host}/0:80` }];
  await fixture.apply({ [host]: [{ to: [] }] });
  expect(await probe("/", { candidate })).toMatchObject({ status: 500, isOfCandidate: true });
  const requests = await serve({});
  await fixture.fetchText(host, "/");
  expect((await probe("/", { candidate })).status).toBe(500);
  expect(requests).toHaveLength(1);
  expect(await probe()).toMatchObject({ status: 200, traffic: { requests: 1, failures: 0 } });
});

test("a port that only accepts WebSockets answers", async () => {
  const upgraded = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n";
  await fixture.apply({ [host]: [{ to: [startTcpServer(upgraded)] }] });
  expect(await probe()).toMatchObject({ outcome: "response", status: 101 });
});
