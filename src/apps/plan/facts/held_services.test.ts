import { expect, test } from "bun:test";
import { Cluster, service } from "../../check/cluster.test_support.ts";
import { observe } from "../../check/observe/observe.ts";
import { isKind } from "../../model/objects/workloads.ts";
import { heldServices } from "./held_services.ts";

const volume = 'volumes: ["data:/data"]';
const route = 'labels: {caddy: other.test, caddy.reverse_proxy: "{{upstreams 80}}"}';

test.each([
  ["a dependency with a volume", "depends_on: [other]", volume, ["other", "web"]],
  ["a database without depends_on", "", `expose: [5432], ${volume}`, ["other", "web"]],
  ["a dependency without a volume", "depends_on: [other]", "", ["other"]],
  ["a backend without a volume", "depends_on: [other]", "expose: [9000]", ["other", "web"]],
  ["a worker with a volume", "", volume, ["other"]],
  ["a dependent with a port", "", `expose: [9090], depends_on: [web], ${volume}`, ["other"]],
  ["another site", "", `${route}, ${volume}`, ["other"]],
])("the swap of %s holds only the services that need it", async (_, web, other, expected) => {
  const cluster = new Cluster();
  const version = { services: `${service("web", web)}, ${service("other", other)}` };
  await cluster.deploy(version);
  const observed = await observe(cluster.api, await cluster.bundle(version), {});
  const swapped = observed.objects.filter((one) => isKind(one, "Deployment") && one.name === "other");
  expect(swapped.flatMap((one) => heldServices(observed, one))).toEqual([...expected]);
});
