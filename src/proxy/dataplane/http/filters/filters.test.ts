import { describe, expect, test } from "bun:test";
import type { HttpFilter, HttpPathMatch } from "../../../../ingress/http_state.ts";
import type { Client, ClientRequest } from "../interfaces.ts";
import { RouteTable } from "../routing/route_table.ts";
import { RequestPlan } from "./plan.ts";

const matchAllPaths: HttpPathMatch = { type: "prefix", value: "/" };

interface RequestOptions {
  readonly path?: HttpPathMatch;
  readonly target?: string;
  readonly method?: string;
  readonly headers?: string[];
  readonly port?: number;
  readonly isSecure?: boolean;
}

/** Applies the filters to a request. The returned plan holds the rewritten request, or the proxy's own response. */
function applyFilters(filters: readonly HttpFilter[], options: RequestOptions = {}): RequestPlan {
  const { path = matchAllPaths, target = "/", method = "GET", headers = [], port = 80, isSecure = false } = options;
  const request: ClientRequest = {
    method,
    target,
    host: "shop.example",
    authority: "shop.example",
    headers,
    length: 0,
    upgrade: undefined,
    expectsContinue: false,
  };
  const table = new RouteTable([{ name: "", routes: [{ key: "it", path, backends: [] }] }], () => undefined);
  const match = table.find(request);
  if (typeof match === "string") throw new Error(match);
  const client = { publicListener: { port, portText: String(port), isSecure }, address: () => "192.0.2.7" };
  // Safe cast: `RequestPlan` uses no other member of the client.
  const plan = new RequestPlan(client as Client, request, match, () => 0.5);
  plan.applyFilters(filters);
  return plan;
}

const responseHeader = (plan: RequestPlan, name: string) => {
  const { headers = [] } = plan.response ?? {};
  const at = headers.indexOf(name);
  return at < 0 ? undefined : headers[at + 1];
};

describe("a redirect", () => {
  const toHttps = { type: "redirect", scheme: "https", status: 308 } as const;
  test.each<[string, HttpFilter, RequestOptions, string]>([
    ["to HTTPS keeps path and query", toHttps, { target: "/a?b=c" }, "https://shop.example/a?b=c"],
    ["includes a port that is not the scheme's default", { ...toHttps, port: 8443 }, {}, "https://shop.example:8443/"],
    ["stays on the listener's port", { type: "redirect", host: "b", status: 302 }, { port: 8080 }, "http://b:8080/"],
    [
      "replaces the route's prefix",
      { type: "redirect", path: { type: "prefix", value: "/new" }, status: 302 },
      { path: { type: "prefix", value: "/old" }, target: "/old/x?y" },
      "http://shop.example/new/x?y",
    ],
    [
      "preserves percent-encoding",
      { type: "redirect", path: { type: "prefix", value: "/n%C3%A9" }, status: 302 },
      { path: { type: "prefix", value: "/old" }, target: "/old/a%2Fb?c=%26", port: 8080 },
      "http://shop.example:8080/n%C3%A9/a%2Fb?c=%26",
    ],
  ])("%s", (_, filter, options, location) => {
    expect(responseHeader(applyFilters([filter], options), "location")).toBe(location);
  });
});

describe("a rewrite", () => {
  const v1: HttpPathMatch = { type: "prefix", value: "/v1" };
  const rewriteTo = (type: "full" | "prefix" | "regex", value: string): HttpFilter => ({
    type: "rewrite",
    path: { type, value },
  });
  test.each<[string, HttpFilter, RequestOptions, string]>([
    ["the whole path", rewriteTo("full", "/x"), { target: "/a/b?c" }, "/x?c"],
    [
      "the prefix",
      rewriteTo("prefix", "/v2"),
      { path: { type: "prefix", value: "/v1" }, target: "/v1/a%20b" },
      "/v2/a%20b",
    ],
    [
      "the prefix to the root path",
      rewriteTo("prefix", "/"),
      { path: { type: "prefix", value: "/v1" }, target: "/v1" },
      "/",
    ],
    [
      "a prefix that the client percent-encoded",
      rewriteTo("prefix", "/x"),
      { path: { type: "prefix", value: "/v1" }, target: "/%761/a%3Fb" },
      "/x/a%3Fb",
    ],
    ["the whole path to a percent-encoded path", rewriteTo("full", "/a%20b"), { target: "/x?c=%2F" }, "/a%20b?c=%2F"],
    ["the whole path to a path with a query", rewriteTo("full", "/x?a=1"), { target: "/?b=2" }, "/x?a=1&b=2"],
    [
      "the whole path, encoding unsafe characters",
      rewriteTo("full", "/ä b\r\n#100%"),
      {},
      "/%C3%A4%20b%0D%0A%23100%25",
    ],
    ["the prefix, encoding unsafe characters", rewriteTo("prefix", "/a b\r\n"), { target: "/x" }, "/a%20b%0D%0A/x"],
    [
      "the prefix, keeping escaped slashes",
      rewriteTo("prefix", "/v2"),
      { path: v1, target: "/v1/a%2Fb%2b//c?d?e" },
      "/v2/a%2Fb%2b//c?d?e",
    ],
    [
      "an escaped prefix",
      rewriteTo("prefix", "/x"),
      { path: { type: "prefix", value: "/a%20b" }, target: "/a%20b/c%2F" },
      "/x/c%2F",
    ],
    ["a prefix that follows dot segments", rewriteTo("prefix", "/x"), { path: v1, target: "/a/../v1/b" }, "/x/b"],
    [
      "a prefix that precedes dot segments",
      rewriteTo("prefix", "/x/y"),
      { path: v1, target: "/v1/%2e%2e/v1/b" },
      "/x/y/b",
    ],
    ["a prefix that ends in an escaped slash", rewriteTo("prefix", "/x"), { path: v1, target: "/v1%2Fa/b" }, "/x/a/b"],
    [
      "a regular expression, with a capture group",
      rewriteTo("regex", "/$2"),
      { path: { type: "regex", value: "/api(/|$)(.*)" }, target: "/api/a/b?c" },
      "/a/b?c",
    ],
  ])("rewrites %s", (_, filter, options, target) => {
    expect(applyFilters([filter], options).target).toBe(target);
  });
});

describe("CORS", () => {
  const cors: HttpFilter = {
    type: "cors",
    origins: ["https://*.example.com", "https://a.test"],
    methods: ["GET", "PUT"],
    headers: ["X-One"],
    credentials: true,
    maxAgeSeconds: 60,
  };
  const preflightHeaders = (origin: string) => ["origin", origin, "access-control-request-method", "PUT"];

  test("responds to a preflight request", () => {
    const plan = applyFilters([cors], { method: "OPTIONS", headers: preflightHeaders("https://b.example.com") });
    expect(plan.response?.status).toBe(204);
    expect(responseHeader(plan, "access-control-allow-origin")).toBe("https://b.example.com");
    expect(responseHeader(plan, "access-control-allow-methods")).toBe("GET, PUT");
  });

  test("sends no CORS headers to disallowed origins, and responds to their preflights without forwarding them", () => {
    for (const origin of ["https://evil.test", "https://evil.test/.example.com", "https://.example.com"])
      expect(applyFilters([cors], { method: "OPTIONS", headers: preflightHeaders(origin) }).response).toMatchObject({
        headers: [],
      });
    expect(applyFilters([cors], { headers: ["origin", "https://evil.test"] }).responseChanges).toEqual([]);
  });

  test("adds CORS headers to the backend's response", () => {
    const [change] = applyFilters([cors], { headers: ["origin", "https://a.test"] }).responseChanges;
    expect(change?.set).toContainEqual({ name: "access-control-allow-origin", value: "https://a.test" });
  });
});

test("filters are applied in order until one responds", () => {
  const plan = applyFilters([
    { type: "rewrite", host: "in.example" },
    // An "answer" filter sends a fixed response.
    { type: "answer", status: 200, body: "challenge" },
    { type: "redirect", scheme: "https", status: 308 },
  ]);
  expect(plan.authority).toBe("in.example");
  expect(plan.response).toMatchObject({ status: 200, body: "challenge" });
});
