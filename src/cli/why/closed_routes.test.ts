import { expect, test } from "bun:test";
import type { Diagnosis } from "../../health/diagnosis/diagnosis.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { findClosedRoutes, type ObjectReader } from "../../ingress/closed_routes.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { closedRoutesPath } from "../../wherry_api/networking/closed_route.ts";
import { nowMs, type Responder, wherry } from "../cluster.test_support.ts";

const metadata = (name: string, annotations = {}) => ({
  name,
  namespace: "default",
  uid: name,
  creationTimestamp: "2026-11-23T11:00:00Z",
  annotations,
});
const service = (name: string) => ({ metadata: metadata(name), spec: { ports: [{ port: 80 }] }, status: {} });

function ingress(name: string, annotations: object) {
  const backend = { service: { name, port: { number: 80 } } };
  const rules = [{ host: `${name}.test`, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }];
  return { metadata: metadata(name, annotations), spec: { rules } };
}

const basicAuth = (secret: string) => ({
  "nginx.ingress.kubernetes.io/auth-type": "basic",
  "nginx.ingress.kubernetes.io/auth-secret": secret,
});
const ingresses = [
  ingress("jwt", { "nginx.com/jwt-key": "keys" }),
  ingress("waived", { "nginx.com/jwt-key": "keys", "wherry.io/serve-without": "jwt-key" }),
  ingress("password", basicAuth("users")),
  ingress("no-secret", basicAuth("missing")),
];

const users = { metadata: metadata("users"), data: { auth: btoa("ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=") } };

/** As a server does, it finds the closed routes among its objects. */
async function fakeCluster(nodeConditions = [{ type: "IngressReady", status: "True" }]): Promise<Responder> {
  const lists: Readonly<Record<string, readonly object[]>> = {
    ingresses,
    services: ingresses.map(({ metadata }) => service(metadata.name)),
    nodes: [{ metadata: metadata("a"), spec: {}, status: { conditions: nodeConditions } }],
  };
  const reader = {
    list: async (kind: AnyKind) => lists[kind.plural] ?? [],
    get: async (_kind: AnyKind, _namespace: string, name: string) =>
      name === "users" ? users : Promise.reject(new StatusError(404, "NotFound", "not found")),
  };
  const closedRoutes = await findClosedRoutes(reader as unknown as ObjectReader, undefined, nowMs);
  return ({ path }) => {
    if (path === "/version") return { gitVersion: "v1.35.0" };
    if (path.startsWith(closedRoutesPath)) return { items: closedRoutes };
    const [, name] = /\/services\/([a-z]+)$/.exec(path) ?? [];
    if (name !== undefined) return service(name);
    const [, plural] = /\/([a-z]+)\?/.exec(path) ?? [];
    return plural === undefined ? undefined : { items: lists[plural] ?? [] };
  };
}

/** Returns the findings about "closed" routes, which the ingress proxy refuses to serve. */
async function routeClosedFindings(respond: Responder): Promise<Finding[]> {
  const findings: Finding[] = JSON.parse((await wherry(["doctor", "-o", "json"], { respond })).out);
  return findings.filter(({ id }) => id === "RouteClosed");
}

test("doctor lists the Ingresses whose access control cannot be enforced, with the cause and a fix", async () => {
  expect(await routeClosedFindings(await fakeCluster())).toMatchObject([
    { about: "default/jwt", finding: expect.stringContaining("wherry.io/serve-without=nginx.com/jwt-key") },
    { about: "default/no-secret", finding: expect.stringContaining("missing") },
  ]);
});

test("doctor does not report unenforceable access control if the ingress proxy is disabled", async () => {
  // A node without the IngressReady condition does not run the ingress proxy.
  expect(await routeClosedFindings(await fakeCluster([]))).toEqual([]);
});

test("`wherry why` reports that a Service's Ingress is not served because its access control cannot be enforced", async () => {
  const causes = async (name: string) => {
    const { out } = await wherry(["why", `service/${name}`, "-o", "json"], { respond: await fakeCluster() });
    const diagnosis: Diagnosis = JSON.parse(out);
    return diagnosis.causes.map(({ id }) => id);
  };
  expect(await causes("jwt")).toEqual(["RouteClosed"]);
  expect(await causes("password")).toEqual([]);
});
