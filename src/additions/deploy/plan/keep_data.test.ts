import { expect, test } from "bun:test";
import { Cluster, down, type Event, mounting, planAfter, service, upgrade } from "./cluster.test_support.ts";
import { podTemplateOf } from "./usage.ts";

const named = { services: mounting("db", "data:/data") };
const byName = { services: mounting("db", "pg:/data"), volumes: "pg: {name: shop_data}" };
const bound = (name = "db") => ({ services: mounting(name, "./data:/data"), prunes: true });
const onServer = { ...bound(), node: "n1" };
const newDb = { services: `${mounting("db", "./other:/data")}, ${bound("pg").services}`, prunes: true };

/**
 * Each case has a title, a sequence of deploys, and the PVCs or host paths (with their node) that the pods mount
 * afterwards. A "key" is a volume's key in the Compose file, and the "record" is the stored description of the previous
 * deploy. "Laptop" and "server" are where the deploy command runs: outside the cluster or on a node.
 */
const cases: [string, Event[], string[]][] = [
  ["a renamed key with the volume's name", [named, byName], ["data"]],
  ["a renamed key, after down", [named, down, byName], ["data"]],
  ["a renamed key, without a record", [named, upgrade, byName], ["data"]],
  ["a renamed key, after down without a record", [named, down, upgrade, byName], ["data"]],
  ["a renamed key that is renamed back", [byName, named], ["shop-data"]],
  ["a renamed service", [bound(), bound("pg")], ["db-data"]],
  ["a renamed service, after down", [bound(), down, bound("pg")], ["db-data"]],
  ["a renamed service, without a record", [bound(), upgrade, bound("pg")], ["db-data"]],
  ["a new service with the old name", [bound(), bound("pg"), newDb], ["db-data-2", "db-data"]],
  ["the server after a laptop", [bound(), onServer], ["db-data"]],
  ["the server after a laptop, without a record", [bound(), upgrade, onServer], ["db-data"]],
  ["a laptop after the server", [onServer, { ...bound(), directory: "/home" }], ["/app/data n1"]],
  ["a laptop after the server, without a record", [onServer, upgrade, bound()], ["/app/data n1"]],
  ["a laptop after down on the server", [onServer, down, bound()], ["/app/data n1"]],
  [
    "an image's VOLUME that is listed",
    [{ services: service("db") }, (one) => one.addImageVolume("db", "/data"), { services: mounting("db", "/data") }],
    ["db.image"],
  ],
];

test.each(cases)("reuses the existing data for: %s", async (_, history, expected) => {
  const cluster = new Cluster();
  const plan = await planAfter(history, cluster);
  const mounted = plan.steps.flatMap((step) => {
    const { volumes = [], nodeSelector = {} } =
      (step.type === "apply" && podTemplateOf(step.manifest.object)?.spec) || {};
    return volumes.map(({ hostPath, persistentVolumeClaim }) =>
      [persistentVolumeClaim?.claimName ?? hostPath?.path, ...Object.values(nodeSelector)].join(" "),
    );
  });
  const claims = [...cluster.objects.keys()].flatMap((path) => /claims\/(.+)$/.exec(path)?.[1] ?? []);
  expect([plan.hazards, plan.kept, mounted]).toEqual([[], [], expected]);
  expect(claims.sort()).toEqual(expected.filter((one) => !one.startsWith("/")).sort());

  const before = JSON.stringify([...cluster.objects]);
  expect((await planAfter(history.slice(-1), cluster)).hazards).toEqual([]);
  expect(JSON.stringify([...cluster.objects])).toBe(before);
});
