/** Tests the Compose commands on an app's saved files, and the saved scale. */
import { expect } from "bun:test";
import { composeFile, projectDir, savedRequest, scenario, service } from "../shop.test_support.ts";

const dockerfile = { Dockerfile: "FROM base\nENV PROJECT=shop SERVICE=web LEVEL=1\nEXPOSE 80" };
const releaseCommand = '["sim","exit","0"]';

for (const entry of ["its directory", "the console", "Git"])
  scenario(`the Compose commands use the saved files of an app from ${entry}`, async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, dockerfile);
    if (entry === "its directory") await shop.mustRun(`deploy -e WORD=saved --release-command ${releaseCommand}`);
    else if (entry === "the console") await shop.deploy(dockerfile, { name: "shop", variables: { WORD: "saved" } });
    else {
      const web = service("web", { environment: { PROJECT: "shop", WORD: "$WORD" } });
      await shop.mustRun(`source add ${await cluster.push("shop", { ...composeFile(web), ".env": "WORD=saved" })}`);
    }
    const compose = entry === "its directory" ? "compose" : "compose -p shop";
    const containers = await shop.containerIds();
    const started: unknown[] = [];
    cluster.onStart(({ environment }) => void started.push(environment.WORD));
    expect(await shop.mustRun(`${compose} config`)).toContain("WORD: saved");
    await shop.mustRun(`${compose} run -d web sim sleep 1000 exit 0`);
    await cluster.sleep(5000);
    expect(started).toEqual(["saved"]);
    await shop.mustRun(`${compose} up -d`);
    await cluster.sleep(5000);
    expect([await shop.containerIds(), await shop.releaseOutcomes()]).toEqual([containers, ["1 deployed"]]);
    if (entry !== "Git") expect((await shop.run(`${compose} build`)).stderr).toContain("run wherry deploy");
    expect((await shop.run("compose -p other config")).stderr).toContain("There is no app other");
  });

scenario("a scale is saved, and a deploy says when it undoes a manual one", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, dockerfile);
  const replicas = () => shop.mustRun("get deployment/web -n shop -o jsonpath={.spec.replicas}");
  await shop.mustRun(`deploy --scale web=2 --release-command ${releaseCommand}`);
  expect((await savedRequest(cluster)).scale).toEqual({ web: "2" });
  expect(await shop.mustRun("deploy --print-compose")).toContain("replicas: 2");
  for (const [value, cause] of [
    ["api=2", "does not have"],
    ["web=-1", "whole number"],
    ["web", "SERVICE=NUMBER"],
    ["release=2", "one-shot"],
    ["postgres=2 --with postgres", "database"],
  ] as const)
    expect((await shop.run(`deploy --scale ${value}`)).stderr).toContain(cause);
  await shop.mustRun("scale deployment/web -n shop --replicas 3");
  expect(await shop.mustRun("deploy")).toContain("deploy --scale web=3");
  expect(await replicas()).toBe("2");
  expect(await shop.mustRun("deploy --scale web-")).not.toContain("was scaled");
  expect(await replicas()).toBe("1");
});
