/** Tests that the built-in backups and the owner's schedule share no restic password. */
import { expect } from "bun:test";
import { directoryDestination } from "../../../data/backup/directory.ts";
import { keyFileName } from "../../../data/backup/names.ts";
import { readKeyFile, repositoryName } from "../../../data/volumes/repository/repository.ts";
import type { Shop } from "../shop.test_support.ts";
import { archives, builtInScenario, deployWeb, directory, web } from "./shop.test_support.ts";

/** Returns the repositories that the key in the built-in directory opens, through the key files beside it. */
async function repositoriesOfBuiltInKey(shop: Shop): Promise<string[]> {
  const { hostDisk } = shop.cluster.node;
  const key = await hostDisk.readFile(`${directory}/wherry-built-in.key`);
  const passphrase = Buffer.from(key).toString().trim();
  const names = new Set<string>();
  for (const archive of await archives(shop))
    names.add(
      repositoryName((await readKeyFile(directoryDestination(hostDisk, directory), archive, { passphrase })) ?? ""),
    );
  return [...names];
}

const repositoriesIn = async ({ cluster }: Shop, path: string) =>
  (await cluster.node.hostDisk.list(path)).filter((name) => name.startsWith("wherry-volumes-"));

builtInScenario("the built-in key opens no key file of the owner's volume data", async (shop, cluster) => {
  await deployWeb(shop);
  await (await web(shop)).write("/data/rows", "orders");
  await cluster.sleep(130_000);
  await shop.mustRun("backup schedule @yearly --to /mnt/backups");
  await cluster.sleep(30_000);
  await shop.mustRun("backup schedule --off");
  await cluster.sleep(140_000);
  await shop.mustRun("fork shop copy --timeout 0");
  await shop.mustRun("fork delete copy");
  expect(await archives(shop)).toHaveLength(3);
  const opened = await repositoriesOfBuiltInKey(shop);
  expect(opened).toEqual(await repositoriesIn(shop, directory));
  const owners = await repositoriesIn(shop, "/mnt/backups");
  expect(owners).toHaveLength(1);
  expect(opened).not.toContain(owners[0]);

  // These archives contain both passwords.
  const [, builtIn = "", ofFork = ""] = await archives(shop);
  const [scheduled = ""] = await archives(shop, "/mnt/backups");
  await shop.mustRun("backup now --to /mnt/backups");
  const [, manual = ""] = await archives(shop, "/mnt/backups");
  const paths = [
    `${directory}/${builtIn}`,
    `${directory}/${ofFork}`,
    `/mnt/backups/${scheduled}`,
    `/mnt/backups/${manual}`,
  ];
  for (const path of paths) {
    await cluster.node.hostDisk.remove(keyFileName(path));
    await (await web(shop)).write("/data/rows", "mistake");
    await shop.mustRun(`restore ${path} -n shop --in-place --recover-key`);
    expect(await (await web(shop)).read("/data/rows"), path).toBe("orders");
  }
});
