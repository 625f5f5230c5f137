import { expect, test } from "bun:test";
import type { Pod } from "../kinds/core/pod.ts";
import type { Service } from "../kinds/core/service.ts";
import type { Observed } from "../kinds/kind.ts";
import { type HostIpv6, ipv6Requests, planIpv6Ports } from "./ipv6_ports.ts";
import type { AdmittedClients } from "./route_policies.ts";
import type { Listener } from "./state.ts";

interface Case {
  readonly annotations?: Record<string, string>;
  readonly spec?: object;
  readonly listener?: Partial<Listener>;
  readonly host?: Partial<HostIpv6>;
  readonly admitted?: AdmittedClients;
}

function plan({ annotations = { "wherry.io/ipv6": "true" }, spec, listener, host, admitted }: Case) {
  const object = { metadata: { name: "web", annotations }, spec: { type: "LoadBalancer", selector: {}, ...spec } };
  const listeners: Listener[] = [
    {
      key: "shop/web:/TCP/at/192.0.2.1",
      protocol: "TCP",
      frontend: { type: "clusterIP", address: "192.0.2.1", port: 80 },
      endpoints: [{ address: "10.42.0.5", port: 8080 }],
      ...listener,
    },
  ];
  // Safe casts: the plan reads no other fields.
  const service = object as unknown as Observed<Service>;
  const pod = object as unknown as Observed<Pod>;
  const requests = ipv6Requests(listeners, { nodeIp: "192.0.2.1", service: () => service, pod: () => pod });
  const facts = { sockets: [], hasOwnRules: false, ...host };
  return planIpv6Ports(requests, facts, "10.42.0.0/16", admitted ?? (() => undefined));
}

const frontend = { type: "nodePort", port: 80 } as const;
const socketAt = (address: string) => ({ sockets: [{ protocol: "TCP", address, port: 80 }] });
const onlyIpv4 = { loadBalancerSourceRanges: ["192.0.2.0/24"] };
const always = { "wherry.io/ipv6": "always" };

test.each<[string, Case, object]>([
  ["a load balancer", {}, { allowLists: [] }],
  ["a node port", { listener: { key: "shop/web:/TCP/node", frontend } }, {}],
  ["a host port", { listener: { key: "shop/web:.80/TCP/host", frontend } }, {}],
  [
    "source ranges and a policy",
    { spec: { loadBalancerSourceRanges: ["10.0.0.0/8", " 2001:db8::1/32"] }, admitted: () => ["2001:db8:1::/48"] },
    { allowLists: [["2001:db8::/32"], ["2001:db8:1::/48"]] },
  ],
  ["a host process on one address", { host: socketAt("::1") }, { keptAddresses: ["::1"] }],
  ["always, despite firewall rules", { annotations: always, host: { hasOwnRules: true } }, {}],
  ["policy Local with the PROXY protocol", { listener: { exposure: "local", relay: { proxyProtocol: 2 } } }, {}],
])("opens the port for %s", (_, input, fields) => {
  expect(plan(input).ports).toMatchObject([{ port: 80, endpoints: [{ address: "10.42.0.5" }], ...fields }]);
});

test.each<[string, Case]>([
  ["a Service of an earlier release", { annotations: {} }],
  ["a Service that has opted out", { annotations: { "wherry.io/ipv6": "false" } }],
  ["a binding to 0.0.0.0", { annotations: { ...always, "wherry.io/ipv4-only-ports": "53/UDP,80/TCP" } }],
  ["a binding to 127.0.0.1", { listener: { key: "shop/web:127.0.0.1.80/TCP/host" } }],
  ["an address of the pool", { listener: { key: "shop/web:/TCP/at/192.0.2.100" } }],
  ["an external IP", { spec: { type: "ClusterIP" } }],
  ["IPv4 source ranges", { annotations: always, spec: onlyIpv4 }],
  ["the node port of IPv4 source ranges", { spec: onlyIpv4, listener: { key: "shop/web:/TCP/node", frontend } }],
  [
    "source ranges in the annotation",
    { annotations: { ...always, "service.beta.kubernetes.io/load-balancer-source-ranges": "10.0.0.0/8" } },
  ],
  ["a policy that admits no IPv6 client", { annotations: always, admitted: () => [] }],
  [
    "an endpoint that is no pod",
    { listener: { endpoints: ["10.42.0.1", "192.0.2.1"].map((address) => ({ address, port: 30080 })) } },
  ],
  ["a host process on all addresses", { host: socketAt("::") }],
])("keeps the port closed for %s", (_, input) => {
  expect(plan(input)).toEqual({ ports: [], closed: [] });
});

test.each<[Case, string]>([
  [{ host: { hasOwnRules: true } }, "DOCKER-USER"],
  [{ listener: { exposure: "local" } }, "externalTrafficPolicy is Local"],
])("says why a port stays closed if a protection would be bypassed: %j", (input, reason) => {
  expect(plan(input)).toMatchObject({ ports: [], closed: [{ message: expect.stringContaining(reason) }] });
});
