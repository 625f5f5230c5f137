import { expect, test } from "bun:test";
import type { HttpBackend, HttpRoute } from "../ingress/http_state.ts";
import { RestrictedFrontendIndex } from "./restricted_frontends.ts";
import { applyRoutePolicies } from "./route_policies.ts";
import type { Listener } from "./state.ts";

/**
 * The client CIDRs that each pod's NetworkPolicies admit. Names are used in place of pod IPs. The pod "open" is not
 * listed, so it admits all clients.
 */
const admittedClientsByPod: Record<string, string[]> = { closed: [], office: ["192.0.2.0/24"], desk: ["192.0.2.7/32"] };

const backend = (...pods: string[]): HttpBackend => ({
  key: "shop/web:80",
  weight: 1,
  protocol: "http",
  endpoints: pods.map((address) => ({ address, port: 80 })),
});
const allowlistFilter = (...allowed: string[]) => ({ type: "sources", allowed }) as const;

function withPolicies(overrides: Pick<HttpRoute, "backends" | "filters">): HttpRoute | undefined {
  const routes = [{ key: "web", path: { type: "prefix", value: "/" } as const, ...overrides }];
  const state = { certificates: [], listeners: [{ port: 80, tls: false, hosts: [{ name: "", routes }] }] };
  return applyRoutePolicies(state, (address) => admittedClientsByPod[address]).listeners[0]?.hosts[0]?.routes[0];
}

test("a backend skips pods that admit no clients, and serves only the clients that all remaining pods admit", () => {
  const backendFor = (...pods: string[]) => withPolicies({ backends: [backend(...pods)] })?.backends[0];
  expect(backendFor("open")).toEqual(backend("open"));
  expect(backendFor()).toEqual(backend());
  expect(backendFor("closed")?.filters).toEqual([allowlistFilter()]);
  expect(backendFor("office", "office", "open", "desk")?.filters).toEqual([
    allowlistFilter("192.0.2.0/24"),
    allowlistFilter("192.0.2.7/32"),
  ]);
  expect(backendFor("closed", "open")).toEqual(backend("open"));
});

test("requests are not mirrored to pods that a NetworkPolicy restricts", () => {
  const mirror = (...pods: string[]) => [{ type: "mirror", backend: backend(...pods) } as const];
  const filters = mirror("office", "open");
  const route = withPolicies({ filters, backends: [{ ...backend("open"), filters }] });
  expect([route?.filters, route?.backends[0]?.filters]).toEqual([mirror("open"), mirror("open")]);
});

test("applies the NetworkPolicies of an authentication service's pods to forward-auth requests", () => {
  const subrequest = {
    method: "GET",
    target: "/",
    headers: [],
    responseHeaders: [],
    alwaysSetCookie: false,
    timeoutMs: 1,
  };
  const filter = { type: "forwardAuth", subrequest, authority: "sso", backend: backend("office") } as const;
  const route = withPolicies({ filters: [filter], backends: [backend("open")] });
  expect(route?.filters).toMatchObject([{ backend: { filters: [allowlistFilter("192.0.2.0/24")] } }]);
});

test("applies NetworkPolicies even if a backend reaches its pods through a node port, load balancer or external IP", () => {
  const endpoints = [{ address: "office", port: 8080 }];
  const listeners: Listener[] = [
    { key: "a/a:/TCP/node", protocol: "TCP", frontend: { type: "nodePort", port: 30080 }, endpoints },
    {
      key: "a/a:/TCP/at/x",
      protocol: "TCP",
      frontend: { type: "clusterIP", address: "192.0.2.9", port: 81 },
      endpoints,
    },
    { key: "a/p:.82/TCP/host", protocol: "TCP", frontend: { type: "nodePort", port: 82 }, endpoints },
  ];
  const frontends = new RestrictedFrontendIndex(listeners, ["192.0.2.1"], new Set(["office"]));
  const backendAt = (address: string, port: number) => {
    const backends = [{ ...backend(), endpoints: [{ address, port }] }];
    const routes = [{ key: "web", path: { type: "prefix", value: "/" } as const, backends }];
    const state = { certificates: [], listeners: [{ port: 80, tls: false, hosts: [{ name: "", routes }] }] };
    return applyRoutePolicies(state, (pod) => admittedClientsByPod[pod], frontends).listeners[0]?.hosts[0]?.routes[0]
      ?.backends[0];
  };
  expect(backendAt("192.0.2.1", 30080)).toMatchObject({ endpoints, filters: [allowlistFilter("192.0.2.0/24")] });
  expect(backendAt("192.0.2.9", 81)).toMatchObject({ endpoints, filters: [allowlistFilter("192.0.2.0/24")] });
  expect(backendAt("192.0.2.1", 9000)?.filters).toBeUndefined();
  expect(backendAt("198.51.100.1", 30080)?.filters).toBeUndefined();
  expect(frontends.forProxy).toEqual({
    addressed: ["192.0.2.9:81"],
    nodePorts: [30080, 82],
    nodeAddresses: ["192.0.2.1"],
  });
});
