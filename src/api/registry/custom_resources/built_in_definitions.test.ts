import { expect, test } from "bun:test";
import { loadGatewayDefinitions } from "../../../kinds/gateway/definitions.ts";
import { traefikDefinitions } from "../../../kinds/traefik/objects.ts";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";
import type { Fields } from "../object.ts";

const gatewayClass = (name: string, controllerName: string) => ({ metadata: { name }, spec: { controllerName } });

async function startCluster(): Promise<TestCluster> {
  const cluster = await TestCluster.started({ loadBuiltInCrds: loadGatewayDefinitions });
  await cluster.core.refreshKinds();
  return cluster;
}

test("a built-in CRD is served with its defaults and validation, although it is not stored", async () => {
  const cluster = await startCluster();
  const { items } = await cluster.get("customresourcedefinitions", "").catch(() => ({ items: [] }));
  expect(items).toEqual([]);
  const route = { metadata: { name: "web" }, spec: { rules: [{ backendRefs: [{ name: "web", port: 80 }] }] } };
  const created = await cluster.create("httproutes", route);
  expect(valueAt(created, "spec.rules")).toMatchObject([
    { matches: [{ path: { type: "PathPrefix", value: "/" } }], backendRefs: [{ kind: "Service", weight: 1 }] },
  ]);
  const bad = { metadata: { name: "bad" }, spec: { rules: [{ matches: [{ path: { type: "Exact", value: "x" } }] }] } };
  expect((await rejectionOf(cluster.create("httproutes", bad))).message).toContain("value must be an absolute path");
  expect((await rejectionOf(cluster.create("gatewayclasses", gatewayClass("x", "no path")))).code).toBe(422);
});

test("a stored CRD replaces the built-in CRD of the same name and serves the existing objects", async () => {
  const cluster = await startCluster();
  await cluster.create("gatewayclasses", gatewayClass("mine", "example.com/x"));
  const builtInDefinition = (await loadGatewayDefinitions()).find(({ spec }) => spec.names.kind === "GatewayClass");
  if (builtInDefinition === undefined) throw new Error("no definitions");
  const { spec, metadata } = builtInDefinition;
  const versions = spec.versions.map((version) => ({ ...version, additionalPrinterColumns: [] }));
  const annotations = { "api-approved.kubernetes.io": "https://example.com/approved" };
  const definition = { metadata: { name: metadata.name, annotations }, spec: { ...spec, versions } };
  const stored: Fields = await cluster.create("customresourcedefinitions", structuredClone(definition) as Fields);
  const kind = () => cluster.kinds.byKind("gateway.networking.k8s.io/v1", "GatewayClass");
  expect(kind()?.custom?.builtIn).toBeDefined();
  const conditions = [{ type: "NamesAccepted", status: "True" }];
  const status = { acceptedNames: spec.names, conditions, storedVersions: ["v1"] };
  await cluster.update("customresourcedefinitions", metadata.name, { ...stored, status }, { subresource: "status" });
  await cluster.core.refreshKinds();
  expect(kind()?.custom?.builtIn).toBeUndefined();
  expect(valueAt(await cluster.get("gatewayclasses", "mine"), "spec.controllerName")).toBe("example.com/x");
});

test("Traefik's kinds reject what is malformed, and keep what only Wherry lacks", async () => {
  const cluster = await TestCluster.started({ loadBuiltInCrds: async () => traefikDefinitions() });
  await cluster.core.refreshKinds();
  const plugin = { metadata: { name: "bouncer" }, spec: { plugin: { bouncer: { enabled: true } } } };
  expect(valueAt(await cluster.create("middlewares", plugin), "spec")).toEqual(plugin.spec);
  expect(cluster.kinds.byKind("traefik.io/v1alpha1", "Middleware")?.warnings?.(plugin)).toEqual([
    expect.stringContaining("the type plugin is not supported"),
  ]);
  const problemOf = async (plural: string, spec: Fields) =>
    (await rejectionOf(cluster.create(plural, { metadata: { name: "bad" }, spec }))).message;
  expect(await problemOf("middlewares", { ipAllowList: { sourceRange: ["lan"] } })).toContain('sourceRange.0 is "lan"');
  expect(await problemOf("ingressroutes", { routes: [{ match: "Host(a.test)" }] })).toContain("a value in backticks");
});
