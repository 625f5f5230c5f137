import { expect, test } from "bun:test";
import {
  Cluster,
  composeDown,
  dropDeploymentRecords,
  planAfter,
  type ScenarioStep,
  service,
  serviceWithVolumes,
} from "../../check/cluster.test_support.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";

const withNamedVolume = { services: serviceWithVolumes("db", "data:/data") };
const withRenamedVolumeKey = { services: serviceWithVolumes("db", "pg:/data"), volumes: "pg: {name: shop_data}" };
const withBindMount = (name = "db") => ({ services: serviceWithVolumes(name, "./data:/data"), prunes: true });
const deployedFromServer = { ...withBindMount(), node: "n1" };
const withOldServiceNameReused = {
  services: `${serviceWithVolumes("db", "./other:/data")}, ${withBindMount("pg").services}`,
  prunes: true,
};

/**
 * Each case has a title, a sequence of deploys, and the storage that the pods must mount afterwards, as a PVC name or
 * as "HOST_PATH NODE". In the titles, the "record" is the stored description of the previous deploy. "From a server"
 * means that the deploy command runs on a cluster node, and "from a laptop" that it runs outside the cluster.
 */
const cases: [string, ScenarioStep[], string[]][] = [
  ["a renamed volume key that keeps the Docker volume name", [withNamedVolume, withRenamedVolumeKey], ["data"]],
  ["a renamed volume key, after compose down", [withNamedVolume, composeDown, withRenamedVolumeKey], ["data"]],
  ["a renamed volume key, without a record", [withNamedVolume, dropDeploymentRecords, withRenamedVolumeKey], ["data"]],
  [
    "a renamed volume key, after compose down and without a record",
    [withNamedVolume, composeDown, dropDeploymentRecords, withRenamedVolumeKey],
    ["data"],
  ],
  ["a volume key that is renamed back", [withRenamedVolumeKey, withNamedVolume], ["shop-data"]],
  ["a renamed service", [withBindMount(), withBindMount("pg")], ["db-data"]],
  ["a renamed service, after compose down", [withBindMount(), composeDown, withBindMount("pg")], ["db-data"]],
  ["a renamed service, without a record", [withBindMount(), dropDeploymentRecords, withBindMount("pg")], ["db-data"]],
  [
    "a new service that takes a renamed service's old name",
    [withBindMount(), withBindMount("pg"), withOldServiceNameReused],
    ["db-data-2", "db-data"],
  ],
  ["a deploy from a laptop, then from a server", [withBindMount(), deployedFromServer], ["db-data"]],
  [
    "a deploy from a laptop, then from a server, without a record",
    [withBindMount(), dropDeploymentRecords, deployedFromServer],
    ["db-data"],
  ],
  [
    "a deploy from a server, then from a laptop",
    [deployedFromServer, { ...withBindMount(), directory: "/home" }],
    ["/app/data n1"],
  ],
  [
    "a deploy from a server, then from a laptop, without a record",
    [deployedFromServer, dropDeploymentRecords, withBindMount()],
    ["/app/data n1"],
  ],
  [
    "a deploy from a server, then compose down, then a deploy from a laptop",
    [deployedFromServer, composeDown, withBindMount()],
    ["/app/data n1"],
  ],
  [
    "a Dockerfile VOLUME that is later added to the Compose file",
    [
      { services: service("db") },
      (one) => one.addImageVolume("db", "/data"),
      { services: serviceWithVolumes("db", "/data") },
    ],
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
