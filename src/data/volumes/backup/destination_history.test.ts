import { describe, expect, test } from "bun:test";
import { Client } from "../../../client/client.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { SimulatedDisk } from "../../../sim/devices/disk.ts";
import { FakeApi } from "../../../sim/fake_api.ts";
import { SeededRandom } from "../../../sim/random.ts";
import { backupStatusAnnotation } from "../../../wherry_api/storage/volume_backup.ts";
import { TestBucket, testAccess } from "../../backup/bucket.test_support.ts";
import { backupName, backupOwnerOf } from "../../backup/names.ts";
import { destinationAt, scheduleObjectRef } from "../../backup/schedule.ts";
import { updateDestinationRecord } from "../repository/destination_record.ts";
import { ensurePassword } from "../repository/password.ts";
import { repositoryName } from "../repository/repository.ts";
import { addBackupToHistory, checkDestination } from "./destination_history.ts";
import { lastGoodBackups } from "./last_good.ts";

/** An archive is the file that holds a backup's API objects. Volume data is stored in a restic repository beside it. */
const scheduledArchiveName = (day: number, cluster = "ours") =>
  backupName(day * 86_400_000, backupOwnerOf(cluster, "1", "nightly"));

describe.each(["/backups", "s3://harbour"])("the check for lost backups at the destination %s", (destinationUrl) => {
  async function setUp() {
    const random = new SeededRandom(1);
    const client = new Client(new FakeApi(new VirtualClock(), random));
    await client.create(namespaceKind, { metadata: { name: "kube-system" } });
    const repository = repositoryName(await ensurePassword(client, destinationUrl, random));
    const disk = new SimulatedDisk({ random });
    const bucket = new TestBucket();
    await disk.makeDirectory(`/backups/${repository}`);
    const destination = destinationAt(destinationUrl, testAccess, { disk, httpClient: bucket.httpClient });
    const createFile = async (name: string) =>
      destinationUrl === "/backups"
        ? disk.writeFileAtomic(`${destinationUrl}/${name}`, new Uint8Array(1))
        : bucket.put(name);
    const check = (acceptMissing = false) => checkDestination(client, destination, { acceptMissing });
    return { client, destination, createFile, check, resticConfig: `${repository}/config` };
  }

  test("fails if the restic repository or the last scheduled archive is missing", async () => {
    const { client, destination, createFile, check, resticConfig } = await setUp();
    await check();
    for (const name of [
      scheduledArchiveName(1),
      scheduledArchiveName(2),
      scheduledArchiveName(3, "another"),
      resticConfig,
    ])
      await createFile(name);
    await addBackupToHistory(client, destination, scheduledArchiveName(2));
    // This is the name of a manual backup, which the check does not expect to find.
    await addBackupToHistory(client, destination, backupName(9e9));
    await check();
    await destination.remove(scheduledArchiveName(2));
    await expect(check()).rejects.toThrow(`Missing: the archive ${scheduledArchiveName(2)}.`);
    await createFile(scheduledArchiveName(4));
    await check();
    await destination.remove(resticConfig);
    await expect(check()).rejects.toThrow("Missing: the volume data");
  });

  test.each(["scheduled", "manual"])(
    "a restored cluster refuses the original's %s archives under any name",
    async (type) => {
      const { client, destination, createFile, check } = await setUp();
      const { uid } = (await client.get(namespaceKind, { name: "kube-system" })).metadata;
      const archive = type === "manual" ? backupName(0) : scheduledArchiveName(1, uid);
      await updateDestinationRecord(client, "/another/name", { isPaused: true });
      await createFile(scheduledArchiveName(2, "another"));
      await createFile(archive);
      await expect(check(true)).rejects.toThrow("wherry backup adopt");
      await destination.remove(archive);
      await check();
      // The archives that it then writes itself do not count.
      await createFile(archive);
      await check();
    },
  );

  test("detects lost backups from the status that an older Wherry release recorded", async () => {
    const { client, check } = await setUp();
    const backup = scheduledArchiveName(1);
    const time = "1970-01-02T00:00:00Z";
    await client.create(configMapKind, { metadata: scheduleObjectRef, data: { to: destinationUrl, file: backup } });
    const status = {
      version: 1,
      lastGood: { time, to: destinationUrl, backup, bytes: 1 },
      lastAttempt: { time, result: "good" },
    };
    await client.create(persistentVolumeKind, {
      metadata: { name: "data", annotations: { [backupStatusAnnotation]: JSON.stringify(status) } },
      spec: { capacity: { storage: "1Gi" }, accessModes: ["ReadWriteOnce"], hostPath: { path: "/data" } },
    });
    await expect(check()).rejects.toThrow(/Missing: the archive .* and the volume data/);
    await check(true);
    await check();
    expect(await lastGoodBackups(client, destinationUrl)).toEqual([]);
  });
});
