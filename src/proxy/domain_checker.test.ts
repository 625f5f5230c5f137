import { expect, test } from "bun:test";
import { sleep } from "../env/clock.ts";
import type { CheckTarget } from "../ingress/checks/target.ts";
import { VirtualClock } from "../sim/clock.ts";
import { DomainChecker, domainChecksTimeoutMs } from "./domain_checker.ts";
import type { ProbeResult } from "./probe.ts";
import { proxyState } from "./state.test_support.ts";

const target = {
  domain: { route: { kind: "Ingress", namespace: "shop", name: "web" }, host: "shop.example", path: "/" },
  listeners: [],
  outcome: {
    listener: { port: 80 },
    route: { key: "route" },
    backend: { key: "shop/web:80", protocol: "http", endpoints: [{ address: "10.42.1.2", port: 8080 }] },
  },
} as unknown as CheckTarget;

async function check(outcome: ProbeResult["outcome"], unreachableAddress: string) {
  const checker = new DomainChecker({
    link: { apply: async () => {}, probe: async () => ({ outcome }) },
    clock: new VirtualClock(),
    nodeIp: "192.0.2.1",
    findPodNetworkProblem: async (addresses) => (addresses.includes(unreachableAddress) ? "no path" : undefined),
  });
  const query = { isFresh: true, skipsApps: false, seesAllNamespaces: true };
  return (await checker.check({ state: proxyState({}), targets: [target] }, query))[0];
}

test("a domain that gets no answer blames the pod network only if that does not reach the app's node", async () => {
  for (const cause of ["connectionFailed", "timeout"] as const) {
    const reason = "shop.example does not reach the app: no path";
    expect(await check(cause, "10.42.1.2")).toMatchObject({ cause, isNetworkFault: true, reason });
    expect((await check(cause, "10.42.2.2"))?.reason).toContain("port 8080");
  }
  expect((await check("notHttp", "10.42.1.2"))?.reason).toContain("does not answer with HTTP");
});

/** Thirty unvisited apps whose memory is short. `answerMs` gets the number of the app's request, from 1. */
function idleApps(answerMs: (request: number) => number) {
  const clock = new VirtualClock();
  const names = Array.from({ length: 30 }, (_, index) => `app${index}`);
  const targets = names.map((name) => {
    const service = { namespace: name, name };
    const outcome = { ...target.outcome, host: name };
    return { ...target, domain: { ...target.domain, route: service, service }, outcome } as unknown as CheckTarget;
  });
  const visits = Object.fromEntries(names.map((name) => [`${name}/${name}`, "none" as const]));
  const counts = new Map<string, number>();
  const load = { now: 0, peak: 0, total: 0 };
  const probe = async (sent: object): Promise<ProbeResult> => {
    const key = JSON.stringify(sent);
    counts.set(key, (counts.get(key) ?? 0) + 1);
    const ms = answerMs(counts.get(key) ?? 0);
    load.total++;
    load.peak = Math.max(load.peak, ++load.now);
    await sleep(clock, Math.min(ms, 10_000));
    load.now--;
    return ms > 10_000 ? { outcome: "timeout" } : { outcome: "response", status: 200 };
  };
  const checker = new DomainChecker({ link: { apply: async () => {}, probe }, clock, nodeIp: "192.0.2.1" });
  const results = async (isFresh: boolean) => {
    Object.assign(load, { peak: 0, total: 0 });
    const query = { isFresh, visits, skipsApps: false, seesAllNamespaces: true };
    const checks = await clock.complete(
      checker.check({ state: proxyState({}), targets }, query),
      domainChecksTimeoutMs,
    );
    return [...new Set(checks.map(({ result }) => result))];
  };
  return { clock, load, results };
}

test("idle apps leave swap a few at a time, for a fresh check and when their results expire", async () => {
  const { clock, load, results } = idleApps((request) => (request === 1 ? 900 : 10));
  expect(await results(true)).toEqual(["answered"]);
  expect(load.peak).toBeLessThanOrEqual(4);
  await clock.advance(600_000);
  for (const expected of [...Array(10).fill(3), 0]) {
    expect([await results(false), load.total]).toEqual([["answered"], expected]);
    await clock.advance(30_000);
  }
});

test("an idle app that is slow to leave swap is not down, and all that hang are found in time", async () => {
  expect(await idleApps((request) => (request === 1 ? 15_000 : 10)).results(true)).toEqual(["answered"]);
  expect(await idleApps(() => 15_000).results(true)).toEqual(["unreachable"]);
});
