import { expect, test } from "bun:test";
import type { Gateway, GatewayListener } from "../../kinds/gateway/gateway.ts";
import type { GatewayClass } from "../../kinds/gateway/gateway_class.ts";
import type { GRPCRoute, GrpcRouteRule } from "../../kinds/gateway/grpc_route.ts";
import type { HTTPRoute, HttpRouteRule } from "../../kinds/gateway/http_route.ts";
import type { ReferenceGrant } from "../../kinds/gateway/reference_grant.ts";
import type { ParentRef } from "../../kinds/gateway/route.ts";
import type { HttpListener } from "../http_state.ts";
import { certificateSecret, clusterOf, responseFor, routeFor, stored } from "../objects.test_support.ts";
import { type Finding, type GatewayObjects, ownGatewayClass } from "./gateway_objects.ts";
import { type GatewayRoutes, gatewayRoutes } from "./gateway_routes.ts";

const gatewayOf = (name: string, ...listeners: Partial<GatewayListener>[]) =>
  stored<Gateway>({
    metadata: { name },
    spec: {
      gatewayClassName: "wherry",
      listeners: listeners.map((one, index) => ({ name: `${index}`, port: 80, protocol: "HTTP", ...one })),
    },
  });

interface Wish {
  readonly hostnames?: string[];
  readonly parent?: Partial<ParentRef>;
  readonly namespace?: string;
}

const routeOf = (name: string, rules: HttpRouteRule[], { hostnames, parent, namespace = "shop" }: Wish = {}) =>
  stored<HTTPRoute>({
    metadata: { name, namespace },
    spec: { parentRefs: [{ name: "way-in", ...parent }], ...(hostnames && { hostnames }), rules },
  });

const to = (name: string, path = "/", more: Partial<HttpRouteRule> = {}): HttpRouteRule => ({
  matches: [{ path: { type: "PathPrefix", value: path } }],
  backendRefs: [{ name, port: 80 }],
  ...more,
});

function read(objects: Partial<GatewayObjects>): GatewayRoutes {
  return gatewayRoutes({
    ...clusterOf([]),
    gatewayClasses: [stored<GatewayClass>(structuredClone(ownGatewayClass))],
    gateways: [gatewayOf("way-in", {})],
    httpRoutes: [],
    grpcRoutes: [],
    grants: [],
    namespaceLabels: (name) => ({ name }),
    ...objects,
  });
}

const portOf = ({ listeners }: GatewayRoutes, port: number): HttpListener => {
  const found = listeners.find((one) => one.port === port);
  if (found === undefined) throw new Error(`port ${port} is not open`);
  return found;
};
const said = (findings: readonly Finding[]) =>
  findings.map(({ type, status, reason }) => `${type} ${status} ${reason}`);
const parentsOf = ({ routes }: GatewayRoutes) => routes.map(({ parents }) => parents.map((one) => said(one.findings)));

test("A host is served by what route and listener have in common, and by the listener that fits it best", () => {
  const found = read({
    gateways: [gatewayOf("way-in", { hostname: "*.example.com" }, { hostname: "shop.example.com" })],
    httpRoutes: [
      routeOf("shop", [to("shop")], { hostnames: ["shop.example.com"], parent: { sectionName: "1" } }),
      routeOf("all", [to("all")], { parent: { sectionName: "0" } }),
      routeOf("sub", [to("sub")], { hostnames: ["a.b.example.com", "other.example"], parent: { sectionName: "0" } }),
    ],
  });
  const { hosts } = portOf(found, 80);
  const answers = ["shop", "x", "a.b", "x.y"].map((name) => responseFor(hosts, `${name}.example.com`, "/"));
  expect(answers).toEqual(["shop", "all", "sub", "all"]);
  expect(responseFor(hosts, "other.example", "/")).toBe("404");
  expect(found.gateways[0]?.listeners.map(({ attachedRoutes }) => attachedRoutes)).toEqual([2, 1]);
});

test("Rules of several routes stand in one order: exact paths, longer ones, methods, more headers, the older route", () => {
  const match = (more: NonNullable<HttpRouteRule["matches"]>[number]) => ({ matches: [more] });
  const older = routeOf("older", [to("older", "/a"), to("long", "/a/b/")]);
  const younger = routeOf("younger", [
    to("younger", "/a"),
    to("exact", "/", match({ path: { type: "Exact", value: "/a/b/c" } })),
    to("post", "/", match({ path: { value: "/a" }, method: "POST" })),
  ]);
  const { hosts } = portOf(read({ httpRoutes: [younger, older] }), 80);
  const table = hosts.find(({ name }) => name === "");
  expect(table?.routes.map(({ backends }) => backends[0]?.key)).toEqual([
    "shop/exact:80",
    "shop/long:80",
    "shop/post:80",
    "shop/older:80",
    "shop/younger:80",
  ]);
});

test("A route says why it does not belong, or why its back ends are not asked", () => {
  const elsewhere = to("far", "/", { backendRefs: [{ name: "far", namespace: "other", port: 80 }] });
  const found = read({
    gateways: [gatewayOf("way-in", { hostname: "shop.example.com" })],
    httpRoutes: [
      routeOf("good", [to("web")]),
      routeOf("section", [to("web")], { parent: { sectionName: "none" } }),
      routeOf("stranger", [to("web")], { namespace: "other", parent: { namespace: "shop" } }),
      routeOf("host", [to("web")], { hostnames: ["other.example"] }),
      routeOf("missing", [to("no-service")]),
      routeOf("kind", [to("x", "/", { backendRefs: [{ kind: "Pod", name: "x", port: 80 }] })]),
      routeOf("far", [elsewhere]),
      routeOf("nobody", [to("web")], { parent: { name: "other" } }),
    ],
  });
  const resolved = "ResolvedRefs True ResolvedRefs";
  expect(parentsOf(found)).toEqual([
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

test("Other namespaces are open to who has a grant, and only for what it names", () => {
  const grant = stored<ReferenceGrant>({
    metadata: { name: "grant", namespace: "other" },
    spec: {
      from: [{ group: "gateway.networking.k8s.io", kind: "HTTPRoute", namespace: "shop" }],
      to: [{ group: "", kind: "Service", name: "far" }],
    },
  });
  const backendRefs = ["far", "near"].map((name) => ({ name, namespace: "other", port: 80, weight: 3 }));
  const found = read({ grants: [grant], httpRoutes: [routeOf("far", [to("far", "/", { backendRefs })])] });
  const [far, near] = routeFor(portOf(found, 80).hosts, "x", "/")?.backends ?? [];
  expect(far).toMatchObject({ key: "other/far:80", weight: 3, endpoints: [{ address: "pod-of-far" }] });
  expect(near).toMatchObject({ weight: 3, endpoints: [], filters: [{ type: "answer", status: 500 }] });
});

test("A listener says what it cannot serve, and the Gateway serves the rest", () => {
  const secret = certificateSecret("tls", "shop.example.com");
  const withTls = (name: string): Partial<GatewayListener> => ({
    port: 443,
    protocol: "HTTPS",
    hostname: `${name}.example.com`,
    tls: { certificateRefs: [{ name }] },
  });
  const secretOf = (_namespace: string, name: string) => (name === "tls" ? secret : undefined);
  const gateway = gatewayOf(
    "way-in",
    withTls("tls"),
    withTls("none"),
    { port: 8080, protocol: "SCTP" },
    { port: 443 },
    { port: 8080, allowedRoutes: { kinds: [{ kind: "TCPRoute" }] } },
  );
  const found = read({ gateways: [gateway], secret: secretOf });
  const facts = found.gateways[0]?.listeners.map(({ findings }) =>
    findings.filter(({ type, status }) => type !== "Conflicted" && status === "False").map(({ reason }) => reason),
  );
  expect(facts).toEqual([
    [],
    ["Invalid", "InvalidCertificateRef"],
    ["UnsupportedProtocol", "Invalid"],
    ["ProtocolConflict", "ProtocolConflict"],
    ["Invalid", "InvalidRouteKinds"],
  ]);
  expect(said(found.gateways[0]?.findings ?? [])).toEqual([
    "Accepted True ListenersNotValid",
    "Programmed True Programmed",
    "ResolvedRefs False ListenersNotResolved",
  ]);
  expect(found.listeners.map(({ port, tls }) => [port, tls])).toEqual([[443, true]]);
  expect(found.certificates.map(({ hosts }) => hosts)).toEqual([["tls.example.com"]]);
});

test("Calls of gRPC are found by service and method, and go to pods that speak HTTP/2", () => {
  const rule = (method: NonNullable<GrpcRouteRule["matches"]>[number]["method"], name: string): GrpcRouteRule => ({
    matches: [{ ...(method && { method }) }],
    backendRefs: [{ name, port: 80 }],
  });
  const spec = {
    parentRefs: [{ name: "way-in" }],
    rules: [
      rule({ service: "a.B", method: "C" }, "one"),
      rule({ service: "a.B" }, "service"),
      rule({ method: "D" }, "any"),
    ],
  };
  const { hosts } = portOf(read({ grpcRoutes: [stored<GRPCRoute>({ metadata: { name: "calls" }, spec })] }), 80);
  expect(["/a.B/C", "/a.B/X", "/x.Y/D", "/x.Y/Z"].map((path) => responseFor(hosts, "x", path))).toEqual([
    "one",
    "service",
    "any",
    "404",
  ]);
  expect(routeFor(hosts, "x", "/a.B/C")?.backends[0]?.protocol).toBe("h2c");
});

test("A regular expression that cannot be used is named in the route's status", () => {
  const matches = [{ path: { type: "RegularExpression", value: "/(?>a)" } }];
  const found = read({ httpRoutes: [routeOf("web", [to("web", "/", { matches })])] });
  expect(found.routes[0]?.parents[0]?.findings[0]).toMatchObject({
    status: "False",
    reason: "UnsupportedValue",
    message: expect.stringContaining("/(?>a)"),
  });
});

test("A backend with a filter that is not supported responds 500 instead of being served without it", () => {
  const backendRefs = [{ name: "web", port: 80, filters: [{ type: "ExtensionRef" }] }];
  const found = read({ httpRoutes: [routeOf("web", [to("web", "/", { backendRefs })])] });
  expect(routeFor(portOf(found, 80).hosts, "x", "/")?.backends[0]?.filters).toMatchObject([{ status: 500 }]);
});
