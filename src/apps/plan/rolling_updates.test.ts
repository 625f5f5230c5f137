import { expect, test } from "bun:test";
import { fieldOf } from "../../lib/record.ts";
import { type AppVersion, Cluster, planAfter, type ScenarioStep } from "../check/cluster.test_support.ts";
import { startFirstOnVolumes } from "../compose/service/mounts.ts";
import { containersOf, isKind } from "../model/objects/workloads.ts";

const built = (tag: string) => ({ image: `wherry.invalid/shop/web:${tag}`, ports: [{ port: 80, protocol: "TCP" }] });
const version = (fields: string, tag = "1", others = ""): AppVersion => ({
  services: `web: {${fields}, environment: {TAG: "${tag}"}}, ${others}`,
  images: fields.includes("build") ? { web: built(tag), worker: built(tag) } : {},
});

async function updateOf(history: readonly ScenarioStep[]): Promise<string> {
  const manifests = (await planAfter(history)).steps.flatMap((step) => (step.type === "apply" ? step.manifest : []));
  const object = manifests.find((one) => isKind(one, "Deployment") && one.name === "web")?.object ?? {};
  const order = fieldOf(object, "spec", "strategy", "type") === "Recreate" ? "stop-first" : "start-first";
  return containersOf(object)[0]?.startupProbe === undefined ? order : `${order} with a probe`;
}

const volume = 'volumes: ["data:/data"]';
const route = 'labels: {caddy: shop.test, caddy.reverse_proxy: "{{upstreams 80}}"}';

test.each([
  ["a port", "image: app, expose: [80]", "", "start-first with a probe"],
  ["several ports", "image: app, expose: [80, 81]", "", "start-first"],
  ["no port", "image: app", "", "stop-first"],
  ["a volume", `image: app, expose: [80], ${volume}`, "", "stop-first"],
  ["a volume and a domain", `image: app, ${route}, ${volume}`, "", "stop-first with a probe"],
  ["a volume and a build", `build: ., ${volume}`, "", "stop-first with a probe"],
  ["a host port", 'build: ., ports: ["127.0.0.1:80:80"]', "", "stop-first"],
  ["its own order", "image: app, expose: [80], deploy: {update_config: {order: stop-first}}", "", "stop-first"],
  ["only an EXPOSE", "build: .", "", "start-first with a probe"],
  ["an EXPOSE, beside a worker", "build: .", "worker: {build: ., command: work}", "start-first with a probe"],
  ["an EXPOSE, but its own command", "build: ., command: work", "", "stop-first"],
  ["an EXPOSE that may be another service's", "build: .", "worker: {build: .}", "stop-first"],
  ["an EXPOSE, but no health check", "build: ., healthcheck: {disable: true}", "", "stop-first"],
])("the files alone decide the update of a service with %s", async (_, fields, others, expected) => {
  for (const source of [undefined, "shop"]) {
    const history = ["1", "2"].map((tag) => ({ ...version(fields, tag, others), source }));
    expect([await updateOf(history.slice(0, 1)), await updateOf(history)]).toEqual([expected, expected]);
  }
});

const port = "image: app, expose: [80]";
const forgetRule = (cluster: Cluster) => cluster.dropRecords();

test.each<[string, ScenarioStep[], string]>([
  ["stops first", [version("image: app"), forgetRule, version(port, "2")], "stop-first"],
  ["starts first", [version(port), forgetRule, version(port, "2")], "start-first with a probe"],
])("a service of an earlier release that %s keeps its order", async (_, history, expected) => {
  expect(await updateOf(history)).toBe(expected);
});

test("a service that gains its first port stops first once, because it had nothing to serve", async () => {
  const history = [version("image: app"), version(port, "2")];
  expect(await updateOf(history)).toBe("stop-first with a probe");
  expect(await updateOf([...history, version(port, "3")])).toBe("start-first with a probe");
});

test("a port that becomes known does not restart an unchanged service", async () => {
  const withoutPorts = { ...version("build: ."), images: { web: { image: built("1").image } } };
  expect(await updateOf([withoutPorts, version("build: .")])).toBe("stop-first");
});

test.each([
  [false, "stop-first with a probe"],
  [true, "start-first with a probe"],
])("if the old pod has passed its probe (%p), the update is %s", async (started, expected) => {
  const addPod = (cluster: Cluster) =>
    void cluster.put("/api/v1/namespaces/shop/pods/web-h-1", {
      metadata: {
        name: "web-h-1",
        labels: { "pod-template-hash": "h" },
        ownerReferences: [{ kind: "ReplicaSet", name: "web-h" }],
      },
      spec: { containers: [{ name: "web", startupProbe: { tcpSocket: { port: 80 } } }] },
      status: { phase: "Running", containerStatuses: [{ started }] },
    });
  expect(await updateOf([version(port), addPod, version(port, "2")])).toBe(expected);
});

test.each(["percona:8", "timescale/timescaledb-ha:pg17", "postgres:17"])(
  "%s stops first despite a saved start-first, and only a new order is refused",
  async (image) => {
    const cluster = new Cluster();
    const deploy = async (settingsChange?: AppVersion["settingsChange"]) => {
      const next = { ...version(`image: "${image}", expose: [80], ${volume}`), settingsChange };
      const bundle = await cluster.bundle(next);
      const services = bundle.services.map((one) => ({ ...one, updateOrder: startFirstOnVolumes }));
      return cluster.deploy(next, { ...bundle, services });
    };
    const refusal = [expect.stringContaining("is a database")];
    expect(await deploy()).toMatchObject({ problems: refusal, notes: [{ code: "DatabaseStopsFirst" }] });
    for (const flags of [undefined, {}, { updateOrder: { "*": "stop-first" } }])
      expect((await deploy(flags)).problems).toEqual([]);
    const live = cluster.objects.get("/apis/apps/v1/namespaces/shop/deployments/web");
    expect(fieldOf(live, "spec", "strategy", "type")).toBe("Recreate");
    expect((await deploy({ updateOrder: { web: "start-first" } })).problems).toEqual(refusal);
  },
);
