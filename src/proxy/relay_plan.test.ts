import { expect, test } from "bun:test";
import type { HttpHost, HttpListener, HttpRoute } from "../ingress/http_state.ts";
import { stored } from "../ingress/objects.test_support.ts";
import type { Service } from "../kinds/core/service.ts";
import type { Published } from "../wherry_api/networking/relay.ts";
import { nothingPublished } from "../wherry_api/networking/relay_config.ts";
import { planRelay, type RelayInputs } from "./relay_plan.ts";

const owner = { namespace: "shop", app: "shop" };

function plan(published: Partial<Published>, inputs: Partial<RelayInputs>) {
  const link = { address: "relay.test", relayKey: "", clusterKey: "", server: "1" };
  const roster = { claim: "c", revision: 1, servers: ["1"] };
  return planRelay(
    { ...link, roster, listRevision: 1, published: { ...nothingPublished, ...published } },
    {
      http: undefined,
      listeners: [],
      apiServer: undefined,
      admittedClients: () => undefined,
      servicesOf: () => [],
      ...inputs,
    },
  );
}

const route = (key: string, app?: string): HttpRoute => ({
  key,
  ...(app && { app }),
  path: { type: "prefix", value: "/" },
  backends: [],
});
const own = route("ingress/shop/web/0", "shop");
const host = (name: string, ...routes: HttpRoute[]): HttpHost => ({ name, routes });
const listener = (hosts: HttpHost[], fields = {}): HttpListener => ({ port: 443, tls: true, hosts, ...fields });

test.each<[string, HttpListener[], boolean]>([
  ["its app has it", [listener([host("a.test", own), host("", route("ingress/other/web/0"))])], true],
  [
    "it also has a challenge and a redirect",
    [listener([host("a.test", route("acme/a"), route("ingress/shop/www/0"), own)])],
    true,
  ],
  ["another namespace has taken it", [listener([host("a.test", route("ingress/other/web/0", "shop"))])], false],
  [
    "another app of the namespace has taken it",
    [listener([host("a.test", route("ingress/shop/web/0", "blog"))])],
    false,
  ],
  ["only a route without an app has it", [listener([host("a.test", route("ingress/shop/web/0"))])], false],
  [
    "a TLSRoute takes it",
    [listener([host("a.test", own)], { tlsRoutes: [{ name: "*.test", mode: "passthrough", backends: [] }] })],
    false,
  ],
  ["only a wildcard of its app matches", [listener([host("*.test", own)])], false],
])("a published domain is judged by its routes if %s", (_, listeners, passes) => {
  const { domains } = plan({ domains: [{ domain: "a.test", owner }] }, { http: { listeners, certificates: [] } });
  expect(domains).toEqual(passes ? ["a.test"] : []);
});

test("the routes that others add to a published domain stay private", () => {
  const others = [route("ingress/other/admin/0"), route("ingress/shop/blog/0", "blog")];
  const listeners = [
    listener([host("a.test", ...others, own)]),
    listener([host("*.test", route("ingress/other/all/0"))]),
  ];
  const privateKeys = (...owners: (typeof owner)[]) => {
    const domains = owners.map((one) => ({ domain: "a.test", owner: one }));
    return plan({ domains }, { http: { listeners, certificates: [] } }).privateRoutes?.map(({ key }) => key);
  };
  expect(privateKeys(owner)).toEqual(["ingress/other/admin/0", "ingress/shop/blog/0", "ingress/other/all/0"]);
  expect(privateKeys(owner, { ...owner, app: "blog" })).toEqual(["ingress/other/admin/0", "ingress/other/all/0"]);
});

test("an entry without an owner passes only for the console", () => {
  const passing = (one: HttpRoute) =>
    plan(
      { domains: [{ domain: "a.test" }] },
      { http: { listeners: [listener([host("a.test", one)])], certificates: [] } },
    ).domains;
  expect(passing(route("ingress/kube-system/wherry-console/0"))).toEqual(["a.test"]);
  expect(passing(route("ingress/kube-system/other/0"))).toEqual([]);
});

function relayedPorts(annotations: Record<string, string>, admitted?: string[], app = "shop") {
  const service = stored<Service>({
    metadata: { name: "broker", annotations },
    spec: {
      type: "LoadBalancer",
      selector: { "compose.wherry.io/project": app },
      ports: [{ name: "mqtt", port: 1883 }],
    },
  });
  const frontend = { type: "clusterIP", address: "10.43.0.9", port: 1883 } as const;
  const endpoints = [{ address: "10.42.0.2", port: 1883 }];
  const listeners = [{ key: "shop/broker:mqtt/TCP", protocol: "TCP", frontend, endpoints }] as const;
  return plan(
    { ports: [{ port: 1883, owner }] },
    { listeners, servicesOf: () => [service], admittedClients: () => admitted },
  ).ports;
}

test("a port's visitors must pass its source ranges and its pods' policies", () => {
  const ranges = { "service.beta.kubernetes.io/load-balancer-source-ranges": "198.51.100.0/24, 2001:db8::/32" };
  expect(relayedPorts(ranges, ["198.51.100.7/32"])).toEqual([
    {
      port: 1883,
      target: { address: "10.43.0.9", port: 1883 },
      allowLists: [["198.51.100.0/24", "2001:db8::/32"], ["198.51.100.7/32"]],
    },
  ]);
});

test("a port does not pass if it is local, closed, admits nobody, or is another app's", () => {
  expect(relayedPorts({})).toHaveLength(1);
  expect(relayedPorts({ "wherry.io/local-ports": "1883/TCP" })).toEqual([]);
  expect(relayedPorts({ "wherry.io/closed": "true" })).toEqual([]);
  expect(relayedPorts({}, [])).toEqual([]);
  expect(relayedPorts({}, undefined, "blog")).toEqual([]);
});
