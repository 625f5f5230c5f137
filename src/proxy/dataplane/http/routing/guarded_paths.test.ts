/**
 * Checks that neither an unusual spelling of a path nor another rule can bypass a route's access control. A "guarded"
 * route is a route with access control.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { posix } from "node:path";
import fc from "fast-check";
import type { HttpRoute } from "../../../../ingress/http_state.ts";
import { ingressOf } from "../../../../ingress/objects.test_support.ts";
import { basicAuth, credentials, host, IngressBench, nginxIngress } from "./ingress_bench.test_support.ts";
import { percentDecoded } from "./request_path.ts";
import { RouteTable } from "./route_table.ts";

const solver = "solver";
let bench: IngressBench;
beforeAll(async () => {
  bench = await IngressBench.start({ web: 1, other: 1, [solver]: 1 });
});
afterAll(() => bench.close());

const ingressAt = (path: string, annotations = {}, type: "Prefix" | "ImplementationSpecific" = "Prefix") =>
  nginxIngress(`for-${path}`, annotations, { paths: [{ path, type, to: "web" }] });
const status = async (target: string) => (await bench.send(target)).status;
const useRegex = { "use-regex": "true" };

/** The ways in which common servers interpret a request path. */
const pathInterpreters: Readonly<Record<string, (path: string) => string>> = {
  verbatim: (path) => path,
  decoding: percentDecoded,
  urlStandard: (path) => percentDecoded(URL.parse(path, "http://backend")?.pathname ?? ""),
  fileServer: (path) => posix.normalize(percentDecoded(path)),
  urlThenFile: (path) => posix.join(percentDecoded(URL.parse(path, "http://backend")?.pathname ?? "/open")),
  windows: (path) => posix.normalize(percentDecoded(path).replaceAll("\\", "/")),
  servlet: (path) => posix.normalize(percentDecoded(path.replace(/;[^/]*/g, ""))),
  secondProxy: (path) => posix.normalize(percentDecoded(percentDecoded(path))),
};

test("no server interprets an unguarded request's path as a guarded path", () => {
  const guard = [{ type: "sources", allowed: [] }] as const;
  const route = (value: string, isGuarded: boolean): HttpRoute => ({
    key: value,
    path: { type: "prefix", value },
    backends: [],
    ...(isGuarded && { filters: guard }),
  });
  const table = new RouteTable(
    [
      { name: "blocklist", routes: [route("/admin", true), route("/", false)] },
      { name: "allowlist", routes: [route("/open", false), route("/", true)] },
    ],
    () => undefined,
  );
  const separator = fc.constantFrom("/", "/", "/", "//", "%2F", "\\", "%5c", "%252f", ";a/", ";", "%3B/");
  const segment = fc.constantFrom(
    "admin",
    "%61dmin",
    "%2561dmin",
    "open",
    "x",
    ".",
    "..",
    "%2e%2E",
    ".%2e",
    "%252e%252e",
  );
  const path = fc
    .tuple(
      fc.constantFrom("/", "//", "/open/", "/\\"),
      segment,
      fc.array(fc.tuple(separator, segment), { maxLength: 4 }),
    )
    .map((parts) => parts.flat(2).join(""));
  const isServedUnguarded = (name: string, target: string) => {
    const match = table.find({ method: "GET", host: name, target, headers: [] });
    return typeof match !== "string" && match.route.filters === undefined && !match.alsoGuardedBy?.length;
  };
  const property = fc.property(path, (target) => {
    for (const interpret of Object.values(pathInterpreters)) {
      if (isServedUnguarded("blocklist", target)) expect(interpret(target)).not.toMatch(/^\/admin(\/|$)/);
      if (isServedUnguarded("allowlist", target) && interpret(target) !== "")
        expect(interpret(target)).toMatch(/^\/open(\/|$)/);
    }
  });
  fc.assert(property, { seed: 1, numRuns: 3000 });
});

describe("with a guarded /admin next to an open /", () => {
  beforeAll(() => bench.apply(ingressAt("/"), ingressAt("/admin", basicAuth)));

  test.each([
    "/admin/../x",
    "/admin/%2e%2e/x",
    "/admin%2F..%2Fx",
    "/admin;a=b",
    "/x/..;/admin",
    "/admin\\x",
    "/x\\..\\admin",
    "/%2561dmin",
    "/admin%3F",
    "//x/admin",
    "/.%2e\\admin%2F%2e%2E",
  ])("%s needs the password, and then arrives unchanged", async (target) => {
    expect(await status(target)).toBe(401);
    const { received } = await bench.send({ target, headers: credentials });
    expect(received?.target).toBe(target);
    expect(received?.headers.authorization).toBeUndefined();
  });

  test("rejects a long path only if it has too many interpretations", async () => {
    const tail = "/%2Fa".repeat(1000);
    expect([await status(`/q/..;x//b%2F..%252Fc${tail}`), await status(`/q${tail}`)]).toEqual([400, 200]);
  });

  test.each([
    "/api/v4/projects/group%2Fadmin/repository/files/..%2Fa%2Eb",
    "/@scope%2fname",
    "/web/2020/https://example.com//admin",
    "/cart;jsessionid=1",
    "/a/../b?next=/admin/../x",
    "/100%25/a%5Cb",
    "/administrator",
    "/resize;w=80//https%3A%2F%2Fcdn.test%2Fa%252Fb.png%3Fv%3D1%3Bx%23top",
  ])("%s stays open, and arrives unchanged", async (target) => {
    expect((await bench.send(target)).received?.target).toBe(target);
  });
});

test("an ambiguous path cannot bypass a route that is disabled for an unsupported annotation", async () => {
  await bench.apply(ingressAt("/"), ingressAt("/admin", { "auth-type": "digest" }));
  expect(await status("/admin/../x")).toBe(503);
});

test("access control applies over plain HTTP even if the guarded route redirects to HTTPS", async () => {
  await bench.apply(ingressAt("/"), ingressAt("/admin", { ...basicAuth, "force-ssl-redirect": "true" }));
  expect([await status("/admin"), await status("/admin/../x")]).toEqual([308, 401]);
});

test("an ImplementationSpecific path guards every path that starts with its text", async () => {
  await bench.apply(
    ingressAt("/"),
    ingressAt("/wp-login", basicAuth, "ImplementationSpecific"),
    ingressAt("/.", basicAuth, "ImplementationSpecific"),
  );
  expect([await status("/wp-login.php"), await status("/.git/config"), await status("/wp-log")]).toEqual([
    401, 401, 200,
  ]);
});

test("a regular expression overrides a guarded path only if it is more specific", async () => {
  await bench.apply(
    ingressAt("/(.*)", useRegex),
    ingressAt("/api", basicAuth),
    ingressAt("/api/public/(.*)", useRegex),
  );
  expect([await status("/api/x"), await status("/x"), await status("/api/public/x")]).toEqual([401, 200, 200]);
});

test("a broad regular expression does not override a guarded path that contains a dot", async () => {
  await bench.apply(ingressAt("/(.*)/?$", useRegex), ingressAt("/.env", basicAuth));
  expect([await status("/.env"), await status("/x")]).toEqual([401, 200]);
});

test("an ACME challenge path in a guarded Ingress needs no password", async () => {
  const path = "/.well-known/acme-challenge/token";
  await bench.apply(
    nginxIngress("site", basicAuth, { paths: [{ path, type: "ImplementationSpecific", to: solver }, { to: "web" }] }),
  );
  expect([await status(path), await status(`${path}/../../../x`), await status("/")]).toEqual([200, 401, 401]);
});

test("a guarded route with an unsupported regular expression returns 503 for every path it might match", async () => {
  const events = await bench.apply(ingressAt("/"), ingressAt("/admin/(?>a|b)", { ...basicAuth, ...useRegex }));
  expect([await status("/admin/a"), await status("/x")]).toEqual([503, 200]);
  expect(events).toEqual([expect.stringMatching(/^PathInvalid: .*\/admin\/\(\?>a\|b\).*503$/)]);
});

test("a request cannot use .. to escape the rewrite target's directory", async () => {
  await bench.apply(ingressAt("/app(.*)", { "rewrite-target": "/public/$1" }));
  expect([await status("/app../x"), await status("/app/..;/x"), await status("/app/x..")]).toEqual([400, 400, 200]);
});

test("a default backend does not expose a guarded Service under other hostnames", async () => {
  const site = (defaultBackend: string) => ingressOf("site", { defaultBackend, paths: [{ host, to: "web" }] });
  const statusForUnknownHost = async () => (await bench.send({ host: "unknown.test", target: "/admin" })).status;
  expect(await bench.apply(site("web"), ingressAt("/admin", basicAuth))).toEqual([
    expect.stringMatching(/^DefaultBackendLimited/),
  ]);
  expect(await statusForUnknownHost()).toBe(404);
  expect(await bench.apply(site("other"), ingressAt("/admin", basicAuth))).toEqual([]);
  expect(await statusForUnknownHost()).toBe(200);
});

test("an Ingress with an unsupported access-control annotation returns 503 instead of its redirects", async () => {
  const redirects = { "app-root": "/app", "from-to-www-redirect": "true", "permanent-redirect": "https://new.test" };
  await bench.apply(ingressAt("/docs/", { ...redirects, "auth-type": "digest" }, "ImplementationSpecific"));
  for (const target of ["/", "/docs", "/docs/x"]) expect(await status(target)).toBe(503);
  expect((await bench.send({ host: `www.${host}`, target: "/" })).status).toBe(503);
});
