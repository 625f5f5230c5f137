import { describe, expect, test } from "bun:test";
import type { HttpHost, HttpPathMatch, HttpRoute } from "../../../../ingress/http_state.ts";
import { normalisePath } from "./request_path.ts";
import { RouteTable } from "./route_table.ts";

const route = (key: string, path: HttpPathMatch, overrides: Partial<HttpRoute> = {}): HttpRoute => ({
  key,
  path,
  backends: [],
  ...overrides,
});
const host = (name: string, ...routes: HttpRoute[]): HttpHost => ({ name, routes });
const matchAllPaths: HttpPathMatch = { type: "prefix", value: "/" };

/** Returns the key of the route that matches the request, or "none" if no route matches. */
function findRouteKey(
  hosts: readonly HttpHost[],
  hostname: string,
  target = "/",
  overrides: { method?: string; headers?: string[] } = {},
) {
  const table = new RouteTable(hosts, () => undefined);
  const found = table.find({ method: "GET", headers: [], ...overrides, host: hostname, target });
  return typeof found === "string" ? found : found.route.key;
}

describe("host matching", () => {
  const hosts = [
    host("", route("default", matchAllPaths)),
    { ...host("*.example.com", route("single-label", matchAllPaths)), wildcardLabels: "one" as const },
    host("*.many.com", route("multi-label", matchAllPaths)),
    host("shop.example.com", route("shop", { type: "exact", value: "/only" })),
  ];
  test.each([
    ["shop.example.com", "none"],
    ["api.example.com", "single-label"],
    ["a.b.example.com", "default"],
    ["example.com", "default"],
    ["a.b.many.com", "multi-label"],
    ["many.com", "default"],
    ["other", "default"],
  ])("%s selects the route %s", (hostname, key) => {
    expect(findRouteKey(hosts, hostname)).toBe(key);
  });
});

describe("path matching", () => {
  test.each<[HttpPathMatch["type"], string, string, boolean]>([
    ["prefix", "/foo", "/foo", true],
    ["prefix", "/foo", "/foo/", true],
    ["prefix", "/foo", "/foo/bar?x=/y", true],
    ["prefix", "/foo", "/foobar", false],
    ["prefix", "/foo/", "/foo", true],
    ["prefix", "/", "/any", true],
    ["exact", "/foo", "/foo", true],
    ["exact", "/foo", "/foo?a", true],
    ["exact", "/foo", "/foo/", false],
    ["regex", "/a(b|c)", "/ac/d", true],
    ["regex", "/a(b|c)", "/x/ac", false],
    ["regex", "(", "/(", false],
    ["prefix", "/käse", "/k%C3%A4se/1", true],
  ])("matches a %s path %s against %s", (type, value, target, matches) => {
    expect(findRouteKey([host("", route("web", { type, value }))], "a", target)).toBe(matches ? "web" : "none");
  });

  test.each([
    ["/a/../b", "/b"],
    ["/a/./b/", "/a/b/"],
    ["//a///b", "/a/b"],
    ["/%61dmin", "/admin"],
    ["/a/..%2fb", "/b"],
    ["/a%2F%2e%2E/", "/"],
    ["/..", undefined],
    ["/a%", undefined],
    ["/a%00", undefined],
    ["*", "*"],
  ])("%s is normalised to %s before route matching", (path, normal) => {
    expect(normalisePath(path)).toBe(normal);
  });
});

test("the first route that matches the method, headers and query wins", () => {
  const hosts = [
    host(
      "",
      route("post", matchAllPaths, { method: "POST" }),
      route("both", matchAllPaths, {
        headers: [{ name: "x-version", type: "exact", value: "2" }],
        query: [{ name: "beta", type: "regex", value: "y.*" }],
      }),
      route("rest", matchAllPaths),
    ),
  ];
  expect(findRouteKey(hosts, "a", "/", { method: "POST" })).toBe("post");
  expect(findRouteKey(hosts, "a", "/?beta=yes", { headers: ["x-version", "2"] })).toBe("both");
  expect(findRouteKey(hosts, "a", "/?beta=no", { headers: ["x-version", "2"] })).toBe("rest");
  expect(findRouteKey(hosts, "a", "/?beta=yes")).toBe("rest");
});

test("a query parameter is found after a second question mark", () => {
  const hosts = [host("", route("web", matchAllPaths, { query: [{ name: "b", type: "exact", value: "ä" }] }))];
  expect(findRouteKey(hosts, "a", "/?next=/x?y&b=%C3%A4")).toBe("web");
});
