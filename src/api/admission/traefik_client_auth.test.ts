import { expect, test } from "bun:test";
import { traefikController, traefikDefinitions } from "../../kinds/traefik/objects.ts";
import { TestCluster } from "../registry/cluster.test_support.ts";

test("a TLSOption can require client certificates only once Traefik has an IngressClass", async () => {
  const cluster = await TestCluster.started();
  const names = { kind: "TLSOption", listKind: "TLSOptionList", singular: "tlsoption", plural: "tlsoptions" };
  const name = "tlsoptions.traefik.io";
  const spec = { ...traefikDefinitions()[0]?.spec, names };
  const stored = await cluster.create("customresourcedefinitions", { metadata: { name }, spec });
  const conditions = ["NamesAccepted", "Established"].map((type) => ({ type, status: "True" }));
  const status = { acceptedNames: names, conditions, storedVersions: ["v1alpha1"] };
  await cluster.update("customresourcedefinitions", name, { ...stored, status }, { subresource: "status" });
  await cluster.core.refreshKinds();
  const addClass = (name: string, controller: string) =>
    cluster.create("ingressclasses", { metadata: { name }, spec: { controller } }, { namespace: undefined });
  const strict = (name: string) => ({ metadata: { name }, spec: { clientAuth: { secretNames: ["ca"] } } });
  await addClass("other", "example.com/other");
  await expect(cluster.create("tlsoptions", strict("default"))).rejects.toThrow("auth-tls-secret");
  const { metadata } = await cluster.create("tlsoptions", { metadata: { name: "a" }, spec: { sniStrict: true } });
  await expect(cluster.update("tlsoptions", "a", { ...strict("a"), metadata })).rejects.toThrow("install it first");
  await addClass("traefik", traefikController);
  await cluster.create("tlsoptions", strict("default"));
});
