import { expect, test } from "bun:test";
import { clusterRestoreReason, holdAnnotation } from "../../kinds/storage/volume_hold.ts";
import type { BackupStatus } from "./backup_status.ts";
import { otherDataLines } from "./other_data.ts";
import { type VolumeStatus, volumeChecksOf, volumeLines } from "./volumes.ts";

const good = (ageSeconds: number): BackupStatus => ({ result: "good", ageSeconds });
const volume = (claim: string, backup: BackupStatus, replication?: VolumeStatus["replication"]): VolumeStatus => ({
  namespace: "shop",
  claim,
  volume: claim,
  backup,
  replication,
});
const copy = { state: "Protected", standby: "n2", copyAgeSeconds: 4 } as const;
const healthy = [
  volume("a", good(60)),
  volume("b", good(4 * 3600), copy),
  volume("c", { result: "none" }),
  volume("d", { result: "excluded" }),
];
const linesOf = (volumes: VolumeStatus[]) => volumeLines({ volumes, volumeProblems: [] });

test("healthy volumes share one line", () => {
  expect(linesOf(healthy)).toEqual([
    'Volumes:\t2 backed up (the oldest 4h ago), 1 never backed up, 1 excluded from backups; 1 replicated (the oldest copy 4s old). List them with "wherry volume list -A"',
  ]);
});

test.each([
  ["FAILED", volume("x", { result: "failed" })],
  ["OVERDUE", volume("x", { result: "overdue", ageSeconds: 9 })],
  ["INCONSISTENT", volume("x", { result: "inconsistent" })],
  ["DataOnly", volume("x", good(1), { ...copy, standbyObstacle: "no image" })],
  ["NOT armed", volume("x", good(1), { ...copy, failoverArmed: false })],
  ["no copy", volume("x", good(1), { ...copy, copyAgeSeconds: undefined })],
])("a volume that is %s keeps its own line", (text, unhealthy) => {
  expect(linesOf([...healthy, unhealthy]).slice(1)).toEqual([expect.stringMatching(new RegExp(`^\tshop/x .*${text}`))]);
});

test.each(["Fencing", "Promoting", "Switching"] as const)("a volume that is %s is not called unarmed", (state) => {
  expect(linesOf([volume("x", good(1), { ...copy, state, failoverArmed: false })]).join()).not.toContain("armed");
});

test("other data with a good backup shares one line", () => {
  const otherData = [good(5), good(9), { result: "failed" } as const].map((backup, index) => ({
    id: `${index}`,
    kind: "bind-mount" as const,
    title: `/srv/${index}`,
    backup,
  }));
  expect(otherDataLines({ otherData, backupNotes: [] })).toEqual([
    "Other data:\t2 backed up (the oldest 9s ago)",
    "\t/srv/2: backup FAILED (last good: never)",
  ]);
});

test.each([
  ["none", 0],
  ["good", 0],
  ["failed", 1],
  ["overdue", 1],
  ["excluded", 1],
] as const)("a dump whose backup is %s gets %d lines", (result, count) => {
  const dump = { id: "dump/shop/db", kind: "dump", title: "dump of pod shop/db", backup: { result } } as const;
  expect(otherDataLines({ otherData: [dump], backupNotes: [] })).toHaveLength(count);
});

test("a stopped service's dump is not called excluded, which its owner has never asked for", () => {
  const dump = { id: "dump/shop/db", kind: "dump", title: "dump of db", backup: { result: "excluded" } } as const;
  expect(otherDataLines({ otherData: [dump], backupNotes: [] })).toEqual([
    "Other data:\tdump of db: not taken while its service is stopped",
  ]);
});

/** The findings for volumes that a restore holds, and whose node is gone. */
function findingsWhileHeld(reason: string, claims: readonly string[]) {
  const since = "2026-12-19T03:00:00Z";
  const hold = { version: 1, operation: "restore", reason, finish: "wherry finish", since };
  const onLostNode = { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: ["n2"] }] };
  const volumes = claims.map((name) => ({
    metadata: { name: `pv-${name}`, annotations: { [holdAnnotation]: JSON.stringify(hold) } },
    spec: {
      claimRef: { namespace: "shop", name },
      local: { path: `/srv/${name}` },
      nodeAffinity: { required: { nodeSelectorTerms: [onLostNode] } },
    },
    status: { phase: "Bound" },
  }));
  const nodes = [{ metadata: { name: "n1", labels: {} }, spec: {}, status: {} }];
  return volumeChecksOf({ nowMs: Date.parse(since), nodes, pods: [], volumes } as never).volumes;
}

test("a restored volume whose node is gone is listed once", () => {
  expect(findingsWhileHeld("it is empty", ["ledger"]).map(({ finding }) => finding)).toEqual([
    "a restore of the volume shop/ledger is unfinished: it is empty",
  ]);
});

test("a running restore of the cluster is one line, and another restore is advised only if it has a problem", () => {
  expect(findingsWhileHeld(clusterRestoreReason, ["ledger", "files"])).toMatchObject([
    {
      finding: "the restore of the cluster is running, and the data of shop/ledger, shop/files is not back yet",
      command: "wherry status   # to follow it",
    },
  ]);
  const [stuck] = findingsWhileHeld(`${clusterRestoreReason}: the disk is full`, ["ledger"]);
  expect(stuck?.command).toStartWith("wherry finish");
});
