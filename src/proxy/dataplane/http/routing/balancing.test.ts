/** Tests canaries, cookie affinity and upstream hashing, the features that ingress-nginx implements in Lua. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { basicAuth, credentials, IngressFixture, nginxIngress } from "./ingress_fixture.test_support.ts";

type Strings = Readonly<Record<string, string>>;

let fixture: IngressFixture;
beforeAll(async () => {
  // "main" is the main Service, with three pods. "next" is the canary's Service, with one pod.
  fixture = await IngressFixture.start({ main: 3, next: 1 });
});
afterAll(() => fixture.close());

const mainIngress = (annotations: Strings = {}, path = "/") =>
  nginxIngress("main", annotations, { paths: [{ path, to: "main" }] });
const canaryIngress = (annotations: Strings, path = "/", to = "next") =>
  nginxIngress("canary", { canary: "true", ...annotations }, { paths: [{ path, to }] });
const respondingPod = async (headers: Strings = {}, target = "/") =>
  (await fixture.send({ target, headers })).backendRequest?.pod;
const respondingService = async (headers?: Strings) => (await respondingPod(headers))?.split("/")[0];
const setCookieHeader = async (headers: Strings = {}, target = "/") =>
  (await fixture.send({ target, headers })).headers["set-cookie"];

describe("a canary", () => {
  const byHeader = { "canary-by-header": "X-Canary" };
  const fullWeight = { "canary-weight": "100" };
  test.each<[Strings, Strings, string]>([
    [{}, {}, "main"],
    [fullWeight, {}, "next"],
    [byHeader, { "x-canary": "always" }, "next"],
    [{ ...byHeader, ...fullWeight }, { "x-canary": "never" }, "main"],
    [{ ...byHeader, ...fullWeight }, { "x-canary": "other" }, "next"],
    [{ ...byHeader, "canary-by-header-value": "v2" }, { "x-canary": "v2" }, "next"],
    [{ ...byHeader, "canary-by-header-value": "v2" }, { "x-canary": "always" }, "main"],
    [{ ...byHeader, "canary-by-header-value": "v2", ...fullWeight }, { "x-canary": "never" }, "next"],
    [{ ...byHeader, "canary-by-header-pattern": "v[23].*beta$" }, { "x-canary": "app-v3-beta" }, "next"],
    [{ ...byHeader, "canary-by-header-pattern": "^v[23]" }, { "x-canary": "app-v3" }, "main"],
    [{ "canary-by-cookie": "beta" }, { cookie: "a=b; beta=always" }, "next"],
    [{ "canary-by-cookie": "beta", ...fullWeight }, { cookie: "beta=never" }, "main"],
    [{ ...byHeader, "canary-by-cookie": "beta" }, { "x-canary": "never", cookie: "beta=always" }, "main"],
  ])(
    "with the annotations %j, a request with the headers %j goes to the Service %s",
    async (annotations, headers, expected) => {
      // Create the canary first, to check that it does not take over the route by being the older Ingress.
      expect(await fixture.apply(canaryIngress(annotations), mainIngress())).toEqual([]);
      expect(await respondingService(headers)).toBe(expected);
    },
  );

  test("gets its share of the total weight", async () => {
    await fixture.apply(mainIngress(), canaryIngress({ "canary-weight": "250", "canary-weight-total": "1000" }));
    let count = 0;
    for (let n = 0; n < 200; n++) if ((await respondingService()) === "next") count++;
    // The canary should get about 50 of the 200 requests, with a standard deviation of 6.
    expect(count).toBeWithin(15, 90);
  });

  test("inherits access control and rewrites from the main Ingress", async () => {
    const events = await fixture.apply(
      mainIngress({ ...basicAuth, "rewrite-target": "/x" }),
      canaryIngress({ ...fullWeight, "rewrite-target": "/y" }),
    );
    expect((await fixture.send("/")).status).toBe(401);
    expect((await fixture.send({ target: "/", headers: credentials })).backendRequest).toMatchObject({
      pod: "next/0",
      target: "/x",
    });
    expect(events).toEqual(["AnnotationIgnored: a canary inherits these from Ingress shop/main: rewrite-target"]);
  });

  test("uses its own affinity annotation only with affinity-canary-behavior: legacy", async () => {
    const withAffinity = { ...fullWeight, affinity: "cookie" };
    expect(await fixture.apply(mainIngress(), canaryIngress(withAffinity))).toEqual([
      expect.stringMatching(/inherits .*: affinity$/),
    ]);
    expect(await setCookieHeader()).toBeUndefined();
    expect(
      await fixture.apply(mainIngress(), canaryIngress({ ...withAffinity, "affinity-canary-behavior": "legacy" })),
    ).toEqual([]);
    expect(await setCookieHeader()).toStartWith("INGRESSCOOKIE=");
  });

  test("gets no requests if it has no pods or has an unsupported access-control annotation", async () => {
    for (const unusable of [
      canaryIngress(fullWeight, "/", "empty"),
      canaryIngress({ ...fullWeight, "auth-type": "digest" }),
    ]) {
      await fixture.apply(mainIngress(), unusable);
      expect(await respondingService()).toBe("main");
    }
  });

  test("is not served without a main Ingress for its path", async () => {
    expect(await fixture.apply(mainIngress({}, "/a"), canaryIngress(fullWeight, "/b"))).toEqual([
      expect.stringMatching(/^CanaryIgnored/),
    ]);
    expect((await fixture.send("/b")).status).toBe(404);
  });

  test("keeps a session on the backend where it began", async () => {
    await fixture.apply(mainIngress({ affinity: "cookie" }), canaryIngress(byHeader));
    const sessionCookieFor = async (canaryHeader: string) =>
      (await setCookieHeader({ "x-canary": canaryHeader }))?.split(";")[0] ?? "";
    expect(await respondingService({ cookie: await sessionCookieFor("always") })).toBe("next");
    expect(await respondingService({ cookie: await sessionCookieFor("never"), "x-canary": "always" })).toBe("main");
    await fixture.apply(
      mainIngress({ affinity: "cookie" }),
      canaryIngress({ ...byHeader, "affinity-canary-behavior": "legacy" }),
    );
    expect(await sessionCookieFor("always")).toBe("");
  });
});

describe("the affinity cookie", () => {
  const cookieAttributes = async (headers?: Strings) => (await setCookieHeader(headers, "/app"))?.split("; ").slice(1);

  test("has the rule's path and no SameSite by default", async () => {
    await fixture.apply(mainIngress({ affinity: "cookie" }, "/app"));
    expect(await setCookieHeader({}, "/app")).toMatch(/^INGRESSCOOKIE=\w+; Path=\/app; HttpOnly$/);
    await fixture.apply(mainIngress({ affinity: "cookie", "use-regex": "true" }, "/app(.*)"));
    expect(await cookieAttributes()).toEqual(["Path=/", "HttpOnly"]);
  });

  test("includes every configured attribute", async () => {
    const options = {
      name: "stay",
      path: "/p",
      domain: ".shop.test",
      "max-age": "60",
      expires: "3600",
      secure: "true",
      samesite: "strict",
    };
    const annotations = Object.entries(options).map(([name, value]) => [`session-cookie-${name}`, value]);
    expect(await fixture.apply(mainIngress({ affinity: "cookie", ...Object.fromEntries(annotations) }))).toEqual([]);
    const cookie = (await setCookieHeader()) ?? "";
    expect(cookie).toMatch(
      /^stay=\w+; Path=\/p; Expires=[^;]+; Max-Age=60; Domain=.shop.test; Secure; HttpOnly; SameSite=Strict$/,
    );
    expect(Date.parse(/Expires=([^;]+)/.exec(cookie)?.[1] ?? "") - Date.now()).toBeWithin(3_500_000, 3_601_000);
  });

  test("omits SameSite=None for browsers that reject it", async () => {
    const conditionalSameSite = {
      "session-cookie-samesite": "None",
      "session-cookie-conditional-samesite-none": "true",
    };
    await fixture.apply(mainIngress({ affinity: "cookie", ...conditionalSameSite }));
    expect(await cookieAttributes({ "user-agent": "Chrome/120.0" })).toContain("SameSite=None");
    expect(await cookieAttributes({ "user-agent": "Chrome/66.0" })).toEqual(["Path=/", "HttpOnly"]);
  });
});

test("upstream-hash-by keeps each key on one pod, and uses all pods", async () => {
  expect(await fixture.apply(mainIngress({ "upstream-hash-by": "$http_x_user" }))).toEqual([]);
  const pods = new Set<string | undefined>();
  for (let user = 0; user < 60; user++) {
    const first = await respondingPod({ "x-user": `user-${user}` });
    expect(await respondingPod({ "x-user": `user-${user}` }, "/other")).toBe(first);
    pods.add(first);
  }
  expect(pods.size).toBe(3);
});
