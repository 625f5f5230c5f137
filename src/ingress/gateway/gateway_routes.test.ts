import { expect, test } from "bun:test";
import type { Gateway, GatewayListener } from "../../kinds/gateway/gateway.ts";
import type { GRPCRoute, GrpcRouteRule } from "../../kinds/gateway/grpc_route.ts";
import type { HTTPRoute, HttpRouteRule } from "../../kinds/gateway/http_route.ts";
import type { ReferenceGrant } from "../../kinds/gateway/reference_grant.ts";
import type { ParentRef } from "../../kinds/gateway/route.ts";
import type { HttpListener } from "../http_state.ts";
import {
  certificateSecret,
  clusterOf,
  gatewayDefaults,
  responseFor,
  routeFor,
  stored,
} from "../objects.test_support.ts";
import type { GatewayCondition, GatewayObjects } from "./gateway_objects.ts";
import { type GatewayRoutes, gatewayRoutes } from "./gateway_routes.ts";

const gatewayOf = (name: string, ...listeners: Partial<GatewayListener>[]) =>
  stored<Gateway>({
    metadata: { name },
    spec: {
      gatewayClassName: "wherry",
      listeners: listeners.map((listener, index) => ({ name: `${index}`, port: 80, protocol: "HTTP", ...listener })),
    },
  });

interface RouteOptions {
  readonly hostnames?: string[];
  readonly parent?: Partial<ParentRef>;
  readonly namespace?: string;
}

const routeOf = (name: string, rules: HttpRouteRule[], { hostnames, parent, namespace = "shop" }: RouteOptions = {}) =>
  stored<HTTPRoute>({
    metadata: { name, namespace },
    spec: { parentRefs: [{ name: "edge", ...parent }], ...(hostnames && { hostnames }), rules },
  });

const ruleTo = (name: string, path = "/", overrides: Partial<HttpRouteRule> = {}): HttpRouteRule => ({
  matches: [{ path: { type: "PathPrefix", value: path } }],
  backendRefs: [{ name, port: 80 }],
  ...overrides,
});

function translate(objects: Partial<GatewayObjects>): GatewayRoutes {
  return gatewayRoutes({
    ...clusterOf([]),
    ...gatewayDefaults(),
    gateways: [gatewayOf("edge", {})],
    ...objects,
  });
}

const listenerOn = ({ listeners }: GatewayRoutes, port: number): HttpListener => {
  const found = listeners.find((listener) => listener.port === port);
  if (found === undefined) throw new Error(`port ${port} is not open`);
  return found;
};
const summarise = (conditions: readonly GatewayCondition[]) =>
  conditions.map(({ type, status, reason }) => `${type} ${status} ${reason}`);
const parentConditionsOf = ({ routes }: GatewayRoutes) =>
  routes.map(({ parents }) => parents.map((parent) => summarise(parent.conditions)));

test("a request is routed through the listener with the most specific matching hostname", () => {
  const translated = translate({
    gateways: [gatewayOf("edge", { hostname: "*.example.com" }, { hostname: "shop.example.com" })],
    httpRoutes: [
      routeOf("shop", [ruleTo("shop")], { hostnames: ["shop.example.com"], parent: { sectionName: "1" } }),
      routeOf("all", [ruleTo("all")], { parent: { sectionName: "0" } }),
      routeOf("sub", [ruleTo("sub")], {
        hostnames: ["a.b.example.com", "other.example"],
        parent: { sectionName: "0" },
      }),
    ],
  });
  const { hosts } = listenerOn(translated, 80);
  const responses = ["shop", "x", "a.b", "x.y"].map((name) => responseFor(hosts, `${name}.example.com`, "/"));
  expect(responses).toEqual(["shop", "all", "sub", "all"]);
  expect(responseFor(hosts, "other.example", "/")).toBe("404");
  expect(translated.gateways[0]?.listeners.map(({ attachedRoutes }) => attachedRoutes)).toEqual([2, 1]);
});

test("rules of several routes are ordered by exact path, path length, method and route age", () => {
  const match = (overrides: NonNullable<HttpRouteRule["matches"]>[number]) => ({ matches: [overrides] });
  const older = routeOf("older", [ruleTo("older", "/a"), ruleTo("long", "/a/b/")]);
  const younger = routeOf("younger", [
    ruleTo("younger", "/a"),
    ruleTo("exact", "/", match({ path: { type: "Exact", value: "/a/b/c" } })),
    ruleTo("post", "/", match({ path: { value: "/a" }, method: "POST" })),
  ]);
  const { hosts } = listenerOn(translate({ httpRoutes: [younger, older] }), 80);
  const table = hosts.find(({ name }) => name === "");
  expect(table?.routes.map(({ backends }) => backends[0]?.key)).toEqual([
    "shop/exact:80",
    "shop/long:80",
    "shop/post:80",
    "shop/older:80",
    "shop/younger:80",
  ]);
});

test("a route's status explains why it is not attached or its backends are not resolved", () => {
  const crossNamespaceRule = ruleTo("far", "/", { backendRefs: [{ name: "far", namespace: "other", port: 80 }] });
  const translated = translate({
    gateways: [gatewayOf("edge", { hostname: "shop.example.com" })],
    httpRoutes: [
      routeOf("good", [ruleTo("web")]),
      routeOf("section", [ruleTo("web")], { parent: { sectionName: "none" } }),
      routeOf("stranger", [ruleTo("web")], { namespace: "other", parent: { namespace: "shop" } }),
      routeOf("host", [ruleTo("web")], { hostnames: ["other.example"] }),
      routeOf("missing", [ruleTo("no-service")]),
      routeOf("kind", [ruleTo("x", "/", { backendRefs: [{ kind: "Pod", name: "x", port: 80 }] })]),
      routeOf("far", [crossNamespaceRule]),
      routeOf("orphan", [ruleTo("web")], { parent: { name: "other" } }),
    ],
  });
  const resolved = "ResolvedRefs True ResolvedRefs";
  expect(parentConditionsOf(translated)).toEqual([
    [["Accepted True Accepted", resolved]],
    [["Accepted False NoMatchingParent", resolved]],
    [["Accepted False NotAllowedByListeners", resolved]],
    [["Accepted False NoMatchingListenerHostname", resolved]],
    [["Accepted True Accepted", "ResolvedRefs False BackendNotFound"]],
    [["Accepted True Accepted", "ResolvedRefs False InvalidKind"]],
    [["Accepted True Accepted", "ResolvedRefs False RefNotPermitted"]],
    [],
  ]);
});

test("a reference to another namespace needs a ReferenceGrant that names the target", () => {
  const grant = stored<ReferenceGrant>({
    metadata: { name: "grant", namespace: "other" },
    spec: {
      from: [{ group: "gateway.networking.k8s.io", kind: "HTTPRoute", namespace: "shop" }],
      to: [{ group: "", kind: "Service", name: "far" }],
    },
  });
  const backendRefs = ["far", "near"].map((name) => ({ name, namespace: "other", port: 80, weight: 3 }));
  const translated = translate({
    grants: [grant],
    httpRoutes: [routeOf("far", [ruleTo("far", "/", { backendRefs })])],
  });
  const [far, near] = routeFor(listenerOn(translated, 80).hosts, "x", "/")?.backends ?? [];
  expect(far).toMatchObject({ key: "other/far:80", weight: 3, endpoints: [{ address: "pod-of-far" }] });
  expect(near).toMatchObject({ weight: 3, endpoints: [], filters: [{ type: "answer", status: 500 }] });
});

test("an invalid listener reports its problem, and the Gateway serves the other listeners", () => {
  const secret = certificateSecret("tls", "shop.example.com");
  const withTls = (name: string): Partial<GatewayListener> => ({
    port: 443,
    protocol: "HTTPS",
    hostname: `${name}.example.com`,
    tls: { certificateRefs: [{ name }] },
  });
  const secretOf = (_namespace: string, name: string) => (name === "tls" ? secret : undefined);
  const gateway = gatewayOf(
    "edge",
    withTls("tls"),
    withTls("none"),
    { port: 8080, protocol: "SCTP" },
    { port: 443 },
    { port: 8080, allowedRoutes: { kinds: [{ kind: "TCPRoute" }] } },
  );
  const translated = translate({ gateways: [gateway], secret: secretOf });
  const reasons = translated.gateways[0]?.listeners.map(({ conditions }) =>
    conditions.filter(({ type, status }) => type !== "Conflicted" && status === "False").map(({ reason }) => reason),
  );
  expect(reasons).toEqual([
    [],
    ["Invalid", "InvalidCertificateRef"],
    ["UnsupportedProtocol", "Invalid"],
    ["ProtocolConflict", "ProtocolConflict"],
    ["Invalid", "InvalidRouteKinds"],
  ]);
  expect(summarise(translated.gateways[0]?.conditions ?? [])).toEqual([
    "Accepted True ListenersNotValid",
    "Programmed True Programmed",
    "ResolvedRefs False ListenersNotResolved",
  ]);
  expect(translated.listeners.map(({ port, tls }) => [port, tls])).toEqual([[443, true]]);
  expect(translated.certificates.map(({ hosts }) => hosts)).toEqual([["tls.example.com"]]);
});

test("gRPC calls are matched by service and method, and forwarded over HTTP/2", () => {
  const rule = (method: NonNullable<GrpcRouteRule["matches"]>[number]["method"], name: string): GrpcRouteRule => ({
    matches: [{ ...(method && { method }) }],
    backendRefs: [{ name, port: 80 }],
  });
  const spec = {
    parentRefs: [{ name: "edge" }],
    rules: [
      rule({ service: "a.B", method: "C" }, "one"),
      rule({ service: "a.B" }, "service"),
      rule({ method: "D" }, "any"),
    ],
  };
  const { hosts } = listenerOn(
    translate({ grpcRoutes: [stored<GRPCRoute>({ metadata: { name: "calls" }, spec })] }),
    80,
  );
  expect(["/a.B/C", "/a.B/X", "/x.Y/D", "/x.Y/Z"].map((path) => responseFor(hosts, "x", path))).toEqual([
    "one",
    "service",
    "any",
    "404",
  ]);
  expect(routeFor(hosts, "x", "/a.B/C")?.backends[0]?.protocol).toBe("h2c");
});

test("a route's status reports an unsupported regular expression", () => {
  const matches = [{ path: { type: "RegularExpression", value: "/(?>a)" } }];
  const translated = translate({ httpRoutes: [routeOf("web", [ruleTo("web", "/", { matches })])] });
  expect(translated.routes[0]?.parents[0]?.conditions[0]).toMatchObject({
    status: "False",
    reason: "UnsupportedValue",
    message: expect.stringContaining("/(?>a)"),
  });
});

test("a backend with an unsupported filter responds with 500, so that the filter is never skipped", () => {
  const backendRefs = [{ name: "web", port: 80, filters: [{ type: "ExtensionRef" }] }];
  const translated = translate({ httpRoutes: [routeOf("web", [ruleTo("web", "/", { backendRefs })])] });
  expect(routeFor(listenerOn(translated, 80).hosts, "x", "/")?.backends[0]?.filters).toMatchObject([{ status: 500 }]);
});
