/** Tests that every role and every report learns of a lost backup as soon as one of them has. */
import { expect } from "bun:test";
import { dataPath } from "../../../wherry_api/storage/data_api.ts";
import { Job } from "../access/people.test_support.ts";
import { projectDir, scenario } from "../shop.test_support.ts";

scenario("a listing that misses the backups tells `status` and a colleague", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { Dockerfile: "FROM base\nEXPOSE 80" });
  await shop.mustRun("deploy --name shop -v data:/data");
  await shop.mustRun("backup schedule @yearly --to /mnt/backups");
  await cluster.sleep(70_000);
  const colleague = await Job.invite(shop, "ada --app shop --role deploy");
  const readVolumes = async () =>
    JSON.parse((await colleague.send({ method: "GET", path: `${dataPath}/volumes?namespace=shop` })).text);
  expect((await readVolumes()).items).toMatchObject([{ lastBackupResult: "good" }]);
  expect(JSON.stringify(await readVolumes())).not.toContain("isBackupMissing");
  expect((await shop.run("status")).stdout).toContain("can go back to");

  const { backups } = JSON.parse(await shop.mustRun(`get --raw ${dataPath}/backups`));
  for (const { name } of backups) await cluster.node.backups.disk.remove(`/mnt/backups/${name}`);
  await shop.mustRun(`get --raw ${dataPath}/backups`);
  const list = await readVolumes();
  expect(list).toMatchObject({ items: [{ isBackupMissing: true }], warnings: [expect.stringContaining("be found")] });
  expect(JSON.stringify(list)).not.toContain("/mnt/backups");
  const { stdout } = await shop.run("status");
  expect(stdout).toContain("destination has a problem");
  expect(stdout).not.toContain("can go back to");
});
