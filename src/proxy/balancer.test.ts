import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { Balancer } from "./balancer.ts";
import type { EndpointAddress } from "./state.ts";

const endpoint = (n: number): EndpointAddress => ({ address: `10.42.0.${n}`, port: 80 });

function createBalancer(count: number, affinitySeconds = 0) {
  const time = { ms: 0 };
  const loadBalancer = new Balancer({ nowMs: () => time.ms, failureCooldownMs: 2000, affinityLimit: 3 });
  loadBalancer.setEndpoints(
    Array.from({ length: count }, (_, n) => endpoint(n)),
    affinitySeconds,
  );
  return { loadBalancer, time };
}
/** Calls `pick` repeatedly, and joins the last octets of the picked IPs into one string, such as "0120". */
const picks = (loadBalancer: Balancer, times: number, client = "c") =>
  Array.from({ length: times }, () => loadBalancer.pick(client)?.address.split(".")[3]).join("");

describe("Balancer", () => {
  test("picks endpoints in round-robin order", () => {
    expect(picks(createBalancer(3).loadBalancer, 7)).toBe("0120120");
    expect(picks(createBalancer(1).loadBalancer, 3)).toBe("000");
    expect(createBalancer(0).loadBalancer.pick("c")).toBeUndefined();
  });

  test("skips a failed endpoint during its cooldown, then tries it again", () => {
    const { loadBalancer, time } = createBalancer(3);
    loadBalancer.recordFailure(endpoint(1));
    expect(picks(loadBalancer, 4)).toBe("0202");
    time.ms = 2000;
    expect(picks(loadBalancer, 3)).toContain("1");
  });

  test("a success ends an endpoint's cooldown immediately", () => {
    const { loadBalancer } = createBalancer(2);
    loadBalancer.recordFailure(endpoint(1));
    loadBalancer.recordSuccess(endpoint(1));
    expect(picks(loadBalancer, 2)).toBe("01");
  });

  test("still picks an endpoint if all have failed", () => {
    const { loadBalancer } = createBalancer(2);
    loadBalancer.recordFailure(endpoint(0));
    loadBalancer.recordFailure(endpoint(1));
    expect(loadBalancer.pick("c")).toBeDefined();
  });

  test("tries each endpoint once per connection", () => {
    const { loadBalancer } = createBalancer(3);
    const tried = new Set<EndpointAddress>();
    for (let next = loadBalancer.pick("c", tried); next !== undefined; next = loadBalancer.pick("c", tried)) {
      expect(tried.has(next)).toBe(false);
      tried.add(next);
      loadBalancer.recordFailure(next);
    }
    expect(tried.size).toBe(3);
  });

  test("session affinity ends on idle timeout, endpoint removal or endpoint failure", () => {
    const { loadBalancer, time } = createBalancer(3, 60);
    expect(picks(loadBalancer, 3, "a")).toBe("000");
    expect(picks(loadBalancer, 2, "b")).toBe("11");
    time.ms = 59_000;
    expect(picks(loadBalancer, 1, "a")).toBe("0");
    time.ms = 118_000;
    expect(picks(loadBalancer, 1, "a")).toBe("0");
    expect(picks(loadBalancer, 1, "b")).toBe("2");
    loadBalancer.recordFailure(endpoint(0));
    expect(picks(loadBalancer, 2, "a")).not.toContain("0");
    loadBalancer.setEndpoints([endpoint(0)], 60);
    expect(picks(loadBalancer, 1, "b")).toBe("0");
  });

  test("the affinity table is bounded", () => {
    const { loadBalancer } = createBalancer(2, 60);
    const first = loadBalancer.pick("a");
    for (const client of ["b", "c", "d"]) loadBalancer.pick(client);
    loadBalancer.pick("e");
    // "a" was evicted, so round robin assigns it the other endpoint.
    expect(loadBalancer.pick("a")).not.toEqual(first);
  });

  test("setEndpoints returns the time of the last pick if an endpoint was removed", () => {
    const { loadBalancer, time } = createBalancer(2);
    time.ms = 500;
    loadBalancer.pick("c");
    time.ms = 900;
    expect(loadBalancer.setEndpoints([endpoint(1), endpoint(0), endpoint(2)])).toBe(Number.NEGATIVE_INFINITY);
    expect(loadBalancer.setEndpoints([endpoint(1), endpoint(0)])).toBe(500);
  });

  test("picks only current endpoints after any sequence of operations", () => {
    const step = fc.oneof(
      fc.record({ do: fc.constant("replace" as const), endpoints: fc.uniqueArray(fc.integer({ min: 0, max: 5 })) }),
      fc.record({
        do: fc.constantFrom("pick" as const, "fail" as const, "succeed" as const, "wait" as const),
        endpoints: fc.constant([]),
        n: fc.integer({ min: 0, max: 5 }),
      }),
    );
    fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const { loadBalancer, time } = createBalancer(2);
        let present = new Set([0, 1]);
        for (const s of steps) {
          if (s.do === "replace") {
            present = new Set(s.endpoints);
            loadBalancer.setEndpoints(s.endpoints.map(endpoint));
          } else if (s.do === "fail") loadBalancer.recordFailure(endpoint(s.n));
          else if (s.do === "succeed") loadBalancer.recordSuccess(endpoint(s.n));
          else if (s.do === "wait") time.ms += s.n * 700;
          const picked = loadBalancer.pick("c");
          expect(picked !== undefined).toBe(present.size > 0);
          if (picked !== undefined) expect(present.has(Number(picked.address.split(".")[3]))).toBe(true);
        }
        time.ms += 10_000;
        expect(
          new Set(
            picks(loadBalancer, present.size)
              .split("")
              .filter((c) => c !== ""),
          ).size,
        ).toBe(present.size);
      }),
      { numRuns: 200 },
    );
  });
});
