/** Tests `wherry backup now` for an administrator who is not root on the server. */
import { expect, spyOn } from "bun:test";
import { DiskError } from "../../../env/disk.ts";
import { archives, builtInScenario, deployWeb, directory } from "./shop.test_support.ts";

builtInScenario("a backup to a directory that the user cannot read says what to do", async (shop, cluster) => {
  await deployWeb(shop);
  await cluster.sleep(130_000);
  const { hostDisk } = cluster.node;
  const { list } = hostDisk;
  const denied = spyOn(hostDisk, "list").mockImplementation((path) =>
    path === directory ? Promise.reject(new DiskError("list", path, "EACCES")) : list(path),
  );
  for (const command of ["backup now --no-bind-mounts", `backup now --to ${directory}`])
    expect(await cluster.wherry({ host: "node", project: "shop" }, command.split(" "), 600_000)).toMatchObject({
      code: 1,
      stderr: `error: cannot back up to ${directory}: permission denied. Run this command as root, or name another destination with --to\n`,
    });
  denied.mockRestore();
  expect(await archives(shop)).toHaveLength(1);
});
