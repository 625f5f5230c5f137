/** Tests that the Job of a withdrawn or interrupted release does not count against the releases that follow it. */
import { expect } from "bun:test";
import { deployPath, type PreviewResponse } from "../../../apps/deploy/protocol/protocol.ts";
import { imageName } from "../../workloads/deploys/project.ts";
import { composeFile, projectDir, type Shop, savedRequest, scenario, service } from "../shop.test_support.ts";

const dockerfile = (level: number) => ({
  Dockerfile: `FROM base\nENV PROJECT=shop SERVICE=web LEVEL=${level}\nEXPOSE 80`,
});
const runs = (script: string) => `--release-command ${JSON.stringify(["sim", ...script.split(" ")])}`;

/** The service web exits at once if AFTER is 0. A release command gets that variable too. */
function project(version: 1 | 2, isCommand: boolean) {
  const image = imageName(`plain:${version}`);
  const depends_on = { migrate: { condition: "service_completed_successfully" } };
  const command = { labels: { "wherry.io/release-command": "true" }, environment: { AFTER: "$AFTER" } };
  return composeFile(
    service("web", { image, command: "sim sleep $AFTER exit 1", depends_on }),
    service("migrate", { image, command: "sim exit 0", restart: "no", ...(isCommand && command) }),
  );
}

async function expectNoDrift({ cluster }: Shop): Promise<void> {
  const answer = await cluster.post(`${deployPath}/preview`, await savedRequest(cluster));
  const { preview }: PreviewResponse = JSON.parse(answer);
  const workloads = preview?.changes.filter(({ object }) => object.kind !== "Secret");
  expect(workloads?.flatMap(({ fields }) => fields)).toEqual([]);
  expect(preview?.services?.find(({ name }) => name !== "web")?.text).toStartWith("runs again");
}

const newestParts = async (shop: Shop) => JSON.parse(await shop.mustRun("releases shop -o json")).items[0].changedParts;
const jobIds = (shop: Shop) => shop.mustRun("get jobs -n shop -o jsonpath={.items[*].metadata.uid}");

for (const isCommand of [true, false])
  scenario(`after a rollback, only a new ${isCommand ? "release command" : "step"} is a migration`, async (shop) => {
    const deploy = async (version: 1 | 2, flags: string) => {
      await shop.cluster.writeProjectFiles(projectDir, project(version, isCommand));
      return (await shop.run(`deploy ${flags}`)).stderr;
    };
    await deploy(1, "-e AFTER=9999000");
    await deploy(2, "-e AFTER=9999000");
    const before = await jobIds(shop);
    await shop.mustRun("rollback shop 1");
    expect(await jobIds(shop)).toBe(before);
    expect(await deploy(1, "-e AFTER=0")).toContain("Rolled back to the images and settings of release 1");
    await expectNoDrift(shop);
    expect(await deploy(2, "-e AFTER=0")).toContain("the one-shot step migrate has run");
    await shop.mustRun("rollback shop 3 --run-jobs");
    expect(await shop.mustRun("get job migrate -n shop -o jsonpath={..image}")).toContain("plain:1");
  });

scenario("an app is healthy and unchanged after its failed release command was rolled back", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, dockerfile(1));
  await shop.mustRun(`deploy -v data:/data ${runs("print migrating sleep 30000 exit 0")}`);
  const { stderr } = await shop.run("deploy -e BAD=1 --timeout 20s");
  expect(stderr).toContain("rolling back to release 1");
  expect(stderr).not.toContain("wherry why shop/release");
  expect(await shop.mustRun("apps")).toMatch(/shop .*healthy/);
  expect(await jobIds(shop)).toBe("");
  expect(await shop.mustRun("releases shop 2")).toMatch(/failed container release \(.*\n {2}migrating/);
  await expectNoDrift(shop);
  await shop.mustRun("env shop NEW=1");
  expect(await newestParts(shop)).toEqual(["NEW"]);
});

scenario("after an interrupted deploy, the files that run can be edited", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, dockerfile(1));
  await shop.mustRun(`deploy -v data:/data -e KEPT=1 ${runs("sleep 40000 exit 0")}`);
  await cluster.writeProjectFiles(projectDir, dockerfile(2));
  await cluster.wherry(projectDir, ["deploy", "-e", "SLOW=1"], 30_000);
  await cluster.sleep(180_000);
  expect(await shop.releaseOutcomes()).toEqual(["2 failed", "1 deployed"]);
  const { files, ...request } = await savedRequest(cluster);
  expect(request.variables).toEqual({ KEPT: "1" });
  await expectNoDrift(shop);
  const edit = { ...request, files, variables: { KEPT: "1", NEW: "1" } };
  expect(await cluster.post(`${deployPath}/apply`, edit)).toContain('"isOk":true');
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  expect(await newestParts(shop)).toEqual(["NEW"]);
});
