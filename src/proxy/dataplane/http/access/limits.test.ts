import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { realClock } from "../../../../env/real/clock.ts";
import type { RateLimit } from "../../../../ingress/http_access.ts";
import { AccessFixture, annotatedIngress, basicAuthHeader } from "./access.test_support.ts";
import { RateLimiter } from "./rate_limits.ts";
import { isInCidrs } from "./sources.ts";

let fixture: AccessFixture;
beforeEach(() => {
  fixture = new AccessFixture();
});
afterEach(() => fixture.close());

describe("source ranges", () => {
  test.each([
    [{ "allowlist-source-range": "10.0.0.0/8, 127.0.0.1" }, 200],
    [{ "whitelist-source-range": "127.0.0.0/8" }, 200],
    [{ "whitelist-source-range": "127.0.0.4/30,::/0" }, 403],
    [{ "allowlist-source-range": "10.0.0.0/8", "whitelist-source-range": "0.0.0.0/0" }, 403],
    [{ "allowlist-source-range": "", "whitelist-source-range": "10.0.0.0/8" }, 403],
    [{ "denylist-source-range": "0.0.0.0/0" }, 403],
    [{ "denylist-source-range": "10.0.0.0/8" }, 200],
    [{ "denylist-source-range": "127.0.0.1", "allowlist-source-range": "127.0.0.0/8" }, 403],
    [{ "denylist-source-range": "127.0.0.1", "allowlist-source-range": "127.0.0.0/8", satisfy: "any" }, 403],
  ])("with the annotations %j, a client at 127.0.0.1 gets status %d", async (annotations, status) => {
    await fixture.serve(annotatedIngress("web", annotations));
    expect(await fixture.fetchStatus({ "x-forwarded-for": "10.0.0.1", "x-real-ip": "10.0.0.1" })).toBe(status);
  });

  test("an address matches neither an empty list nor invalid ranges", () => {
    expect(isInCidrs("192.0.2.7", [])).toBe(false);
    expect(isInCidrs("192.0.2.7", ["nonsense", "192.0.2.7/40", ""])).toBe(false);
  });
});

describe("the satisfy annotation", () => {
  test.each([
    ["any", { "allowlist-source-range": "127.0.0.1" }, [200, 200, 200]],
    ["any", { "allowlist-source-range": "10.0.0.1" }, [401, 401, 200]],
    ["any", { "allowlist-source-range": "0.0.0.0/0", "denylist-source-range": "127.0.0.1" }, [401, 401, 200]],
    ["any", { "denylist-source-range": "10.0.0.1" }, [401, 401, 200]],
    ["all", { "allowlist-source-range": "127.0.0.1" }, [401, 401, 200]],
    ["all", { "allowlist-source-range": "10.0.0.1" }, [403, 403, 403]],
    ["either", { "allowlist-source-range": "127.0.0.1" }, [401, 401, 200]],
  ])("satisfy=%s combines basic authentication with %j", async (satisfy, ranges, statuses) => {
    fixture.secrets.set("users", { auth: "ann:{PLAIN}right" });
    await fixture.serve(annotatedIngress("web", { satisfy, ...ranges, "auth-type": "basic", "auth-secret": "users" }));
    const attempts = [{}, basicAuthHeader("ann:wrong"), basicAuthHeader("ann:right")];
    expect(await Promise.all(attempts.map((headers) => fixture.fetchStatus(headers)))).toEqual(statuses);
    if (statuses[2] === 200)
      expect(await fixture.headersAtBackend(basicAuthHeader("ann:right"))).not.toHaveProperty("authorization");
  });
});

describe("rate limits", () => {
  test("the limit is per Ingress, counts failed sign-ins and survives configuration updates", async () => {
    fixture.secrets.set("users", { auth: "ann:{PLAIN}right" });
    const limits = { "limit-rpm": "1", "limit-burst-multiplier": "2", "auth-type": "basic", "auth-secret": "users" };
    const statuses: number[] = [];
    for (let attempt = 0; attempt < 4; attempt++) {
      await fixture.serve(annotatedIngress("web", limits), annotatedIngress("other", limits, { path: "/other" }));
      statuses.push(await fixture.fetchStatus());
    }
    expect(statuses).toEqual([401, 401, 401, 503]);
    expect(await fixture.fetchStatus({}, "/other")).toBe(401);
  });

  test.each(["limit-allowlist", "limit-whitelist"])("%s exempts clients", async (name) => {
    await fixture.serve(
      annotatedIngress("web", { "limit-rpm": "1", "limit-burst-multiplier": "1", [name]: "127.0.0.0/8" }),
    );
    for (let attempt = 0; attempt < 4; attempt++) expect(await fixture.fetchStatus()).toBe(200);
  });

  test("limit-connections counts requests until they complete", async () => {
    const arrived = Promise.withResolvers<void>();
    const finish = Promise.withResolvers<void>();
    const slowHandler = async () => {
      arrived.resolve();
      await finish.promise;
      return new Response();
    };
    fixture.services.set("app", [fixture.startBackend(slowHandler)]);
    await fixture.serve(annotatedIngress("web", { "limit-connections": "1" }));
    const first = fixture.fetchStatus();
    await arrived.promise;
    expect(await fixture.fetchStatus()).toBe(503);
    finish.resolve();
    expect([await first, await fixture.fetchStatus()]).toEqual([200, 200]);
  });

  // The limiter evicts idle clients each time it has seen `generationSize` clients.
  function createLimiter(rates: RateLimit["rates"], generationSize?: number) {
    const time = { nowMs: 1e9 };
    const limiter = new RateLimiter({ ...realClock, monotonicMs: () => time.nowMs }, generationSize);
    const filter: RateLimit = { type: "rateLimit", zone: "z", rates, exempt: [] };
    const countAdmitted = (address: string, attempts = 100) =>
      Array.from({ length: attempts }, () => limiter.check(filter, address)).filter(({ denial }) => !denial).length;
    return { time, countAdmitted };
  }

  test("admits burst + 1 requests immediately, then requests at the configured rate", () => {
    const { time, countAdmitted } = createLimiter([{ requests: 3, perMs: 1000, burst: 15 }]);
    expect(countAdmitted("192.0.2.1")).toBe(16);
    time.nowMs += 1000;
    expect(countAdmitted("192.0.2.1")).toBe(3);
    time.nowMs += 3_600_000;
    expect(countAdmitted("192.0.2.1")).toBe(16);
  });

  test("a request rejected by one limit does not count against the other limit", () => {
    const { time, countAdmitted } = createLimiter([
      { requests: 1, perMs: 1000, burst: 0 },
      { requests: 1, perMs: 60_000, burst: 2 },
    ]);
    const perSecond = Array.from({ length: 4 }, () => {
      time.nowMs += 1000;
      return countAdmitted("192.0.2.1");
    });
    expect(perSecond).toEqual([1, 1, 1, 0]);
  });

  test("treats an IPv6 /64 as one client", () => {
    const { countAdmitted } = createLimiter([{ requests: 1, perMs: 1000, burst: 0 }]);
    expect(["2001:db8::1", "2001:db8::2", "2001:db8:0:1::1"].map((address) => countAdmitted(address))).toEqual([
      1, 0, 1,
    ]);
  });

  test("evicts idle clients but not active clients", () => {
    const { countAdmitted } = createLimiter([{ requests: 1, perMs: 1000, burst: 0 }], 10);
    expect([countAdmitted("192.0.2.1"), countAdmitted("192.0.2.2")]).toEqual([1, 1]);
    for (let other = 0; other < 50; other++) {
      countAdmitted(`10.0.0.${other}`, 1);
      expect(countAdmitted("192.0.2.1", 1)).toBe(0);
    }
    expect(countAdmitted("192.0.2.2")).toBe(1);
  });
});
