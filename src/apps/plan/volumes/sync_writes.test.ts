import { expect, test } from "bun:test";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import { Cluster, planAfter, type ScenarioStep, serviceWithVolumes } from "../../check/cluster.test_support.ts";
import { databaseService, databasesOf } from "../../compose/source_code/databases.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { withSyncWritesMark } from "../../model/settings/sync_writes_mark.ts";

const on = { failover: true, syncWrites: true, host: "db:80=shop.example.com" };
const redis = (command?: string) => ({
  services: `db: ${JSON.stringify({ image: "redis:8", command, expose: [80], volumes: ["data:/data"] })}`,
  volumes: "data: {}",
});

test("the Redis of --with syncs each write exactly while the app has the mark", async () => {
  const services = databasesOf({ redis: "" }).map(
    ([name, one]) => `${name}: ${JSON.stringify(databaseService(name, one, ""))}`,
  );
  const version = { services: `${services}`, volumes: "redis-data: {}", environment: { SERVICE_PASSWORD_REDIS: "x" } };
  const { manifests } = await new Cluster().bundle(version);
  const plain = manifests.find(({ kind }) => kind.kind === "Deployment")?.object ?? {};
  const marked = withSyncWritesMark(plain, true);
  expect(JSON.stringify(containersOf(plain))).not.toContain("appendfsync");
  expect(JSON.stringify(containersOf(marked))).toContain('"--appendfsync","always"');
  expect(withSyncWritesMark(marked, false)).toEqual(plain);
});

test.each<[string, ScenarioStep[], RegExp, boolean]>([
  ["a Compose file's Redis", [{ ...redis(), ...on }], /db may answer before writing/, true],
  ["a Redis that syncs", [{ ...redis("redis-server --appendfsync always"), ...on }], /may answer/, false],
  ["an app without a domain", [{ ...redis(), failover: true, syncWrites: true }], /protects no write/, true],
  [
    "a second deploy",
    [
      { ...redis(), ...on },
      { ...redis(), ...on },
    ],
    /sync-writes/,
    false,
  ],
])("the notes for %s", async (_, history, pattern, isExpected) => {
  expect(pattern.test(textsOf((await planAfter(history)).notes).join("\n"))).toBe(isExpected);
});

test.each([
  ["data:/data", [expect.stringContaining("cannot protect /data of db")]],
  ["data:/data:ro", []],
])("another driver's volume is refused only if it is writable: %s", async (mount, expected) => {
  const addClaim: ScenarioStep = (cluster) => {
    const metadata = { name: "data", annotations: { [volumeAnnotations.provisioner]: "nfs.csi.k8s.io" } };
    cluster.put("/api/v1/namespaces/shop/persistentvolumeclaims/data", { metadata, spec: { storageClassName: "nfs" } });
  };
  const version = { services: serviceWithVolumes("db", mount), volumes: "data: {external: true}" };
  expect((await planAfter([addClaim, { ...version, failover: true, syncWrites: true }])).problems).toEqual(expected);
});
