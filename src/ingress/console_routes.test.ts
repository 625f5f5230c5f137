import { expect, test } from "bun:test";
import { certificateSpecs } from "../control/ingress/certificate_plan.ts";
import type { ConfigMap } from "../kinds/core/config_map.ts";
import type { Service } from "../kinds/core/service.ts";
import type { EndpointSlice } from "../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../kinds/kind.ts";
import type { Ingress } from "../kinds/networking/ingress.ts";
import { consoleBackend, consoleIngressRef } from "../wherry_api/networking/console_ingress.ts";
import { hostIngress } from "../wherry_api/networking/host_ingress.ts";
import type { HttpRoute } from "./http_state.ts";
import { type IngressObjects, ingressRoutes } from "./ingress_routes.ts";
import { mergedState } from "./merged_state.ts";
import { clusterOf, ingressOf, responseFor, routeFor, stored } from "./objects.test_support.ts";
import { HostOwners } from "./owners/host_owners.ts";

const host = "console.example.com";
const nginx = "nginx.ingress.kubernetes.io";

function consoleIngressIn(namespace: string = consoleIngressRef.namespace, annotations = {}): Observed<Ingress> {
  const { metadata, spec } = hostIngress(consoleIngressRef.name, host, { resource: consoleBackend }, "auto");
  return stored<Ingress>({
    metadata: { ...metadata, namespace, annotations: { ...metadata.annotations, ...annotations } },
    spec,
  });
}

function routesOf(ingresses: readonly Observed<Ingress>[], { servers = ["192.0.2.11"], hasCa = true } = {}) {
  const base = clusterOf(ingresses);
  const metadata = { namespace: "default", name: "kubernetes" };
  const apiService = stored<Service>({ metadata, spec: { ports: [{ name: "https", port: 443 }] } });
  const slice = stored<EndpointSlice>({
    metadata,
    addressType: "IPv4",
    ports: [{ name: "https", port: 6443 }],
    endpoints: servers.map((address) => ({ addresses: [address] })),
  });
  const objects: IngressObjects = {
    ...base,
    service: (namespace, name) => (name === "kubernetes" ? apiService : base.service(namespace, name)),
    slices: (namespace, name) => (name === "kubernetes" ? [slice] : base.slices(namespace, name)),
    configMap: () => (hasCa ? stored<ConfigMap>({ metadata, data: { "ca.crt": "the CA" } }) : undefined),
  };
  return ingressRoutes(objects, 0);
}

test("the console's host is proxied to the API servers over verified HTTPS", () => {
  const { httpHosts, httpsHosts } = routesOf([consoleIngressIn(undefined, { [`${nginx}/ssl-redirect`]: "false" })]);
  expect(responseFor(httpHosts, host, "/console/")).toBe("308");
  expect(routeFor(httpsHosts, host, "/console/")?.backends).toMatchObject([
    {
      protocol: "https",
      endpoints: [{ address: "192.0.2.11", port: 6443 }],
      tls: { verify: { name: "kubernetes.default.svc", ca: "the CA" } },
      filters: [{ change: { set: [{ name: "x-wherry-console-host" }], remove: ["authorization"] } }],
    },
  ]);
});

test("plain HTTP is never served, and a request that a redirect would send back is told what to set", () => {
  expect(routeFor(routesOf([consoleIngressIn()]).httpHosts, host, "/console/")).toMatchObject({
    backends: [],
    filters: [
      { type: "redirect", onlyIfPlainHttp: true, marker: "from-http" },
      { type: "answer", status: 400, body: expect.stringContaining("--ingress-trusted-proxies") },
    ],
  });
});

test("the console returns 503 if the CA is missing or its Ingress is not in kube-system", () => {
  expect(responseFor(routesOf([consoleIngressIn()], { hasCa: false }).httpsHosts, host, "/")).toBe("503");
  expect(responseFor(routesOf([consoleIngressIn("shop")]).httpsHosts, host, "/")).toBe("503");
});

test("other Ingresses can neither change the routes of the console's host nor get a certificate for that host", () => {
  const tenantIngresses = [
    ingressOf("root", { paths: [{ host, to: "web" }], annotations: { "wherry.io/tls": "auto" } }),
    ingressOf("path", { paths: [{ host, path: "/console/app.js", type: "Exact", to: "web" }] }),
    ingressOf("wildcard", { paths: [{ host: "*.example.com", path: "/api", to: "web" }] }),
    ingressOf("closing", {
      paths: [{ host, path: "/x", to: "web" }],
      annotations: { [`${nginx}/auth-tls-secret`]: "a/b" },
    }),
    ingressOf("canary", {
      paths: [{ host, to: "web" }],
      annotations: { [`${nginx}/canary`]: "true", [`${nginx}/canary-weight`]: "100" },
    }),
  ];
  const all = [...tenantIngresses, consoleIngressIn()];
  const { httpsHosts, findings } = routesOf(all);
  const tableOf = (hosts: typeof httpsHosts) => hosts.find(({ name }) => name === host);
  expect(tableOf(httpsHosts)).toEqual(tableOf(routesOf([consoleIngressIn()]).httpsHosts));
  expect(responseFor(httpsHosts, "shop.example.com", "/api")).toBe("web");
  const reservedHostFindings = findings.filter(({ reason }) => reason === "HostReserved");
  expect(reservedHostFindings.map(({ ingress }) => ingress.metadata.name)).toEqual([
    "root",
    "path",
    "closing",
    "canary",
  ]);
  expect([...certificateSpecs(all, new HostOwners([], []))].map(([key, { hosts }]) => [key, hosts])).toEqual([
    ["shop/root-tls", []],
    ["kube-system/wherry-console-tls", [host]],
  ]);
});

test("a Gateway cannot serve the console's host on any port", () => {
  const backends = [{ key: "web", weight: 1, protocol: "http", endpoints: [{ address: "web", port: 80 }] }] as const;
  const routes: HttpRoute[] = [{ key: "gateway", path: { type: "prefix", value: "/console" }, backends }];
  const listeners = [
    { port: 443, tls: true, hosts: [{ name: host, routes }] },
    { port: 8443, tls: true, hosts: [{ name: "", routes }] },
  ];
  const state = mergedState(routesOf([consoleIngressIn()]), { listeners, certificates: [] }, /* hasIngresses */ true);
  expect(state.listeners.map(({ hosts }) => responseFor(hosts, host, "/console/"))).toEqual([
    "308",
    "192.0.2.11",
    "404",
  ]);
});

test("each API server gets its own sign-in route, which is selected by a query parameter and keeps the IP allowlist", () => {
  const ingress = consoleIngressIn(undefined, { [`${nginx}/whitelist-source-range`]: "198.51.100.0/24" });
  const routes = routesOf([ingress], { servers: ["192.0.2.11", "192.0.2.12"] }).httpsHosts.at(-1)?.routes ?? [];
  expect(
    routes.map(({ query, backends }) => [
      query?.[0]?.value,
      backends[0]?.endpoints.map((endpoint) => endpoint.address),
    ]),
  ).toEqual([
    ["192.0.2.11", ["192.0.2.11"]],
    ["192.0.2.12", ["192.0.2.12"]],
    [undefined, ["192.0.2.11", "192.0.2.12"]],
  ]);
  expect(routes.map(({ filters }) => filters?.length)).toEqual([1, 1, 1]);
});
