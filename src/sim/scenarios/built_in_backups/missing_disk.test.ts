/** Tests what the owner is told while a service waits for its disk. */
import { expect } from "bun:test";
import { composeFile, service } from "../shop.test_support.ts";
import { builtInScenario } from "./shop.test_support.ts";

builtInScenario("start and status name a missing disk at once", async (shop, cluster) => {
  const { files } = cluster.node;
  files.mounts.set("/mnt/nas", "nas");
  const checkout = { host: "node", project: "shop" } as const;
  await cluster.writeProjectFiles(checkout, composeFile(service("web", { volumes: ["/mnt/nas/db:/data"] })));
  expect(await cluster.wherry(checkout, ["deploy"], 600_000)).toMatchObject({ code: 0 });
  await shop.mustRun("stop shop");
  await files.unmount("/mnt/nas");
  const starting = shop.mustRun("start shop");
  await cluster.sleep(15_000);
  const cause = "the disk of /mnt/nas/db is not mounted";
  expect((await shop.run("status shop")).stdout).toContain(cause);
  files.mounts.set("/mnt/nas", "nas");
  expect(await starting).toContain(`web waits, because ${cause}`);
});
