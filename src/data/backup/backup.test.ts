import { beforeAll, describe, expect, test } from "bun:test";
import { describeError } from "../../env/log.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SimulatedPki } from "../../sim/devices/pki.ts";
import { SeededRandom } from "../../sim/random.ts";
import { openEmbeddedStore } from "../../store/embedded_store.ts";
import { silentLog } from "../../store/log.test_support.ts";
import { type Backup, type Credentials, readArchive, writeArchive } from "./archive.ts";
import { directoryDestination } from "./directory.ts";
import { type Decryption, decryptBackup } from "./encryption.ts";
import { backupOwnerOf } from "./names.ts";
import { prune } from "./prune.ts";
import { restoreBackup } from "./restore.ts";
import { listBackups, saveBackup } from "./save.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (value: Uint8Array | undefined) => new TextDecoder().decode(value);
const allKeys = { key: Uint8Array.of(0), end: Uint8Array.of(0) };
const archiveInfo = { created: "2026-11-23T12:00:00Z", clusterUid: "the-uid", wherry: "0.1.0", settings: {} };
const credentials: Credentials = {
  "ca.key": bytes("the key"),
  "ca.crt": bytes("the certificate"),
  "admin.token": bytes("the token"),
  "encryption.keys": bytes("the keys"),
};
const passphrase = "correct horse";
/** A low scrypt work factor keeps the tests fast. */
const encryption = { passphrase, workFactor: 4 };
const createdAtMs = Date.parse(archiveInfo.created);

const envOf = (disk: SimulatedDisk, seed = 1) => {
  const clock = new VirtualClock();
  return { disk, clock, random: new SeededRandom(seed), log: silentLog, pki: new SimulatedPki(clock) };
};
const openStore = (disk: SimulatedDisk, directory: string) =>
  openEmbeddedStore({ ...envOf(disk), directory, segmentBytes: 8192, compaction: "off" });

/**
 * Returns the archive of a store with this history: revision 2 sets the ConfigMap "boat" to 1, revision 3 sets it to 2,
 * revision 4 creates node n1, and revision 5 deletes the ConfigMap.
 */
async function createArchive(): Promise<Uint8Array[]> {
  const store = await openStore(new SimulatedDisk({ random: new SeededRandom(2) }), "/a/store");
  const put = (key: string, value: string) => ({ type: "put" as const, key: bytes(key), value: bytes(value) });
  const configMapKey = bytes("/registry/core/configmaps/default/boat");
  for (const operation of [
    put(text(configMapKey), "1"),
    put(text(configMapKey), "2"),
    put("/registry/core/nodes/n1", "node"),
    { type: "deleteRange" as const, key: configMapKey },
  ])
    await store.txn({ compare: [], success: [operation], failure: [] });
  const pieces = await Array.fromAsync(writeArchive(archiveInfo, credentials, store.backup()));
  await store.close();
  return pieces;
}

async function* streamOf(pieces: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* pieces;
}

let archivePieces: readonly Uint8Array[];
beforeAll(async () => {
  archivePieces = await createArchive();
});
const readBackup = (pieces = archivePieces): Promise<Backup> => readArchive("x", streamOf(pieces));
const errorMessageOf = (work: Promise<unknown>) => work.then(() => "no failure", describeError);

describe("a restored data directory", () => {
  test("contains the state and the credentials, with one member and a new cluster ID", async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(3) });
    const restored = await restoreBackup(await readBackup(), { dataDir: "/b" }, envOf(disk));
    expect(restored).toEqual({ revision: 5, keyCount: 1, nodeNames: ["n1"] });
    expect(text(await disk.readFile("/b/pki/ca.key"))).toBe("the key");
    const store = await openStore(disk, "/b/store");
    const { kvs } = await store.range(allKeys);
    expect(kvs.map(({ key }) => text(key))).toEqual(["/registry/core/nodes/n1"]);
    expect(store.status().revision).toBeGreaterThan(1_000_000);
    expect(store.members()).toHaveLength(1);
    const { snapshot } = await readBackup();
    expect(store.status().clusterId).not.toBe(snapshot.state.clusterId);
    await store.close();
  });

  test("has the state of an earlier revision if one is requested", async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(3) });
    await restoreBackup(await readBackup(), { dataDir: "/b", revision: 3 }, envOf(disk));
    const store = await openStore(disk, "/b/store");
    expect((await store.range(allKeys)).kvs.map(({ value }) => text(value))).toEqual(["2"]);
    await store.close();
    const restoreOfFutureRevision = restoreBackup(await readBackup(), { dataDir: "/c", revision: 6 }, envOf(disk));
    expect(await errorMessageOf(restoreOfFutureRevision)).toBe(
      "--revision 6 is not in this backup, which has revisions 1 to 5",
    );
  });

  test("is never overwritten by a second restore, unless the first restore was interrupted", async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(3) });
    await restoreBackup(await readBackup(), { dataDir: "/b" }, envOf(disk));
    const secondRestore = restoreBackup(await readBackup(), { dataDir: "/b" }, envOf(disk));
    expect(await errorMessageOf(secondRestore)).toContain("/b already contains a cluster (store exists)");
    for (const capacityBytes of [1000, 3000, 9000, 20_000]) {
      const smallDisk = new SimulatedDisk({ random: new SeededRandom(3), capacityBytes });
      const errorMessage = await errorMessageOf(restoreBackup(await readBackup(), { dataDir: "/b" }, envOf(smallDisk)));
      expect(errorMessage).toContain("Cannot restore to /b: its disk is full");
      expect(await smallDisk.exists("/b/store")).toBe(false);
      smallDisk.capacityBytes = 1e9;
      expect((await restoreBackup(await readBackup(), { dataDir: "/b" }, envOf(smallDisk))).keyCount).toBe(1);
    }
  });
});

describe("an archive", () => {
  test("is rejected if it is truncated or corrupt", async () => {
    const archiveBytes = Buffer.concat([...archivePieces]);
    for (let end = 0; end < archiveBytes.length - 1024; end += 700)
      expect(await errorMessageOf(readBackup([archiveBytes.subarray(0, end)]))).toMatch(
        /truncated|not a Wherry backup/,
      );
    const corrupted = Buffer.from(archiveBytes);
    corrupted.write("THE KEY", archiveBytes.indexOf("the key"));
    expect(await errorMessageOf(readBackup([corrupted]))).toContain("SHA256SUMS does not match");
  });

  test("is rejected if its format is newer, with an error that names the release that wrote the archive", async () => {
    const archiveBytes = Buffer.concat([...archivePieces]);
    archiveBytes.write('"version": 2', archiveBytes.indexOf('"version": 1'));
    expect(await errorMessageOf(readBackup([archiveBytes]))).toContain(
      "was written by a newer Wherry, 0.1.0: its format is version 2",
    );
  });
});

describe("a backup directory", () => {
  const destinationOn = (disk: SimulatedDisk) => directoryDestination(disk, "/backups");
  const save = (disk: SimulatedDisk) =>
    saveBackup({ archive: streamOf(archivePieces), encryption, destination: destinationOn(disk), nowMs: createdAtMs });
  const openBackup = async (disk: SimulatedDisk, name: string, decryption: Decryption) =>
    readArchive(name, await decryptBackup(name, destinationOn(disk).read(name), decryption));
  const diskWithEmptyDirectory = async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(4) });
    await disk.makeDirectory("/backups");
    return disk;
  };

  test("stores a backup that can be decrypted only with the correct passphrase", async () => {
    const disk = await diskWithEmptyDirectory();
    const { name } = await save(disk);
    expect(name).toBe("wherry-20261123T120000Z.tar.gz.age");
    expect((await openBackup(disk, name, { passphrase })).manifest).toMatchObject({ ...archiveInfo, revision: 5 });
    expect(await errorMessageOf(openBackup(disk, name, { passphrase: "wrong" }))).toContain(
      "encrypted with another passphrase",
    );
    const encryptedBytes = await disk.readFile(`/backups/${name}`);
    await disk.writeFileAtomic("/backups/cut", encryptedBytes.subarray(0, encryptedBytes.length - 100));
    expect(await errorMessageOf(openBackup(disk, "cut", { passphrase }))).toContain("cut is damaged or truncated");
    await disk.writeFileAtomic("/backups/text", bytes("a letter to my aunt"));
    expect(await errorMessageOf(openBackup(disk, "text", { passphrase }))).toContain("it is not an encrypted backup");
  });

  test("stores backups that are encrypted for age recipients", async () => {
    const { generateX25519Identity, identityToRecipient } = await import("age-encryption");
    const identity = await generateX25519Identity();
    const disk = await diskWithEmptyDirectory();
    const recipients = [await identityToRecipient(identity)];
    const { name } = await saveBackup({
      archive: streamOf(archivePieces),
      encryption: { recipients },
      destination: destinationOn(disk),
      nowMs: createdAtMs,
    });
    expect((await openBackup(disk, name, { identities: [identity] })).manifest.revision).toBe(5);
    const saveWithBadRecipient = saveBackup({
      archive: streamOf(archivePieces),
      encryption: { recipients: ["age1x"] },
      destination: destinationOn(disk),
      nowMs: 0,
    });
    expect(await errorMessageOf(saveWithBadRecipient)).toContain('"age1x" is not an age recipient');
  });

  test("keeps the newest backups and leaves no incomplete files behind", async () => {
    const disk = await diskWithEmptyDirectory();
    // The owner is part of each file name. It identifies the cluster and the schedule that wrote the backup.
    const owner = backupOwnerOf("the-uid", "1", "nightly");
    let latest = "";
    for (const minute of [0, 1, 2]) {
      const nowMs = createdAtMs + minute * 60_000;
      latest = (
        await saveBackup({
          archive: streamOf(archivePieces),
          encryption,
          destination: destinationOn(disk),
          nowMs,
          owner,
        })
      ).name;
    }
    await disk.writeFileAtomic("/backups/letter", bytes("mine"));
    const pruneOptions = { schedule: { keep: 2 }, owner, storeClusterId: "1", latestBackup: latest };
    // `unadoptedCount` is the number of backups that were left alone because another schedule of this cluster wrote
    // them.
    expect(await prune(destinationOn(disk), pruneOptions, new AbortController().signal)).toEqual({ unadoptedCount: 0 });
    expect((await listBackups(destinationOn(disk))).map(({ created }) => created)).toEqual([
      "2026-11-23T12:02:00Z",
      "2026-11-23T12:01:00Z",
    ]);
    const brokenArchive = async function* () {
      yield* archivePieces.slice(0, 2);
      throw new Error("the server went away");
    };
    const destination = destinationOn(disk);
    expect(await errorMessageOf(saveBackup({ archive: brokenArchive(), encryption, destination, nowMs: 0 }))).toContain(
      "the server went away",
    );
    expect(await disk.list("/backups")).toHaveLength(3);
  });

  test("must already exist, because a missing directory may mean that the backup disk is not mounted", async () => {
    expect(await errorMessageOf(save(new SimulatedDisk({ random: new SeededRandom(4) })))).toContain(
      "Directory /backups does not exist: mount the backup disk there",
    );
  });
});
