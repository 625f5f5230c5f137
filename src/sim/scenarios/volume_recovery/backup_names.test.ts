/** Tests manual backups that run at the same time. */
import { expect } from "bun:test";
import { projectDir, scenario } from "../shop.test_support.ts";

scenario("backups that start in the same second get different names", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { Dockerfile: "FROM base\nEXPOSE 80" });
  await shop.mustRun("deploy -v data:/data");
  await shop.mustRun("backup schedule @weekly --to /mnt/backups");
  const outputs = await Promise.all([1, 2, 3].map(() => shop.mustRun("backup now --to /mnt/backups")));
  expect(new Set(outputs.map((text) => /wherry-\d+T\d+Z/.exec(text)?.[0])).size).toBe(3);
});
