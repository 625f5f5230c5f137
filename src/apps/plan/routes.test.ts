import { expect, test } from "bun:test";
import { accessRestrictionTypes } from "../../wherry_api/networking/access_restrictions.ts";
import {
  type AppVersion,
  Cluster,
  composeDown,
  dropDeploymentRecords,
  planAfter,
  type ScenarioStep,
} from "../check/cluster.test_support.ts";
import { routePortsOf } from "../model/record/route_ports.ts";

const rule = 'traefik.http.routers.a.rule: "Host(`shop.test`)"';
const built = (...ports: number[]) => ({
  web: { image: "wherry.invalid/shop/web:1", ports: ports.map((port) => ({ port, protocol: "TCP" })) },
});

// A number stands for a deploy that declares these ports.
const portCases: [string, (number[] | ScenarioStep)[], number | undefined][] = [
  ["prefers a common HTTP port", [[22, 1935, 8080]], 8080],
  ["never guesses SSH", [[22, 9000]], 9000],
  ["leaves the port to the image if only SSH is declared", [[22]], undefined],
  ["keeps a port that is no longer declared", [[3000, 22], [22], [22]], 3000],
  ["keeps it although another port remains", [[3000, 9090], [9090], [9090]], 3000],
  ["keeps it when a likelier port is added", [[3000], [80, 3000]], 3000],
  ["keeps it in an app without a record", [[3000, 22], dropDeploymentRecords, [22]], 3000],
  ["keeps it after down", [[3000], [80, 3000], composeDown, [80, 3000]], 3000],
  [
    "follows a port that replaces it",
    [
      [3000, 22],
      [4000, 22],
    ],
    4000,
  ],
];

test.each(portCases)("a route without a port %s", async (_, history, expected) => {
  const withHost = (ports: number[]) => ({ services: `web: {image: a, expose: [${ports}]}`, host: "shop.test" });
  const withLabels = (ports: number[]) => ({ services: `web: {image: a, expose: [${ports}], labels: {${rule}}}` });
  for (const version of [withHost, withLabels])
    expect(await routedPort(history.map((step) => (Array.isArray(step) ? version(step) : step)))).toBe(expected);
});

async function routedPort(history: readonly ScenarioStep[]) {
  const cluster = new Cluster();
  await planAfter(history, cluster);
  return routePortsOf([...cluster.objects.values()])[0]?.port;
}

test("a domain follows a built image that exposes another port, and keeps its port under a new hostname", async () => {
  const version = (host: string, ...ports: number[]) => ({
    services: "web: {build: .}",
    host,
    images: built(...ports),
  });
  expect(await routedPort([version("a.test", 3000), version("a.test", 4000)])).toBe(4000);
  expect(await routedPort([version("a.test", 3000), version("b.test", 80, 3000)])).toBe(3000);
  await expect(routedPort([version("a.test", 22)])).rejects.toThrow("exposes only 22");
});

const routed = (name = "web", labels = ""): AppVersion => ({
  services: `${name}: {image: a, expose: [80], labels: {${rule}, ${labels}}}`,
  prunes: true,
});
const unrouted: AppVersion = { services: "web: {image: a, expose: [80]}" };
const ingress = (name: string, ...hosts: string[]) =>
  `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: ${name}}, spec: {rules: [${hosts.map((host) => `{host: ${host}, http: {paths: [{path: /}]}}`)}]}}`;
const emptyDiscovery = (cluster: Cluster) => void cluster.put("/apis", { items: [] });
const gatewayDefinition =
  "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: httproutes.gateway.networking.k8s.io}, spec: {group: gateway.networking.k8s.io, scope: Namespaced, names: {kind: HTTPRoute, plural: httproutes}, versions: [{name: v1, served: true, storage: true}]}}";
const gatewayRoute =
  "{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: r}, spec: {hostnames: [shop.test]}}";
const manifests = (...texts: string[]): AppVersion => ({
  manifests: ["{apiVersion: v1, kind: ConfigMap, metadata: {name: c}}", ...texts],
  prunes: true,
});
const setAllowList = (range: string) => (cluster: Cluster) => {
  for (const { kind, metadata } of cluster.objects.values())
    if (kind === "Ingress")
      Object.assign(metadata?.annotations ?? {}, { "nginx.ingress.kubernetes.io/allowlist-source-range": range });
};
const restrict = setAllowList("10.0.0.0/8");
const open = setAllowList("");
const shop = manifests(ingress("a", "shop.test"));

test.each<[string, ScenarioStep[], string[]]>([
  ["returns with its route", [routed(), restrict, unrouted, unrouted, routed()], ["allow-list"]],
  ["follows a renamed service", [routed(), restrict, routed("app")], ["allow-list"]],
  ["does not return after it was removed", [routed(), restrict, unrouted, routed(), open, unrouted, routed()], []],
  [
    "returns with a pruned Ingress",
    [shop, restrict, manifests(), manifests(ingress("b", "shop.test"))],
    ["allow-list"],
  ],
  ["is not put on another domain", [shop, restrict, manifests(), manifests(ingress("b", "blog.test"))], []],
  [
    "needs a confirmation if it would spread to another domain",
    [shop, restrict, manifests(), manifests(ingress("b", "shop.test", "blog.test"))],
    ["restriction:ingress:b"],
  ],
  [
    "needs a confirmation if a Gateway route takes over",
    [shop, restrict, emptyDiscovery, manifests(gatewayDefinition, gatewayRoute)],
    ["restriction:httproute:r"],
  ],
])("a restriction %s", async (_, history, expected) => {
  const cluster = new Cluster();
  const { hazards } = await planAfter(history, cluster);
  const types = [...cluster.objects.values()].flatMap(({ metadata }) => accessRestrictionTypes(metadata?.annotations));
  expect([...hazards.map(({ id }) => id), ...types]).toEqual(expected);
});

const withMiddleware = (option: string, value = "x") =>
  routed("web", `traefik.http.routers.a.middlewares: m, traefik.http.middlewares.m.${option}: "${value}"`);

test.each(["buffering.maxrequestbodybytes", "digestauth.users"])("the middleware %s fails the plan", async (option) => {
  const { problems } = await planAfter([routed(), withMiddleware(option)]);
  expect(problems).toEqual([expect.stringContaining("cannot be served, because the middleware m")]);
});

test("removing the login of a label needs a confirmation", async () => {
  expect((await planAfter([withMiddleware("basicauth.users", "a:b"), routed()])).hazards).toMatchObject([
    { id: "restriction:ingress:web-routes" },
  ]);
});
