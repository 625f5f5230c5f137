import { describe, expect, test } from "bun:test";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { Client } from "../../../../client/client.ts";
import { type Clock, rfc3339 } from "../../../../env/clock.ts";
import { namespaceKind } from "../../../../kinds/core/namespace.ts";
import { VirtualClock } from "../../../../sim/clock.ts";
import { SimulatedDisk } from "../../../../sim/devices/disk.ts";
import { FakeApi } from "../../../../sim/fake_api.ts";
import { SeededRandom } from "../../../../sim/random.ts";
import { silentLog } from "../../../../store/log.test_support.ts";
import { TestBucket, testAccess } from "../../../backup/bucket.test_support.ts";
import { backupName } from "../../../backup/names.ts";
import type { BackupSchedule } from "../../../backup/schedule.ts";
import { runScheduledBackup } from "./scheduled_backup.ts";

const encryption = { recipients: [await identityToRecipient(await generateX25519Identity())] };
const rejectUnexpectedCall = () => Promise.reject(new Error("these backups have no volume data"));
const unusedNodeRpc = { call: rejectUnexpectedCall, stream: rejectUnexpectedCall };
const backupTimeOnDay = (day: number) => Date.parse("2026-11-01T03:00:00Z") + day * 86_400_000;

interface BackupOverrides extends Partial<BackupSchedule> {
  /** The seed of the cluster's UID. */
  readonly clusterSeed?: number;
  /** The store's cluster ID, which changes when the cluster is restored. */
  readonly storeClusterId?: string;
  /** Whether the schedule changes while the backup is running. */
  readonly isChangedMeanwhile?: boolean;
}

async function setUp(destinationType: string) {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  await disk.makeDirectory("/backups");
  const bucket = new TestBucket();
  const destination = destinationType === "bucket" ? { to: "s3://harbour", s3: testAccess } : { to: "/backups" };
  const backUp = async (
    day: number,
    { clusterSeed = 1, storeClusterId = "first", isChangedMeanwhile, ...settings }: BackupOverrides = {},
  ) => {
    const client = new Client(new FakeApi(new VirtualClock(), new SeededRandom(clusterSeed)));
    await client.create(namespaceKind, { metadata: { name: "kube-system" } });
    const clock: Clock = {
      now: () => backupTimeOnDay(day),
      monotonicMs: () => 0,
      schedule: (delayMs, callback) => {
        if (delayMs === 0) queueMicrotask(callback);
        return { cancel() {} };
      },
    };
    const archive = async function* () {
      yield new Uint8Array(100);
    };
    const configuredAt = rfc3339(backupTimeOnDay(0));
    const schedule: BackupSchedule = {
      version: 1,
      configuredAt,
      schedule: "@daily",
      keep: 1,
      encryption,
      ...destination,
      ...settings,
    };
    return runScheduledBackup(
      {
        client,
        nodeRpc: unusedNodeRpc,
        clock,
        disk,
        random: new SeededRandom(1),
        createArchive: archive,
        log: silentLog,
        httpClient: bucket.httpClient,
        storeClusterId: () => storeClusterId,
      },
      {
        schedule,
        signal: new AbortController().signal,
        reportProgress() {},
        rereadSchedule: async () => (isChangedMeanwhile ? undefined : schedule),
      },
    );
  };
  return {
    backUp,
    backUpAndGetName: async (day: number, overrides?: BackupOverrides) => (await backUp(day, overrides)).name,
    files: async () => (destinationType === "bucket" ? bucket.keys() : disk.list("/backups")),
    put: async (name: string) =>
      destinationType === "bucket" ? bucket.put(name) : disk.writeFileAtomic(`/backups/${name}`, new Uint8Array(1)),
  };
}

describe.each(["directory", "bucket"])("pruning a %s", (destinationType) => {
  test("counts and deletes only the schedule's own backups", async () => {
    const { backUpAndGetName, files, put } = await setUp(destinationType);
    const first = await backUpAndGetName(1, { keep: 2 });
    // A scheduled backup's name identifies the schedule that owns it. Manual backups, and the scheduled backups of
    // earlier releases, have no such owner ID.
    const unrelatedFiles = [
      backupName(backupTimeOnDay(0)),
      backupName(backupTimeOnDay(9)),
      `${first}.copy`,
      "notes.txt",
    ];
    for (const name of unrelatedFiles) await put(name);
    const kept = [await backUpAndGetName(2, { keep: 2 }), await backUpAndGetName(3, { keep: 2 })];
    expect(await files()).toEqual([...unrelatedFiles, ...kept].sort());
  });

  test("keeps another cluster's backup from the same second", async () => {
    const { backUpAndGetName, files } = await setUp(destinationType);
    const other = await backUpAndGetName(1, { clusterSeed: 2, storeClusterId: "other" });
    await backUpAndGetName(1);
    // A schedule may also prune backups that it did not write, if it has "adopted" them. It adopts the backups named in
    // `files`, and the scheduled backups that this cluster took up to the time `until`.
    const ownBackup = await backUpAndGetName(2, {
      adopted: { clusterId: "first", until: rfc3339(backupTimeOnDay(2)), files: [] },
    });
    expect(await files()).toEqual([other, ownBackup]);
  });

  test("keeps backups from before a restore until the schedule adopts them", async () => {
    const { backUp, backUpAndGetName, files } = await setUp(destinationType);
    const original = [await backUpAndGetName(1, { keep: 2 }), await backUpAndGetName(2, { keep: 2 })];
    await backUpAndGetName(3, { storeClusterId: "restored" });
    const { name, pruned } = await backUp(4, { storeClusterId: "restored" });
    expect(await files()).toEqual([...original, name]);
    expect(pruned).toEqual({ unadoptedCount: 2 });

    const adopted = { clusterId: "restored", until: rfc3339(backupTimeOnDay(4)), files: [] };
    // A restore drill creates a copy of the cluster with yet another cluster ID. The adoption does not apply to that
    // copy.
    const drillBackup = await backUpAndGetName(5, { storeClusterId: "drill", adopted });
    expect(await files()).toEqual([...original, name, drillBackup]);
    const latest = await backUpAndGetName(6, { storeClusterId: "restored", adopted });
    expect(await files()).toEqual([drillBackup, latest]);
  });

  test("deletes a backup without an owner ID only if the schedule has adopted it", async () => {
    const { backUpAndGetName, files, put } = await setUp(destinationType);
    const adoptedFile = backupName(backupTimeOnDay(1));
    const otherFile = backupName(backupTimeOnDay(2));
    for (const name of [adoptedFile, otherFile]) await put(name);
    const latest = await backUpAndGetName(3, {
      adopted: { clusterId: "first", until: rfc3339(backupTimeOnDay(3)), files: [adoptedFile] },
    });
    expect(await files()).toEqual([otherFile, latest]);
  });

  test("an edited schedule prunes its earlier backups, but a re-created schedule does not", async () => {
    const { backUpAndGetName, files } = await setUp(destinationType);
    await backUpAndGetName(1);
    // Editing a schedule keeps its `id`, which defaults to the original `configuredAt`. A re-created schedule has a
    // new `id`.
    const changed = await backUpAndGetName(2, {
      id: rfc3339(backupTimeOnDay(0)),
      configuredAt: rfc3339(backupTimeOnDay(2)),
    });
    const fresh = await backUpAndGetName(3, { id: "another" });
    expect(await files()).toEqual([changed, fresh]);
  });

  test("catches up if the previous attempt wrote its backup but did not prune", async () => {
    const { backUpAndGetName, files } = await setUp(destinationType);
    const before = [await backUpAndGetName(1), await backUpAndGetName(2, { isChangedMeanwhile: true })];
    expect(await files()).toEqual(before);
    expect([await backUpAndGetName(3)]).toEqual(await files());
  });

  test("keeps the new backup, and the one from the future, if the clock was set back", async () => {
    const { backUpAndGetName, files } = await setUp(destinationType);
    const fromFuture = await backUpAndGetName(9);
    expect([await backUpAndGetName(1), fromFuture]).toEqual(await files());
  });
});

test("a schedule deletes its own incomplete files, but not those of manual backups", async () => {
  const { backUpAndGetName, files, put } = await setUp("directory");
  const manual = `${backupName(backupTimeOnDay(0))}.part`;
  await put(manual);
  await put(`${await backUpAndGetName(1)}.part`);
  expect([manual, await backUpAndGetName(2)]).toEqual(await files());
});
