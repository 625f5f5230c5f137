/**
 * Checks that neither an unusual spelling of a path nor another rule can bypass a route's access control. A "guarded"
 * route is a route with access control.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { posix } from "node:path";
import * as fc from "fast-check";
import type { HttpRoute } from "../../../../ingress/http_state.ts";
import { ingressOf } from "../../../../ingress/objects.test_support.ts";
import { basicAuth, credentials, host, IngressFixture, nginxIngress } from "./ingress_fixture.test_support.ts";
import { percentDecoded } from "./request_path.ts";
import { RouteTable } from "./route_table.ts";

const acmeSolverService = "solver";
let fixture: IngressFixture;
beforeAll(async () => {
  fixture = await IngressFixture.start({ web: 1, other: 1, [acmeSolverService]: 1 });
});
afterAll(() => fixture.close());

const ingressAt = (path: string, annotations = {}, type: "Prefix" | "ImplementationSpecific" = "Prefix") =>
  nginxIngress(`for-${path}`, annotations, { paths: [{ path, type, to: "web" }] });
const statusOf = async (target: string) => (await fixture.send(target)).status;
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

test("a request skips access control only if no common backend would read its path as a guarded path", () => {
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

describe("with a password on /admin and none on /", () => {
  beforeAll(() => fixture.apply(ingressAt("/"), ingressAt("/admin", basicAuth)));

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
  ])("%s needs the password, and reaches the backend unchanged", async (target) => {
    expect(await statusOf(target)).toBe(401);
    const { backendRequest } = await fixture.send({ target, headers: credentials });
    expect(backendRequest?.target).toBe(target);
    expect(backendRequest?.headers.authorization).toBeUndefined();
  });

  test("rejects a long path only if it has too many interpretations", async () => {
    const tail = "/%2Fa".repeat(1000);
    expect([await statusOf(`/q/..;x//b%2F..%252Fc${tail}`), await statusOf(`/q${tail}`)]).toEqual([400, 200]);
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
  ])("%s needs no password, and reaches the backend unchanged", async (target) => {
    expect((await fixture.send(target)).backendRequest?.target).toBe(target);
  });
});

test("an ambiguous path cannot bypass the 503 caused by an unsupported access-control annotation", async () => {
  await fixture.apply(ingressAt("/"), ingressAt("/admin", { "auth-type": "digest" }));
  expect(await statusOf("/admin/../x")).toBe(503);
});

test("access control applies over plain HTTP even if the guarded route redirects to HTTPS", async () => {
  await fixture.apply(ingressAt("/"), ingressAt("/admin", { ...basicAuth, "force-ssl-redirect": "true" }));
  expect([await statusOf("/admin"), await statusOf("/admin/../x")]).toEqual([308, 401]);
});

test("a password on an ImplementationSpecific path protects every path with that string prefix", async () => {
  await fixture.apply(
    ingressAt("/"),
    ingressAt("/wp-login", basicAuth, "ImplementationSpecific"),
    ingressAt("/.", basicAuth, "ImplementationSpecific"),
  );
  expect([await statusOf("/wp-login.php"), await statusOf("/.git/config"), await statusOf("/wp-log")]).toEqual([
    401, 401, 200,
  ]);
});

test("a regular expression overrides a guarded path only if it is more specific", async () => {
  await fixture.apply(
    ingressAt("/(.*)", useRegex),
    ingressAt("/api", basicAuth),
    ingressAt("/api/public/(.*)", useRegex),
  );
  expect([await statusOf("/api/x"), await statusOf("/x"), await statusOf("/api/public/x")]).toEqual([401, 200, 200]);
});

test("a broad regular expression does not override a guarded path that contains a dot", async () => {
  await fixture.apply(ingressAt("/(.*)/?$", useRegex), ingressAt("/.env", basicAuth));
  expect([await statusOf("/.env"), await statusOf("/x")]).toEqual([401, 200]);
});

test("an ACME challenge path in a guarded Ingress needs no password", async () => {
  const path = "/.well-known/acme-challenge/token";
  await fixture.apply(
    nginxIngress("site", basicAuth, {
      paths: [{ path, type: "ImplementationSpecific", to: acmeSolverService }, { to: "web" }],
    }),
  );
  expect([await statusOf(path), await statusOf(`${path}/../../../x`), await statusOf("/")]).toEqual([200, 401, 401]);
});

test("a guarded route with an unsupported regular expression returns 503 for every path it might match", async () => {
  const events = await fixture.apply(ingressAt("/"), ingressAt("/admin/(?>a|b)", { ...basicAuth, ...useRegex }));
  expect([await statusOf("/admin/a"), await statusOf("/x")]).toEqual([503, 200]);
  expect(events).toEqual([expect.stringMatching(/^PathInvalid: .*\/admin\/\(\?>a\|b\).*503$/)]);
});

test("a request cannot use .. to escape the rewrite target's directory", async () => {
  await fixture.apply(ingressAt("/app(.*)", { "rewrite-target": "/public/$1" }));
  expect([await statusOf("/app../x"), await statusOf("/app/..;/x"), await statusOf("/app/x..")]).toEqual([
    400, 400, 200,
  ]);
});

test("a default backend does not expose a guarded Service under other hostnames", async () => {
  const site = (defaultBackend: string) => ingressOf("site", { defaultBackend, paths: [{ host, to: "web" }] });
  const statusForUnknownHost = async () => (await fixture.send({ host: "unknown.test", target: "/admin" })).status;
  expect(await fixture.apply(site("web"), ingressAt("/admin", basicAuth))).toEqual([
    expect.stringMatching(/^DefaultBackendLimited/),
  ]);
  expect(await statusForUnknownHost()).toBe(404);
  expect(await fixture.apply(site("other"), ingressAt("/admin", basicAuth))).toEqual([]);
  expect(await statusForUnknownHost()).toBe(200);
});

test("an Ingress with an unsupported access-control annotation returns 503 instead of its redirects", async () => {
  const redirects = { "app-root": "/app", "from-to-www-redirect": "true", "permanent-redirect": "https://new.test" };
  await fixture.apply(ingressAt("/docs/", { ...redirects, "auth-type": "digest" }, "ImplementationSpecific"));
  for (const target of ["/", "/docs", "/docs/x"]) expect(await statusOf(target)).toBe(503);
  expect((await fixture.send({ host: `www.${host}`, target: "/" })).status).toBe(503);
});
