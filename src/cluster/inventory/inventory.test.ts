import { expect, test } from "bun:test";
import { whyKeep } from "./gate.ts";
import { groupOfVolume, takeInventory } from "./inventory.ts";
import { claim, deployment, pod, podSpec, volume } from "./objects.test_support.ts";

const boundVolumes = (...names: string[]) => ({
  volumes: names.map((name) => volume(name)),
  claims: names.map((name) => claim(name)),
});
const composeLabels = { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": "db" };
const namespaces = (labels = {}) => [{ metadata: { name: "shop", labels } }] as never;
const backupActionsById = (input: Parameters<typeof takeInventory>[0]) =>
  Object.fromEntries(takeInventory(input).map(({ id, coverage }) => [id, coverage.action]));
const groupMembersOf = (input: Parameters<typeof takeInventory>[0], name: string) =>
  groupOfVolume(takeInventory(input), `pv-${name}`)?.items.map(({ id }) => id.split("/").at(-1));

test("groups the volumes that a workload uses together, even if the workload has no pod", () => {
  const input = {
    ...boundVolumes("a", "b", "c", "d"),
    pods: [pod("one", podSpec(["b", "c"])), pod("done", podSpec(["c", "d"]), {}, "Succeeded")],
    deployments: [deployment("idle", podSpec(["a", "b"]))],
  };
  expect(groupMembersOf(input, "c")).toEqual(["a", "b", "c"]);
  expect(groupMembersOf(input, "d")).toEqual(["d"]);
});

test("a StatefulSet's volumes are grouped by ordinal, even if it is scaled to zero", () => {
  const volumeClaimTemplates = [{ metadata: { name: "data" } }, { metadata: { name: "wal" } }];
  const spec = { replicas: 0, volumeClaimTemplates, template: { spec: podSpec([]) } };
  const statefulSets = [{ metadata: { name: "db", namespace: "shop" }, spec }] as never;
  const input = { ...boundVolumes("data-db-0", "wal-db-0", "data-db-1", "wal-db-1"), statefulSets };
  expect(groupMembersOf(input, "wal-db-1")).toEqual(["data-db-1", "wal-db-1"]);
});

test("only the claim named in a volume's claimRef owns the volume", () => {
  const backupDisabled = { annotations: { "wherry.io/backup": "false" } };
  const foreignClaim = claim("data", { ...backupDisabled, namespace: "tenant", uid: "other" });
  expect(backupActionsById({ volumes: [volume("data")], claims: [claim("data"), foreignClaim] })).toEqual({
    "claim/shop/data": "save",
  });
  const recreated = claim("data", { ...backupDisabled, uid: "second" });
  const retained = volume("data", { phase: "Released", spec: { persistentVolumeReclaimPolicy: "Retain" } });
  expect(backupActionsById({ volumes: [retained], claims: [recreated] })).toEqual({ "volume/pv-data": "save" });
});

test("a volume created for a Dockerfile VOLUME gets the same ID regardless of its generated name", () => {
  // The volume's name contains `slot`, a generated ID that identifies one replica of a Compose service.
  const idOf = (slot: string) => {
    const record = {
      namespace: "shop",
      project: "shop",
      service: "db",
      slot,
      path: "/state",
      node: "n1",
      dockerVolume: slot,
    };
    const annotations = { "compose.wherry.io/image-volume": JSON.stringify(record) };
    return takeInventory({ volumes: [volume(`db.${slot}`, { annotations })], claims: [claim(`db.${slot}`)] })[0]?.id;
  };
  expect([idOf("abc"), idOf("xyz")]).toEqual(["image-volume/shop/shop/db/state", "image-volume/shop/shop/db/state"]);
});

test("saves Compose bind mounts by default, saves other host paths on request, and skips system paths", () => {
  const paths = ["/srv/pg", "/srv/media/", "/var/run/docker.sock", "/etc", "/opt/x.sock"];
  const pinnedSpec = podSpec(paths, { nodeSelector: { "kubernetes.io/hostname": "n1" } });
  const skipAnnotations = { "wherry.io/backup-skip-mounts": "/mnt/1" };
  expect(
    backupActionsById({ pods: [pod("db", pinnedSpec, { labels: composeLabels, annotations: skipAnnotations })] }),
  ).toEqual({
    "bind-mount/shop/shop/srv/pg": "save",
    "bind-mount/shop/shop/srv/media": "excluded",
    "bind-mount/shop/shop/var/run/docker.sock": "system",
    "bind-mount/shop/shop/etc": "system",
    "bind-mount/shop/shop/opt/x.sock": "system",
  });
  const annotations = { "wherry.io/backup-mounts": "/srv/pg, /etc" };
  expect(backupActionsById({ pods: [pod("db", podSpec(paths.slice(0, 4)), { annotations })] })).toMatchObject({
    "host-path/shop/srv/pg@n1": "save",
    "host-path/shop/srv/media@n1": "on-request",
    "host-path/shop/etc@n1": "system",
  });
});

test("includes the hostPath volumes of a pod template only if Pod Security would admit the pods", () => {
  const spec = podSpec(["/srv/pg"], { nodeSelector: { "kubernetes.io/hostname": "n1" } });
  const deployments = [deployment("db", spec, { labels: composeLabels })];
  expect(takeInventory({ deployments, namespaces: namespaces() })).toHaveLength(1);
  for (const level of ["baseline", "restricted", "typo"])
    expect(
      takeInventory({ deployments, namespaces: namespaces({ "pod-security.kubernetes.io/enforce": level }) }),
    ).toEqual([]);
});

test("a database dump keeps its ID across pod replacements and requires a running pod", () => {
  const annotations = { "wherry.io/backup-dump-command": "pg_dumpall" };
  const replica = (hash: string, phase: string) => {
    const ownerReferences = [{ kind: "ReplicaSet", name: `db-${hash}`, controller: true }];
    return pod(
      `db-${hash}-x`,
      podSpec([]),
      { annotations, ownerReferences, labels: { "pod-template-hash": hash } },
      phase,
    );
  };
  const id = "dump/shop/deployment/db";
  expect(backupActionsById({ pods: [replica("1a", "Running")] })).toEqual({ [id]: "save" });
  expect(backupActionsById({ pods: [replica("2b", "Pending")] })).toEqual({ [id]: "invalid" });
  expect(backupActionsById({ pods: [replica("1a", "Pending"), replica("2b", "Running")] })).toEqual({ [id]: "save" });
  expect(backupActionsById({ deployments: [deployment("db", podSpec([]), { annotations }, 1)] })).toEqual({
    [id]: "invalid",
  });
  expect(backupActionsById({ deployments: [deployment("db", podSpec([]), { annotations }, 0)] })).toEqual({
    [id]: "excluded",
  });
});

test("a copy of data is kept unless a good copy supersedes it or the user requested its deletion", () => {
  const good = (timeMs: number) => ({ timeMs, isGood: true });
  const bad = (timeMs: number) => ({ timeMs, isGood: false });
  expect(whyKeep({ target: good(2), remainingCopies: [good(1), bad(3)] })).toBe("last-good-copy");
  expect(whyKeep({ target: good(2), remainingCopies: [good(3)] })).toBeUndefined();
  expect(whyKeep({ target: bad(2), remainingCopies: [] })).toBe("last-good-copy");
  const keepReasonIfReplacedBy = (timeMs: number, isDerivedFromTarget: boolean) =>
    whyKeep({ target: good(2), remainingCopies: [], replacement: { ...good(timeMs), isDerivedFromTarget } });
  expect([keepReasonIfReplacedBy(1, false), keepReasonIfReplacedBy(3, false), keepReasonIfReplacedBy(1, true)]).toEqual(
    ["newer-than-replacement", "not-an-ancestor", undefined],
  );
  expect(whyKeep({ target: good(2), remainingCopies: [], isDeletionRequested: true })).toBeUndefined();
});

const pinnedSpec = podSpec(["/srv/data"], { nodeSelector: { "kubernetes.io/hostname": "n1" } });

test.each<[string, object, Record<string, "save">]>([
  ["a Compose service", { labels: composeLabels }, { "bind-mount/shop/shop/srv/data": "save" }],
  ["another Job", {}, {}],
])("the host paths of a finished Job: %s", (_, metadata, expected) => {
  const jobs = [deployment("db", pinnedSpec, metadata)];
  expect(backupActionsById({ jobs, namespaces: namespaces() })).toEqual(expected);
});

test.each([
  { replicas: { old: 1, new: 0 }, saving: ["old"] },
  { replicas: { old: 0, new: 0 }, saving: ["old"] },
  { replicas: { old: 0, new: 1 }, saving: ["new"] },
  { replicas: { old: 1, new: 1 }, saving: ["new", "old"] },
])("a stopped workload does not save a path that another namespace saves: %j", ({ replicas, saving }) => {
  const template = { metadata: { labels: composeLabels }, spec: pinnedSpec };
  const input = {
    namespaces: ["old", "new"].map((name, year) => ({ metadata: { name, creationTimestamp: `202${year}` } })),
    deployments: Object.entries(replicas).map(([namespace, count]) => ({
      metadata: { namespace, name: "db" },
      spec: { replicas: count, template },
    })),
  };
  const saved = takeInventory(input as never).filter(({ coverage }) => coverage.action === "save");
  expect(saved.map(({ namespace }) => namespace)).toEqual([...saving]);
});
