import { expect, test } from "bun:test";
import type { ConfigMap } from "../../kinds/core/config_map.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { BackendTLSPolicy } from "../../kinds/gateway/backend_tls_policy.ts";
import type { Gateway, GatewayListener } from "../../kinds/gateway/gateway.ts";
import type { HTTPRoute } from "../../kinds/gateway/http_route.ts";
import type { ListenerSet } from "../../kinds/gateway/listener_set.ts";
import type { ReferenceGrant } from "../../kinds/gateway/reference_grant.ts";
import type { BackendRef, ParentRef } from "../../kinds/gateway/route.ts";
import type { StreamRoute } from "../../kinds/gateway/stream_routes.ts";
import { formatHostRecord, ownedHostsAnnotation } from "../../wherry_api/networking/host_record.ts";
import {
  certificateSecret,
  clusterOf,
  gatewayDefaults,
  responseFor,
  routeFor,
  stored,
} from "../objects.test_support.ts";
import { gatewayClaims } from "../owners/host_claims.ts";
import { HostOwners, markerNamespace } from "../owners/host_owners.ts";
import type { GatewayCondition, GatewayObjects } from "./gateway_objects.ts";
import { type GatewayRoutes, gatewayRoutes } from "./gateway_routes.ts";
import { gatewayServiceName } from "./gateway_service.ts";

type Listeners = Partial<GatewayListener>[];
const listenersOf = (listeners: Listeners) =>
  listeners.map((item, at) => ({ name: `${at}`, port: 80, protocol: "HTTP", ...item }));
const gatewayOf = (namespace: string, listeners: Listeners, overrides: Partial<Gateway["spec"]> = {}) =>
  stored<Gateway>({
    metadata: { namespace, name: "edge" },
    spec: { gatewayClassName: "wherry", listeners: listenersOf(listeners), ...overrides },
  });
const listenerSetOf = (namespace: string, listeners: Listeners) =>
  stored<ListenerSet>({
    metadata: { namespace, name: "set" },
    spec: { parentRef: { namespace: "shop", name: "edge" }, listeners: listenersOf(listeners) },
  });
const routeOf = (
  namespace: string,
  to: string | BackendRef,
  hostnames: string[] = [],
  parent: ParentRef = { name: "edge" },
) =>
  stored<StreamRoute>({
    metadata: { namespace, name: "route" },
    spec: {
      parentRefs: [parent],
      hostnames,
      rules: [{ backendRefs: [typeof to === "string" ? { name: to, port: 80 } : to] }],
    },
  });

const secret = certificateSecret("tls", "shop.example.com");
const ca = stored<ConfigMap>({ metadata: { name: "ca" }, data: { "ca.crt": atob(secret.data?.["tls.crt"] ?? "") } });
const caRef = (name: string) => [{ group: "", kind: "ConfigMap", name }];
const passthrough = { port: 443, protocol: "TLS", tls: { mode: "Passthrough" } };
const https = { port: 443, protocol: "HTTPS", tls: { certificateRefs: [{ name: "tls" }] } };

function translate(objects: Partial<GatewayObjects>, ingressHosts: string[] = []): GatewayRoutes {
  const all: GatewayObjects = {
    ...clusterOf([]),
    ...gatewayDefaults(),
    secret: () => secret,
    configMap: (_namespace, name) => (name === "ca" ? ca : undefined),
    ...objects,
  };
  // Turn on host ownership, which restricts each hostname to one namespace. Ownership is enforced only after the leader
  // has annotated kube-system (`markerNamespace`), so add that annotation.
  const annotations = { [ownedHostsAnnotation]: formatHostRecord("uid", new Map()) };
  const marker = stored<Namespace>({ metadata: { name: markerNamespace, uid: "uid", annotations } });
  return gatewayRoutes(all, new HostOwners(gatewayClaims(all), [marker]), ingressHosts);
}

/** The reasons of the conditions that report a failure. */
const failureReasons = ({ conditions }: { readonly conditions: readonly GatewayCondition[] }) =>
  conditions
    .filter(({ type, status }) => type !== "Conflicted" && status === "False")
    .map(({ reason }) => reason)
    .join();
const routeFailures = ({ routes }: GatewayRoutes) => routes.flatMap(({ parents }) => parents.map(failureReasons));
const tlsTable = ({ listeners }: GatewayRoutes) =>
  Object.fromEntries(
    (listeners[0]?.tlsRoutes ?? []).map(({ name, mode, backends }) => [name, backends[0]?.key ?? mode]),
  );

test("the oldest TCPRoute gets a listener's traffic, and a UDPRoute fails if its Service has no UDP port", () => {
  const result = translate({
    gateways: [gatewayOf("shop", [{ port: 53, protocol: "TCP" }, { port: 53, protocol: "UDP" }, { port: 53 }])],
    tcpRoutes: [routeOf("shop", "older"), routeOf("shop", "newer")].reverse(),
    udpRoutes: [routeOf("shop", "web")],
  });
  expect(result.forwardedPorts).toMatchObject([
    { protocol: "TCP", backends: [{ endpoints: [{ address: "pod-of-older" }] }] },
    { protocol: "UDP", backends: [{ endpoints: [] }] },
  ]);
  expect(result.listeners).toEqual([]);
  expect(routeFailures(result)).toEqual(["", "", "BackendNotFound"]);
  expect(result.routes[1]?.parents[0]?.conditions[0]?.message).toContain("an older route");
  expect(result.gateways[0]?.listeners.map(failureReasons)).toEqual(["", "", "ProtocolConflict,ProtocolConflict"]);
});

test.each(["TCPRoute", "TLSRoute", "HTTPRoute"])(
  "a ReferenceGrant for %s allows cross-namespace references only from that kind",
  (kind) => {
    const grant = stored<ReferenceGrant>({
      metadata: { namespace: "bank", name: "grant" },
      spec: {
        from: [{ group: "gateway.networking.k8s.io", kind, namespace: "shop" }],
        to: [{ group: "", kind: "Service" }],
      },
    });
    const route = () => [routeOf("shop", { namespace: "bank", name: "db", port: 80 }, ["db.test"])];
    const gateways = [gatewayOf("shop", [passthrough, { port: 5432, protocol: "TCP" }])];
    const result = translate({ gateways, grants: [grant], tlsRoutes: route(), tcpRoutes: route() });
    const isGranted = [kind === "TLSRoute", kind === "TCPRoute"];
    expect(routeFailures(result)).toEqual(isGranted.map((granted) => (granted ? "" : "RefNotPermitted")));
    const backends = [result.listeners[0]?.tlsRoutes?.[0]?.backends[0], result.forwardedPorts[0]?.backends[0]];
    expect(backends.map((item) => item?.endpoints.length === 1)).toEqual(isGranted);
  },
);

test("a TLSRoute cannot capture another namespace's host or an HTTPS host, even with a wildcard", () => {
  const result = translate(
    {
      gateways: [
        gatewayOf("bank", [{ ...https, hostname: "bank.com" }, { hostname: "plain.com" }]),
        gatewayOf("shop", [passthrough]),
      ],
      httpRoutes: [routeOf("bank", "bank")],
      tlsRoutes: [
        routeOf("shop", "a", ["bank.com"]),
        routeOf("shop", "b", ["*.com"]),
        routeOf("shop", "c", ["shop.com"]),
      ],
      ingressTlsHosts: new Set(["shop.com"]),
    },
    ["shop.com"],
  );
  expect(tlsTable(result)).toEqual({
    "*.com": "shop/b:80",
    "bank.com": "https",
    "plain.com": "https",
    "shop.com": "https",
  });
  expect(routeFailures(result).map(Boolean)).toEqual([false, true, false, true]);
});

test("a ListenerSet must be allowed by the Gateway, and cannot take a port or host that is in use", () => {
  const allowedListeners = { namespaces: { from: "Selector", selector: { matchLabels: { name: "team" } } } };
  const bankGateway = gatewayOf("bank", [{ hostname: "bank.test" }]);
  const result = translate({
    gateways: [bankGateway, gatewayOf("shop", [{ hostname: "shop.test" }], { allowedListeners })],
    listenerSets: [
      listenerSetOf("team", [
        { hostname: "team.test" },
        { hostname: "shop.test", port: 8080 },
        { hostname: "bank.test" },
        { protocol: "TCP" },
      ]),
      listenerSetOf("stranger", [{ hostname: "stranger.test" }]),
    ],
    httpRoutes: ["team", "stranger"].map((name) => routeOf(name, name, [], { kind: "ListenerSet", name: "set" })),
  });
  const [team, stranger] = result.gateways[1]?.listenerSets ?? [];
  expect(team?.listeners.map((item) => failureReasons(item).split(",")[0])).toEqual([
    "",
    "HostnameConflict",
    "HostnameConflict",
    "ProtocolConflict",
  ]);
  expect(stranger && failureReasons(stranger)).toBe("NotAllowed,NotAllowed");
  expect(result.listeners.map(({ port }) => port)).toEqual([80]);
  const responses = ["team", "shop", "bank", "stranger"].map((name) =>
    responseFor(result.listeners[0]?.hosts ?? [], `${name}.test`, "/"),
  );
  expect(responses).toEqual(["team", "404", "404", "404"]);
});

test("a valid BackendTLSPolicy enables TLS to its Service, and an invalid policy blocks the traffic", () => {
  const policyOf = (service: string, caName: string) =>
    stored<BackendTLSPolicy>({
      metadata: { name: service },
      spec: {
        targetRefs: [{ group: "", kind: "Service", name: service }],
        validation: { hostname: "pod.internal", caCertificateRefs: caRef(caName) },
      },
    });
  const result = translate({
    gateways: [
      gatewayOf("shop", [{}, { port: 5432, protocol: "TCP" }], {
        tls: { backend: { clientCertificateRef: { name: "tls" } } },
      }),
    ],
    httpRoutes: [routeOf("shop", "good", ["good.test"]), routeOf("shop", "bad", ["bad.test"])],
    tcpRoutes: [routeOf("shop", "db")],
    backendTlsPolicies: [
      policyOf("good", "ca"),
      policyOf("good", "none"),
      policyOf("bad", "none"),
      policyOf("db", "ca"),
    ],
  });
  const backendsOf = (host: string) => routeFor(result.listeners[0]?.hosts ?? [], host, "/")?.backends;
  const tls = {
    verify: { name: "pod.internal", ca: expect.stringContaining("CERTIFICATE") },
    clientCertificate: result.clientCertificates[0]?.id ?? "",
  };
  expect(backendsOf("good.test")).toMatchObject([{ protocol: "https", tls }]);
  expect(backendsOf("bad.test")).toEqual([]);
  expect(result.policies.flatMap(({ ancestors }) => ancestors.map(failureReasons))).toEqual([
    "",
    "Conflicted,InvalidCACertificateRef",
    "NoValidCACertificate,InvalidCACertificateRef",
    "Invalid",
  ]);
});

test("client certificate validation applies to every route of an HTTPS listener and requires a valid CA", () => {
  const frontend = {
    default: { validation: { caCertificateRefs: caRef("ca") } },
    perPort: [{ port: 8443, tls: { validation: { caCertificateRefs: caRef("none") } } }],
  };
  const result = translate({
    gateways: [gatewayOf("shop", [{}, https, { ...https, port: 8443 }], { tls: { frontend } })],
    httpRoutes: [routeOf("shop", "web")],
  });
  const filters = result.listeners.map(({ port, hosts }) => [port, routeFor(hosts, "x", "/")?.filters?.[0]?.type]);
  expect(filters).toEqual([
    [80, undefined],
    [443, "clientCertificate"],
  ]);
  expect(result.gateways[0]?.listeners.map(failureReasons)).toEqual([
    "",
    "",
    "NoValidCACertificate,Invalid,InvalidCACertificateRef",
  ]);
});

test("a ListenerSet's wildcard does not hide the routes of another namespace's host", () => {
  const result = translate({
    gateways: [gatewayOf("shop", [{}], { allowedListeners: { namespaces: { from: "All" } } })],
    httpRoutes: [
      routeOf("shop", "shop", ["shop.a.test"]),
      routeOf("team", "team", [], { kind: "ListenerSet", name: "set" }),
    ],
    listenerSets: [listenerSetOf("team", [{ hostname: "*.test" }])],
  });
  const responses = ["shop.a.test", "b.test"].map((host) => responseFor(result.listeners[0]?.hosts ?? [], host, "/"));
  expect(responses).toEqual(["shop", "team"]);
});

test.each([true, false])(
  "a node port that two Gateways could use serves only one of them (address pool: %p)",
  (hasAddressPool) => {
    // Two Gateways compete for port 31000. Gateway "team" has a listener on it. It is also the node port of `service`,
    // which has the name that Wherry would give to the Service of Gateway "shop".
    // - With a load balancer address pool, each Gateway is served through its own Service. "shop" gets the port through
    //   `service`, and "team" is not served because it has no Service yet.
    // - Without a pool, Gateways have no Services. `service` is then unrelated to "shop", so "team" gets the port.
    const shop = gatewayOf("shop", [{}]);
    const team = gatewayOf("team", [{ port: 31000 }, { port: 8088 }]);
    const service = stored<Service>({ metadata: { name: "any" }, spec: { ports: [{ port: 80, nodePort: 31000 }] } });
    const cluster = clusterOf([]);
    const result = translate({
      hasAddressPool,
      gateways: [shop, team],
      httpRoutes: hasAddressPool
        ? [routeOf("team", "team"), routeOf("shop", "shop")]
        : [routeOf("shop", "shop"), routeOf("team", "team")],
      service: (namespace, name) => (name === gatewayServiceName(shop) ? service : cluster.service(namespace, name)),
    });
    const responses = result.listeners.map(({ port, hosts }) => `${port} ${responseFor(hosts, "x", "/")}`);
    expect(responses).toEqual(hasAddressPool ? ["31000 shop"] : ["31000 team", "8088 team"]);
  },
);

test("a route without hostnames reserves its path for its namespace only if Gateways share the nodes' addresses (no address pool)", () => {
  const claimsOf = (hasAddressPool: boolean) =>
    gatewayClaims({
      hasAddressPool,
      ...gatewayDefaults(),
      gateways: [gatewayOf("shop", [{}])],
      httpRoutes: [routeOf("shop", "web")],
    }).filter(({ host }) => host !== "");
  expect([claimsOf(true).length, claimsOf(false).length]).toEqual([0, 1]);
});

test.each([
  [10, 10, ""],
  [2_000_000_000, 10, "retry.attempts is limited to 10"],
])("retry.attempts %d is applied as %d", (attempts, applied, message) => {
  const rules = [{ retry: { attempts }, backendRefs: [{ name: "web", port: 80 }] }];
  const route = stored<HTTPRoute>({ metadata: { name: "route" }, spec: { parentRefs: [{ name: "edge" }], rules } });
  const result = translate({ gateways: [gatewayOf("shop", [{}])], httpRoutes: [route] });
  expect(routeFor(result.listeners[0]?.hosts ?? [], "x", "/")?.retryPolicy?.attempts).toBe(applied);
  expect(result.routes[0]?.parents[0]?.conditions[0]).toMatchObject({ status: "True", message });
});

test("Gateways on the same port and host each keep their own client CA", () => {
  const otherPem = atob(certificateSecret("other", "other.test").data?.["tls.crt"] ?? "");
  const other = stored<ConfigMap>({ metadata: { name: "other" }, data: { "ca.crt": otherPem } });
  const tlsOf = (ref: string) => ({
    tls: { frontend: { default: { validation: { caCertificateRefs: caRef(ref) } } } },
  });
  const pathRoute = (namespace: string, value: string) =>
    stored<HTTPRoute>({
      metadata: { namespace, name: "route" },
      spec: {
        parentRefs: [{ name: "edge" }],
        rules: [{ matches: [{ path: { type: "PathPrefix", value } }], backendRefs: [{ name: "web", port: 80 }] }],
      },
    });
  const result = translate({
    gateways: [gatewayOf("shop", [https], tlsOf("ca")), gatewayOf("team", [https], tlsOf("other"))],
    httpRoutes: [pathRoute("shop", "/a"), pathRoute("team", "/longer")],
    configMap: (_namespace, ref) => (ref === "ca" ? ca : other),
  });
  expect(routeFailures(result)).toEqual(["", ""]);
  const hosts = result.listeners.find((item) => item.port === 443)?.hosts ?? [];
  const [shopCa, teamCa] = ["/a", "/longer"].map((path) =>
    routeFor(hosts, "x", path)?.filters?.flatMap((item) => (item.type === "clientCertificate" ? item.ca.trim() : [])),
  );
  expect([shopCa, teamCa]).toEqual([[ca.data?.["ca.crt"]?.trim() ?? ""], [otherPem.trim()]]);
});
