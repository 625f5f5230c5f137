// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
/** Tests what becomes of the flags of a `wherry deploy` that has failed. */
import { expect } from "bun:test";
import { Job } from "../access/people.test_support.ts";
import { composeFile, projectDir, type Shop, savedRequest, scenario, service } from "../shop.test_support.ts";

const environment = { PROJECT: "shop", SERVICE: "web", LEVEL: "${LEVEL:-0}", BUCKET: "${BUCKET:-none}" };
const good = "sim";
const bad = "sim exit 1";

async function deploy(shop: Shop, command: string, flags = "") {
  await shop.cluster.writeProjectFiles(projectDir, composeFile(service("web", { command, environment })));
  const { code, stderr } = await shop.run(`deploy${flags}`);
  expect(code, stderr).toBe(command === good ? 0 : 1);
  return stderr;
}

const variables = async ({ cluster }: Shop) => (await savedRequest(cluster)).variables;

scenario("the corrected deploy has the flags of all deploys that were rolled back", async (shop) => {
  await deploy(shop, good, " -e LEVEL=1");
  expect(await deploy(shop, bad, " -e BUCKET=invoices")).toContain("Rolled back");
  expect(await deploy(shop, bad, " -e LEVEL=2")).toContain("Rolled back");
  expect(await variables(shop)).toEqual({ LEVEL: "1" });
  const output = await deploy(shop, good);
  expect(output).toContain("which was rolled back");
  expect(output).toMatch(/change of the variable LEVEL, the variable BUCKET\. .*--drop-failed-flags/);
  expect(await variables(shop)).toEqual({ LEVEL: "2", BUCKET: "invoices" });
  expect(await deploy(shop, good)).not.toMatch(/failed|rolled back/);

  // Another user's deploy only names them.
  await deploy(shop, bad, " -e BUCKET=wrong");
  const job = await Job.invite(shop, "ci --app shop --role deploy");
  await job.checkOut(composeFile(service("web", { command: `${good} print ci`, environment })));
  expect(await job.mustRun("deploy")).toContain("changed the variable BUCKET. That is not applied");
  expect(await variables(shop)).toMatchObject({ BUCKET: "invoices" });
});

scenario(
  "the flags of a failed deploy can be dropped, and no other kind of deploy uses them",
  async (shop, cluster) => {
    await deploy(shop, good, " -e LEVEL=0");
    await deploy(shop, good, " -e LEVEL=1");
    expect(await deploy(shop, good, " --drop-failed-flags")).toContain("has nothing to drop");
    const named = "which was rolled back, changed the variable BUCKET";
    const ways = [
      [() => deploy(shop, good, " --drop-failed-flags"), "up to date"],
      [() => shop.mustRun("deploy --name shop --saved-files"), named],
      [async () => cluster.post("/wherry/v1/deploy/apply", await savedRequest(cluster)), named],
      [() => shop.mustRun("rollback shop 1"), /changed the variable BUCKET.*\n Service web Updated\n/s],
    ] as const;
    for (const [run, expected] of ways) {
      await deploy(shop, bad, " -e BUCKET=wrong");
      expect(await run()).toMatch(expected);
      await deploy(shop, good);
      expect(await variables(shop)).not.toContainKey("BUCKET");
    }
  },
);
