/** Tests backups against a real S3-compatible store, SeaweedFS. Skipped unless `weed` or micromamba is on the PATH. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { decryptBackup } from "../../src/data/backup/encryption.ts";
import { backupOwnerOf } from "../../src/data/backup/names.ts";
import { prune } from "../../src/data/backup/prune.ts";
import { type S3Access, s3Destination } from "../../src/data/backup/s3.ts";
import { listBackups, saveBackup } from "../../src/data/backup/save.ts";
import { quickKeyPrefix } from "../../src/data/volumes/backup/real/quick_key.ts";
import { realRestic } from "../../src/data/volumes/backup/real/restic.ts";
import { repositoryLocation } from "../../src/data/volumes/repository/repository.ts";
import { realHttpClient } from "../../src/env/real/http/client.ts";
import { S3Server, weed } from "./support/s3_server.ts";

async function withStore(work: (access: S3Access) => Promise<void>): Promise<void> {
  const server = await S3Server.start();
  try {
    await server.createBucket("harbour");
    await work(server.access);
  } finally {
    await server.stop();
  }
}

const resticProgram = process.env.WHERRY_TEST_RESTIC ?? "restic";

/** restic must find the bucket with the archives' settings, and store its repository under the same prefix. */
async function checkResticIn(to: string, s3: S3Access): Promise<void> {
  const access = { to, s3, password: "5a".repeat(32) };
  const repository = realRestic({ executable: resticProgram }).open(access, new AbortController().signal);
  await expect(repository.unlock()).rejects.toMatchObject({ code: "NoRepository" });
  await repository.init();
  await repository.addQuickKey?.();
  const keys = await s3Destination(realHttpClient, `${repositoryLocation(access)}/keys`, s3).list();
  expect(keys.filter(({ name }) => name.startsWith(quickKeyPrefix))).toHaveLength(1);
  await repository.backUpDirectory(join(import.meta.dir, "support"), { tags: [] });
  const [snapshot] = await repository.snapshots();
  const content = snapshot && Buffer.concat(await Array.fromAsync(repository.dump(snapshot, "command.ts")));
  expect(content?.toString()).toBe(await Bun.file(join(import.meta.dir, "support/command.ts")).text());
  const stored = await s3Destination(realHttpClient, repositoryLocation(access), s3).list();
  expect(stored.map(({ name }) => name)).toEqual(["config"]);
}

test.skipIf(weed === null)(
  "a bucket stores and returns backups of any size, pruning keeps the newest, and S3 errors are reported (needs weed from SeaweedFS)",
  async () => {
    await withStore(async (access) => {
      const destination = s3Destination(realHttpClient, "s3://harbour/a b's+(c)&d", access);
      const encryption = { passphrase: "correct horse", workFactor: 4 };
      const atMs = Date.parse("2026-11-23T12:00:00Z");
      // The content is random so that it cannot be compressed. The second backup then needs a three-part upload.
      const owner = backupOwnerOf("the-uid", "1", "nightly");
      let latest = "";
      const sizes = [1000, 40_000_000];
      for (const [minute, size] of sizes.entries()) {
        const content = new Uint8Array(size);
        for (let at = 0; at < size; at += 65_536) crypto.getRandomValues(content.subarray(at, at + 65_536));
        const archive = async function* () {
          yield content;
        };
        const { name } = await saveBackup({
          archive: archive(),
          encryption,
          destination,
          owner,
          nowMs: atMs + minute * 60_000,
        });
        latest = name;
        const decrypted = await Array.fromAsync(await decryptBackup(name, destination.read(name), encryption));
        expect(Buffer.concat(decrypted).equals(content)).toBe(true);
      }
      const retention = { schedule: { keep: 1 }, owner, storeClusterId: "1", latestBackup: latest };
      expect(await prune(destination, retention, new AbortController().signal)).toEqual({ unadoptedCount: 0 });
      expect((await listBackups(destination)).map(({ name }) => name)).toEqual([latest]);
      if (Bun.which(resticProgram) !== null) await checkResticIn(destination.name, access);
      const wrongCredentials = s3Destination(realHttpClient, "s3://harbour", { ...access, secretAccessKey: "wrong" });
      await expect(wrongCredentials.list()).rejects.toThrow(/rejected GET s3:\/\/harbour: 403, /);
      await expect(s3Destination(realHttpClient, "s3://nobody", access).list()).rejects.toThrow(/404, /);
    });
  },
  120_000,
);
