import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { realClock } from "../../../../env/real/clock.ts";
import type { ForwardAuth } from "../../../../ingress/http_access.ts";
import { address } from "../ingress_proxy.test_support.ts";
import { AccessFixture, annotatedIngress, basicAuthHeader, type StringMap } from "./access.test_support.ts";
import { AuthCache } from "./auth_cache.ts";

const authUrlAnnotation = { "auth-url": "http://auth.shop.svc.cluster.local/check" };

let fixture: AccessFixture;
let authRequests: { method: string; url: string; headers: StringMap; body: string }[];
let respond: (request: Request) => Response | Promise<Response>;
const respondWith = (status: number, headers: [string, string][] = []) => {
  respond = () => new Response(status === 204 ? null : "from the service", { status, headers });
};

beforeEach(() => {
  fixture = new AccessFixture();
  authRequests = [];
  respondWith(200);
  const service = fixture.startBackend(async (request) => {
    const { method, url } = request;
    authRequests.push({ method, url, headers: Object.fromEntries(request.headers), body: await request.text() });
    return respond(request);
  });
  fixture.services.set("auth", [service]);
});
afterEach(() => fixture.close());

test("maps the authentication service's status: 2xx allows, 401 and 403 deny, and all others fail with 500", async () => {
  expect(await fixture.serve(annotatedIngress("web", authUrlAnnotation))).toEqual([]);
  const expected = { 200: 200, 202: 200, 204: 200, 401: 401, 403: 403, 302: 500, 404: 500, 429: 500, 503: 500 };
  for (const [authStatus, status] of Object.entries(expected)) {
    respondWith(Number(authStatus), [["www-authenticate", "Bearer"]]);
    const response = await fixture.request("app.test", "/");
    expect([authStatus, response.status]).toEqual([authStatus, status]);
    expect(response.headers.get("www-authenticate")).toBe(status === 401 ? "Bearer" : null);
    expect(await response.text()).not.toContain("from the service");
  }
});

test("the subrequest describes the original request without its body or forged headers", async () => {
  fixture.services.set("app", [
    fixture.startBackend(
      async (request) => new Response(`${request.headers.get("x-request-id")} ${await request.text()}`),
    ),
  ]);
  await fixture.serve(annotatedIngress("web", authUrlAnnotation));
  const forged = ["x-original-url", "x_original_method", "x-forwarded-uri", "x-forwarded-host", "ssl-client-verify"];
  const headers = { cookie: "session=1", ...Object.fromEntries(forged.map((name) => [name, "forged"])) };
  const text = await fixture.fetchText("app.test:8080", "/a%20b?c=d", { method: "POST", body: "order", headers });
  expect(authRequests).toMatchObject([{ method: "GET", url: authUrlAnnotation["auth-url"], body: "" }]);
  expect(authRequests[0]?.headers).toMatchObject({
    cookie: "session=1",
    "x-original-url": "http://app.test:8080/a%20b?c=d",
    "x-original-method": "POST",
    "x-auth-request-redirect": "/a%20b?c=d",
    "x-real-ip": address,
    "x-forwarded-for": address,
  });
  expect(JSON.stringify(authRequests)).not.toContain("forged");
  expect(text).toBe(`${authRequests[0]?.headers["x-request-id"]} order`);
});

test("the method, the URL and the headers of the subrequest can be configured", async () => {
  fixture.configMaps.set("extra", { "X-Tenant": "$namespace/$cookie_tenant\n", "X-Real-IP": "" });
  const settings = {
    "auth-url": `${authUrlAnnotation["auth-url"]}?host=$host&uri=$escaped_request_uri&token=$http_x_token`,
    "auth-method": "POST",
    "auth-request-redirect": "https://$host/back",
    "auth-proxy-set-headers": "shop/extra",
    "auth-snippet": "proxy_set_header X-Forwarded-Host $http_host; # comment\nproxy_set_header Host 'sso.test';",
  };
  expect(await fixture.serve(annotatedIngress("web", settings))).toEqual([]);
  await fixture.fetchStatus({ cookie: "a=b; tenant=$host", "x-token": "a b&admin=1#", x_tenant: "forged" }, "/a?b=c");
  expect(authRequests).toMatchObject([
    { method: "POST", url: "http://sso.test/check?host=app.test&uri=%2Fa%3Fb%3Dc&token=a%20b%26admin=1%23" },
  ]);
  const { headers = {} } = authRequests[0] ?? {};
  expect(headers).toMatchObject({
    "x-tenant": "shop/$host",
    "x-forwarded-host": "app.test",
    "x-auth-request-redirect": "https://app.test/back",
  });
  expect([headers["x-real-ip"], headers.x_tenant]).toEqual([undefined, undefined]);
});

test("a variable in auth-url cannot be used for path traversal", async () => {
  await fixture.serve(annotatedIngress("web", { "auth-url": `${authUrlAnnotation["auth-url"]}/$http_x_token` }));
  for (const token of ["../health", "%2e%2E%2fhealth", ".."])
    expect(await fixture.fetchStatus({ "x-token": token })).toBe(403);
  expect(authRequests).toEqual([]);
});

describe("auth-response-headers", () => {
  const settings = { ...authUrlAnnotation, "auth-response-headers": "X-User, X-Groups,Authorization" };
  const forged = { "x-user": "forged", x_user: "forged", "x.groups": "forged", "X-Groups": "forged" };

  test("forwards the service's values to the backend and drops the client's values", async () => {
    const name = Buffer.from("Jürgen").toString("latin1");
    const response = `HTTP/1.1 200 OK\r\nX-User: ${name}\r\nX-Other: no\r\nContent-Length: 0\r\n\r\n`;
    const data = (socket: Bun.Socket) => void socket.write(Buffer.from(response, "latin1"));
    const server = Bun.listen({ hostname: address, port: 0, socket: { data } });
    fixture.addCleanup(() => server.stop(true));
    fixture.services.set("auth", [{ address, port: server.port }]);
    await fixture.serve(annotatedIngress("web", settings));
    const received = await fixture.headersAtBackend({ ...forged, authorization: "forged" });
    expect([name, "Jürgen"]).toContain(received["x-user"] ?? "");
    expect(JSON.stringify(received)).not.toMatch(/forged|x-other|x-groups/);
  });

  test("strips forged values when `satisfy: any` admits the client through the allowlist or basic auth", async () => {
    fixture.secrets.set("users", { auth: "ann:{PLAIN}right" });
    await fixture.serve(annotatedIngress("web", { ...settings, satisfy: "any", "allowlist-source-range": address }));
    expect(JSON.stringify(await fixture.headersAtBackend(forged))).not.toContain("forged");
    await fixture.serve(
      annotatedIngress("web", { ...settings, satisfy: "any", "auth-type": "basic", "auth-secret": "users" }),
    );
    expect(JSON.stringify(await fixture.headersAtBackend({ ...forged, ...basicAuthHeader("ann:right") }))).not.toMatch(
      /forged|Basic/,
    );
    expect(authRequests).toEqual([]);
    respondWith(200, [["authorization", "Bearer t"]]);
    expect((await fixture.headersAtBackend(basicAuthHeader("ann:wrong"))).authorization).toBe("Bearer t");
    respondWith(403);
    expect(await fixture.fetchStatus()).toBe(401);
  });
});

test.each([
  [{ "auth-signin": "https://$host/start?rd=$escaped_request_uri" }, "https://app.test/start?rd=%2Fa%3Fb%3D%2520"],
  [{ "auth-signin": "https://sso.test/" }, "https://sso.test/?rd=http://app.test%2Fa%3Fb%3D%2520"],
  [{ "auth-signin": "/in?x=1", "auth-signin-redirect-param": "next" }, "/in?x=1&next=http://app.test%2Fa%3Fb%3D%2520"],
])("redirects a 401 to the sign-in page with %j", async (settings, location) => {
  await fixture.serve(annotatedIngress("web", { ...authUrlAnnotation, ...settings }));
  respondWith(401, [["set-cookie", "state=1"]]);
  const { status, headers } = await fixture.request("app.test", "/a?b=%20");
  expect([status, headers.get("location"), headers.get("set-cookie")]).toEqual([302, location, "state=1"]);
  respondWith(403);
  expect(await fixture.fetchStatus()).toBe(403);
});

test.each([
  ["false", 200, 200, true],
  ["false", 200, 404, false],
  ["false", 403, 200, false],
  ["true", 200, 404, true],
  ["true", 403, 200, true],
])(
  "forwards cookies as nginx does (auth-always-set-cookie %s, service status %d, backend status %d)",
  async (always, authStatus, backendStatus, expectsCookies) => {
    await fixture.serve(annotatedIngress("web", { ...authUrlAnnotation, "auth-always-set-cookie": always }));
    respondWith(authStatus, [
      ["set-cookie", "a=1"],
      ["set-cookie", "b=2"],
    ]);
    const { headers } = await fixture.request("app.test", "/", { headers: { "x-status": String(backendStatus) } });
    expect(headers.getSetCookie()).toEqual(expectsCookies ? ["a=1", "b=2"] : []);
  },
);

describe("authentication service failures", () => {
  const closedEndpoint = () => {
    const server = Bun.listen({ hostname: address, port: 0, socket: { data() {} } });
    const { port } = server;
    server.stop(true);
    return { address, port };
  };

  test("responds with 500 if no endpoint of the service is reachable", async () => {
    const workingEndpoints = fixture.services.get("auth") ?? [];
    for (const [endpoints, status] of [
      [[], 500],
      [[closedEndpoint()], 500],
      [[closedEndpoint(), ...workingEndpoints], 200],
    ] as const) {
      fixture.services.set("auth", [...endpoints]);
      await fixture.serve(annotatedIngress("web", authUrlAnnotation));
      expect([await fixture.fetchStatus(), await fixture.fetchStatus()]).toEqual([status, status]);
    }
  });

  const filterFor = (timeoutMs: number, backendOverrides = {}): ForwardAuth => ({
    type: "forwardAuth",
    authority: "auth",
    backend: {
      key: "auth",
      weight: 1,
      protocol: "http",
      endpoints: fixture.services.get("auth") ?? [],
      ...backendOverrides,
    },
    subrequest: { method: "GET", target: "/", headers: [], responseHeaders: [], alwaysSetCookie: false, timeoutMs },
  });

  test("responds with 500 after the timeout", async () => {
    respond = () => new Promise(() => {});
    await fixture.apply({ "app.test": [{ to: fixture.services.get("app") ?? [], filters: [filterFor(50)] }] });
    expect(await fixture.fetchStatus()).toBe(500);
  });

  test("does not call the service if its NetworkPolicy denies the client", async () => {
    const filter = filterFor(30_000, { filters: [{ type: "sources", allowed: ["10.0.0.0/8"] }] });
    await fixture.apply({ "app.test": [{ to: fixture.services.get("app") ?? [], filters: [filter] }] });
    expect([await fixture.fetchStatus(), authRequests]).toEqual([500, []]);
  });
});

describe("auth-cache-key", () => {
  const settings = { ...authUrlAnnotation, "auth-cache-key": "$http_a$http_b", "auth-response-headers": "x-user" };

  test("reuses a cached response and its headers after a configuration update", async () => {
    respond = ({ headers }) => new Response(null, { headers: { "x-user": `${headers.get("a")}` } });
    for (let round = 0; round < 2; round++) {
      await fixture.serve(annotatedIngress("web", settings));
      expect((await fixture.headersAtBackend({ a: "x", b: "yz" }))["x-user"]).toBe("x");
      expect((await fixture.headersAtBackend({ a: "xy", b: "z" }))["x-user"]).toBe("xy");
    }
    expect(authRequests).toHaveLength(2);
  });

  test("does not reuse a cached response for another Ingress, changed annotations or an empty key", async () => {
    await fixture.serve(annotatedIngress("web", settings), annotatedIngress("admin", settings, { path: "/admin" }));
    expect([await fixture.fetchStatus({ a: "1" }), await fixture.fetchStatus()]).toEqual([200, 200]);
    respondWith(403);
    expect([await fixture.fetchStatus({ a: "1" }, "/admin"), await fixture.fetchStatus()]).toEqual([403, 403]);
    await fixture.serve(
      annotatedIngress("web", { ...settings, "auth-url": `${authUrlAnnotation["auth-url"]}?group=admins` }),
    );
    expect(await fixture.fetchStatus({ a: "1" })).toBe(403);
  });

  test.each<[number, [string, string][], number]>([
    [200, [], 5000],
    [403, [], 0],
    [200, [["cache-control", "max-age=2"]], 2000],
    [200, [["cache-control", "no-store"]], 0],
    [200, [["expires", "0"]], 0],
    [200, [["set-cookie", "a=1"]], 0],
    [200, [["vary", "Cookie"]], 0],
  ])("caches status %d with %j for %d ms", (status, headers, lifetimeMs) => {
    let nowMs = 0;
    const cache = new AuthCache({ ...realClock, monotonicMs: () => nowMs });
    cache.set("k", { status, headers: headers.flat() }, { key: "", durations: [{ statuses: [200], ms: 5000 }] });
    while (cache.get("k") !== undefined) nowMs += 1000;
    expect(nowMs).toBe(lifetimeMs);
  });

  test("evicts the oldest entries when it is full", () => {
    const cache = new AuthCache(realClock, 3000);
    const response = { status: 200, headers: ["x-token", "t".repeat(1000)] };
    for (const key of "abc") cache.set(key, response, { key: "", durations: [{ ms: 600_000 }] });
    expect([..."abc"].map((key) => cache.get(key)?.status)).toEqual([undefined, 200, 200]);
  });
});

describe("an auth-url on the request's own host", () => {
  const sameHostAuth = { "auth-url": "https://$host/oauth2/auth" };
  const oauthIngress = (host: string, annotations: StringMap = {}, to = "auth") =>
    annotatedIngress(`oauth2-${host}`, annotations, { host, path: "/oauth2", to });

  test.each(["$host", "$http_host", "app.test"])(
    "routes the subrequest to the Ingress for /oauth2 if the auth-url host is %s",
    async (host) => {
      const rateLimitedIngress = oauthIngress("app.test", { "limit-rpm": "1", "limit-burst-multiplier": "0" });
      await fixture.serve(annotatedIngress("web", { "auth-url": `https://${host}/oauth2/auth` }), rateLimitedIngress);
      expect(await fixture.fetchStatus({}, "/page", "app.test:1")).toBe(200);
      expect(authRequests).toMatchObject([
        { url: "http://app.test/oauth2/auth", headers: { "x-original-url": "http://app.test:1/page" } },
      ]);
      respondWith(401);
      expect(await fixture.fetchStatus()).toBe(401);
    },
  );

  test("responds with 500 instead of looping if no other Ingress serves the URL", async () => {
    await fixture.serve(annotatedIngress("web", sameHostAuth));
    expect(await fixture.fetchStatus()).toBe(500);
    await fixture.serve(annotatedIngress("web", sameHostAuth, { path: "/private" }));
    expect(await fixture.fetchStatus({}, "/private")).toBe(500);
  });

  test("does not send the subrequest to another application's catch-all route", async () => {
    await fixture.serve(
      annotatedIngress("web", sameHostAuth, { path: "/private" }),
      annotatedIngress("catch-all", {}, { host: "" }),
    );
    expect([await fixture.fetchStatus(), await fixture.fetchStatus({}, "/private")]).toEqual([200, 500]);
  });

  test.each(["", "*.test"])(
    "does not let the Host header select another Ingress's authentication service (Ingress host %j)",
    async (host) => {
      respondWith(401);
      await fixture.serve(
        annotatedIngress("web", sameHostAuth, { host }),
        oauthIngress(host),
        oauthIngress("other.test", {}, "app"),
      );
      expect([
        await fixture.fetchStatus({}, "/", "any.test"),
        await fixture.fetchStatus({}, "/", "other.test"),
      ]).toEqual([401, 401]);
    },
  );
});
