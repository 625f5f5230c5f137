import { expect, test } from "bun:test";
import type { CheckTarget } from "../ingress/checks/target.ts";
import { VirtualClock } from "../sim/clock.ts";
import { DomainChecker } from "./domain_checker.ts";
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
