import { describe, expect, test } from "bun:test";
import { deployment, pod, podSpec } from "../../../cluster/inventory/objects.test_support.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { composeServiceLabel } from "../../../wherry_api/storage/image_volumes.ts";
import { protectionFindings } from "./protection_findings.ts";
import { volumeReplicaCauses } from "./replica_problems.ts";

type Input = Parameters<typeof protectionFindings>[0] & Parameters<typeof volumeReplicaCauses>[0];

const nowMs = Date.parse("2026-12-19T12:00:00Z");
const timeAgo = (minutes: number) => new Date(nowMs - minutes * 60_000).toISOString();
const node = (name: string, status = "True") => ({
  metadata: { name },
  status: { conditions: [{ type: "Ready", status }] },
});
const volume = (annotations: Record<string, string>, spec: object, createdMinutesAgo = 9000) => ({
  metadata: { name: "pv1", annotations, creationTimestamp: timeAgo(createdMinutesAgo) },
  spec: { claimRef: { namespace: "shop", name: "data", uid: "owner" }, ...spec },
  status: { phase: "Bound" },
});
const localSpecOnN1 = {
  local: { path: "/srv/db" },
  nodeAffinity: {
    required: { nodeSelectorTerms: [{ matchFields: [{ key: "metadata.name", operator: "In", values: ["n1"] }] }] },
  },
};
function backedUpVolume(result: string, minutesAgo: number) {
  const lastGood = { time: timeAgo(result === "good" ? minutesAgo : 1500), to: "/b", backup: "x.age", bytes: 1 };
  const lastAttempt = { time: timeAgo(minutesAgo), result, problem: "the disk is full" };
  return volume({ "wherry.io/backup-status": JSON.stringify({ version: 1, lastGood, lastAttempt }) }, localSpecOnN1);
}
/**
 * Builds a volume that is replicated from its primary node (`holder`) to a standby. `armed` means that automatic
 * failover is active.
 */
function replicatedVolume(fields: object, volumeAttributes = {}) {
  const record = {
    version: 1,
    sequence: 1,
    epoch: 1,
    holder: "n1",
    standby: "n2",
    state: "Protected",
    since: timeAgo(5),
    armed: false,
  };
  const csi = { driver: "replicated.wherry.io", volumeAttributes };
  return volume({ "wherry.io/replica": JSON.stringify({ ...record, ...fields }) }, { csi });
}
/**
 * Builds the status of a backup schedule. Its timestamps are:
 * - `set`: when the schedule was saved.
 * - `due`: when the next backup should run.
 * - `last`: when the last backup succeeded.
 * - `checked`: when the backed-up data was last verified.
 */
const scheduleStatus = (fields: object = {}, problem?: string) => ({
  problem,
  state: {
    set: timeAgo(9000),
    to: "/b",
    due: timeAgo(-600),
    last: timeAgo(60),
    file: "x.age",
    volumes: "on",
    checked: timeAgo(60),
    ...fields,
  },
});
const optedOutClaim = (namespace: string, uid: string) => ({
  metadata: { namespace, name: "data", uid, annotations: { "wherry.io/backup": "false" } },
  spec: { volumeName: "pv1" },
});
// Safe cast: no other fields are read.
const input = (overrides: object) =>
  ({ nowMs, nodes: [node("n1"), node("n2")], backups: "none", ...overrides }) as unknown as Input;
const findingsFor = (overrides: object) => protectionFindings(input(overrides));
const findingIds = (overrides: object) => findingsFor(overrides).map(({ id, severity }) => `${id} ${severity}`);

describe("backups", () => {
  test("without a backup schedule, findings about a local volume have low severity", () => {
    expect(findingIds({ volumes: [volume({}, localSpecOnN1)] })).toEqual([]);
    const nodeStorage = [{ node: "n1", resticProblem: "not installed", kept: [] }];
    expect(findingIds({ volumes: [backedUpVolume("failed", 5)], nodeStorage })).toEqual([
      "ResticMissing low",
      "VolumeBackupFailed low",
    ]);
  });

  test("a failed or inconsistent backup is reported with its cause and the age of the last good backup", () => {
    expect(findingIds({ volumes: [backedUpVolume("good", 59)], backups: scheduleStatus() })).toEqual([]);
    expect(findingIds({ volumes: [backedUpVolume("inconsistent", 59)], backups: scheduleStatus() })).toEqual([
      "VolumeBackupInconsistent medium",
    ]);
    const [failed, ...others] = findingsFor({
      volumes: [backedUpVolume("failed", 59)],
      backups: scheduleStatus({ volumeProblem: "a summary of the same failure" }),
    });
    expect(others).toEqual([]);
    expect(failed).toMatchObject({ about: "shop/data", severity: "high" });
    expect(failed?.finding).toEndWith("failed: the disk is full");
    expect(failed?.risk).toStartWith("its last good backup is 25h old");
  });

  test("a volume's backup is overdue if a scheduled run missed it, unless the volume was created after that run", () => {
    expect(findingIds({ volumes: [backedUpVolume("good", 1500)], backups: scheduleStatus() })).toEqual([
      "VolumeBackupOverdue high",
    ]);
    const late = scheduleStatus({ last: timeAgo(1500), due: timeAgo(60) }, "MISSED");
    expect(findingIds({ volumes: [backedUpVolume("good", 1500)], backups: late })).toEqual([
      "VolumeBackupOverdue high",
    ]);
    expect(findingIds({ volumes: [backedUpVolume("good", 5)], backups: late })).toEqual([]);
    expect(findingIds({ volumes: [volume({}, localSpecOnN1, 30)], backups: scheduleStatus() })).toEqual([]);
  });

  test("excluded volumes and NFS volumes are never overdue", () => {
    const claims = [optedOutClaim("shop", "owner")];
    expect(findingIds({ volumes: [volume({}, localSpecOnN1)], claims, backups: scheduleStatus() })).toEqual([]);
    expect(findingIds({ volumes: [volume({}, { nfs: {} })], backups: scheduleStatus() })).toEqual([
      "StorageNotBackedUp low",
    ]);
    expect(findingIds({ volumes: [volume({}, { nfs: {} })], claims, backups: scheduleStatus() })).toEqual([]);
  });

  test.each([optedOutClaim("tenant", "other"), optedOutClaim("shop", "successor")])(
    "opting out on an unrelated PVC does not hide a volume's failed backup",
    (claim) => {
      const overrides = { volumes: [backedUpVolume("failed", 59)], claims: [claim], backups: scheduleStatus() };
      expect(findingIds(overrides)).toEqual(["VolumeBackupFailed high"]);
    },
  );

  const compose = { labels: { [composeProjectLabel]: "shop", [composeServiceLabel]: "db" } };
  const podsWithBindMount = [pod("db", podSpec(["/srv/pgdata"]), compose)];

  test.each([
    [undefined, ["BindMountsNotBackedUp medium"]],
    ["off", []],
    ["on", []],
  ])("with bindMounts set to %s, a bind mount yields the findings %j", (bindMounts, expected) => {
    expect(findingIds({ pods: podsWithBindMount, backups: scheduleStatus({ bindMounts }) })).toEqual(expected);
  });

  test("a bind mount that cannot be backed up is reported until the user excludes it", () => {
    const lastAttempt = { time: timeAgo(59), result: "excluded", problem: "it is in Wherry's data directory" };
    const itemStatuses = { "bind-mount/shop/shop/srv/pgdata@n1": { version: 1, title: "", lastAttempt } };
    const overrides = { backupObjects: { itemStatuses }, backups: scheduleStatus({ bindMounts: "on" }) };
    expect(findingsFor({ ...overrides, pods: podsWithBindMount })).toMatchObject([
      { id: "MountsNotBackedUp", severity: "medium", finding: expect.stringContaining(lastAttempt.problem) },
    ]);
    const annotations = { "wherry.io/backup-skip-mounts": "/srv/pgdata" };
    expect(
      findingIds({ ...overrides, pods: [pod("db", podSpec(["/srv/pgdata"]), { ...compose, annotations })] }),
    ).toEqual([]);
  });

  test("a host path is reported until an annotation includes it in backups or skips it", () => {
    const idsWithAnnotations = (annotations: object) => {
      const deployments = [deployment("web", podSpec(["/srv/logs"], { nodeName: "n1" }), { annotations })];
      return findingIds({
        backupObjects: { deployments, namespaces: [{ metadata: { name: "shop" } }] },
        backups: scheduleStatus(),
      });
    };
    expect(idsWithAnnotations({})).toEqual(["HostPathsNotBackedUp low"]);
    expect(idsWithAnnotations({ "wherry.io/backup-skip-mounts": "/srv/logs" })).toEqual([]);
    expect(idsWithAnnotations({ "wherry.io/backup-mounts": "/srv/logs" })).toEqual([]);
  });

  test("each failed backup item gets a finding, unless the item no longer exists", () => {
    const podWithDump = pod("pg", podSpec([]), { annotations: { "wherry.io/backup-dump-command": "pg_dump" } });
    const failed = { version: 1, title: "image shop:1", lastAttempt: { time: timeAgo(59), result: "failed" } };
    const items = ["bind-mount/shop/shop/srv/pgdata@n1", "dump/shop/pod/pg", "dump/shop/pod/gone", "image/shop:1"];
    const found = findingsFor({
      volumes: [backedUpVolume("failed", 59)],
      pods: [...podsWithBindMount, podWithDump],
      backupObjects: { itemStatuses: Object.fromEntries(items.map((id) => [id, failed])) },
      backups: scheduleStatus({ bindMounts: "on" }),
    });
    expect(found.map(({ id, about, severity }) => `${id} ${about} ${severity}`)).toEqual([
      "VolumeBackupFailed bind-mount/shop/shop/srv/pgdata@n1 high",
      "BackupIncomplete dump/shop/pod/pg high",
      "VolumeBackupFailed shop/data high",
      "BackupIncomplete image/shop:1 medium",
    ]);
  });

  test("a legacy schedule without volume backups is reported only if volumes exist", () => {
    const volumes = [volume({}, localSpecOnN1)];
    const backups = scheduleStatus({ volumes: undefined });
    expect(findingsFor({ volumes, backups })).toMatchObject([
      { id: "VolumesNotBackedUp", severity: "medium", command: "wherry backup schedule --volumes" },
    ]);
    expect(findingIds({ backups })).toEqual([]);
    expect(findingIds({ volumes, backups: scheduleStatus({ volumes: "off" }) })).toEqual(["VolumesNotBackedUp low"]);
  });

  test.each([
    [{ checkProblem: "pack damaged" }, "BackupCheckFailed high"],
    [{ checked: timeAgo(4000) }, "BackupCheckOverdue medium"],
    [{ volumeProblem: "dump of pod shop/db-0: NOT SAVED" }, "BackupIncomplete medium"],
  ])("the schedule's state %j is reported as %s", (fields, id) => {
    expect(findingIds({ volumes: [backedUpVolume("good", 59)], backups: scheduleStatus(fields) })).toEqual([id]);
  });
});

describe("replicated volumes", () => {
  const autoFailoverParameters = { failoverAfter: "30s" };
  const fetching = "node n2 is still fetching the image shop:2";

  test.each([
    [{}, {}, []],
    [{ armed: true }, autoFailoverParameters, []],
    [{ state: "Copying" }, {}, []],
    [{ state: "Alone", standby: undefined, since: timeAgo(0) }, {}, []],
    [{ state: "Alone", standby: undefined }, {}, ["VolumeNoStandby medium"]],
    [{ state: "Copying", since: timeAgo(45) }, {}, ["VolumeBehind medium"]],
    [{ state: "Behind", copiedAt: timeAgo(5) }, {}, ["VolumeBehind medium"]],
    [{}, autoFailoverParameters, ["FailoverNotArmed medium"]],
    [{ armed: true, failoverBlocked: "the standby is cordoned" }, autoFailoverParameters, ["FailoverNotArmed medium"]],
    [{ standbyObstacle: "no image" }, {}, ["StandbyCannotRun medium"]],
    [{ standbyObstacle: "no image", failoverBlocked: "no image" }, autoFailoverParameters, ["FailoverNotArmed medium"]],
    [{ standbyObstacle: fetching }, {}, ["StandbyCannotRun medium"]],
    [{ standbyObstacle: fetching, standbyIsFetching: true }, {}, []],
    [{ standbyObstacle: fetching, standbyIsFetching: true, failoverBlocked: fetching }, autoFailoverParameters, []],
    [{ state: "Behind", epoch: 1, dataLostInEpoch: 1 }, {}, ["VolumeOnLostNode high"]],
    [{ state: "Behind", epoch: 2, dataLostInEpoch: 1 }, {}, ["VolumeBehind medium"]],
    [{ state: "Conflict" }, {}, ["VolumeConflict high"]],
    [{ state: "Fencing", armed: true }, autoFailoverParameters, ["VolumeFrozen high"]],
    [{ state: "Promoting" }, {}, ["VolumePromotionStuck high"]],
    [{ version: 2 }, {}, ["ReplicaRecordUnreadable high"]],
  ])("the replication state %j with the parameters %j yields the findings %j", (fields, parameters, expected) => {
    expect(findingIds({ volumes: [replicatedVolume(fields, parameters)] })).toEqual(expected);
  });

  test("the kept data of a volume on several nodes is one finding", () => {
    const nodeStorage = ["n1", "n2"].map((name) => ({
      node: name,
      kept: [{ volume: "pv1", snapshot: `kept-${name}` }],
    }));
    expect(findingIds({ volumes: [replicatedVolume({})], nodeStorage })).toEqual(["VolumeDataKept low"]);
  });

  test("on a single server, having no standby is no finding", () => {
    const volumes = [replicatedVolume({ state: "Alone", standby: undefined })];
    expect(findingIds({ volumes, nodes: [node("n1")] })).toEqual([]);
  });

  test("a holder that shuts down is not reported for having disarmed its volume", () => {
    const leaving = {
      ...node("n1"),
      metadata: { name: "n1", annotations: { "wherry.io/cordoned-for-shutdown": "true" } },
    };
    const volumes = [replicatedVolume({}, autoFailoverParameters)];
    expect(findingIds({ nodes: [leaving, node("n2")], volumes })).toEqual([]);
  });

  test("a volume on a lost node gets no additional replication finding", () => {
    const nodes = [node("n1", "Unknown"), node("n2")];
    expect(findingIds({ nodes, volumes: [replicatedVolume({ state: "Behind", copiedAt: timeAgo(3) })] })).toEqual([]);
  });

  test("a replica conflict is diagnosed only for pods that use the volume", () => {
    const volumes = [replicatedVolume({ state: "Conflict" })];
    const pod = (claimName: string) => ({
      metadata: { namespace: "shop" },
      spec: { volumes: [{ persistentVolumeClaim: { claimName } }] },
      status: { phase: "Running" },
    });
    expect(volumeReplicaCauses(input({ volumes, pods: [pod("data")] }))).toMatchObject([{ id: "VolumeConflict" }]);
    expect(volumeReplicaCauses(input({ volumes, pods: [pod("other")] }))).toEqual([]);
  });

  test("without quorum, only volumes with active automatic failover are reported as frozen", () => {
    const withoutQuorum = { servers: { hasQuorum: false }, nodes: [] };
    expect(
      findingIds({ ...withoutQuorum, volumes: [replicatedVolume({ armed: true }, autoFailoverParameters)] }),
    ).toEqual(["VolumeFrozen high"]);
    expect(findingIds({ ...withoutQuorum, volumes: [replicatedVolume({}, autoFailoverParameters)] })).toEqual([]);
  });

  test.each([
    [{ poolSpace: { totalBytes: 100, freeBytes: 50 } }, []],
    [{ resticProblem: "not installed" }, []],
    [{ poolSpace: { totalBytes: 100, freeBytes: 5 } }, ["PoolNearlyFull high"]],
    [{ poolDamage: { volumes: [] } }, ["PoolDamaged high"]],
    [{ poolDamage: { volumes: [{ volume: "gone", part: "copy", file: "a" }] } }, ["PoolDamaged high"]],
    [{ poolProblem: { isFull: true, message: "cannot grow" } }, ["PoolNearlyFull high"]],
    [{ poolProblem: { isFull: false, message: "missing" } }, ["PoolUnavailable high"]],
    [{ kept: [{ volume: "pv1", snapshot: "kept-1" }] }, ["VolumeDataKept low"]],
  ])("the standby node's report %j yields the findings %j", (report, expected) => {
    expect(findingIds({ volumes: [replicatedVolume({})], nodeStorage: [{ node: "n2", kept: [], ...report }] })).toEqual(
      expected,
    );
  });
});
