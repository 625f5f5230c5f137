/** Tests the output, time limit and rollback rules of release commands, and the logs that a release keeps. */
import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

const dockerfile = (level = 1) => ({
  Dockerfile: `FROM base\nENV PROJECT=shop SERVICE=web LEVEL=${level}\nEXPOSE 80`,
});
const runs = (script: string) => `--release-command ${JSON.stringify(["sim", ...script.split(" ")])}`;

scenario("a release command that hangs is ended at its limit, and the old version returns", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, dockerfile());
  const first = await shop.mustRun(`deploy -v data:/data ${runs("print migrating sleep 100000 exit 0")}`);
  expect(first.match(/release \| migrating/g)).toHaveLength(1);
  const deploy = shop.run("deploy -e LEVEL=2 --timeout 40s");
  await cluster.sleep(25_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  expect(await shop.mustRun("why release -n shop")).toContain("still running");
  const { stderr } = await deploy;
  expect(stderr).toMatch(/has failed: .*time limit of 40s[\s\S]*Rolled back/);
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  expect(await shop.mustRun("releases shop 2")).toMatch(
    /Failure: .*time limit[\s\S]*failed container release \(.*\n {2}migrating/,
  );
  // The client is killed while the command runs.
  await cluster.wherry(projectDir, ["deploy", "-e", "LEVEL=2", "--timeout", "40s"], 20_000);
  await cluster.sleep(60_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  expect((await shop.run("deploy --release-timeout soon")).stderr).toContain("not a duration");
  await shop.run("deploy -e LEVEL=2 --timeout 40s --no-auto-rollback");
  expect(await shop.mustRun("why release -n shop")).toContain("time limit of 40s");
  await shop.mustRun("deploy -e LEVEL=2 --timeout 40s --release-timeout 3m");
  expect(await shop.mustRun("deploy --timeout 50s")).toContain("up to date");
});

scenario("a rollback to a release without a command deletes the failed command", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, dockerfile());
  await shop.mustRun("deploy");
  expect((await shop.run(`deploy --no-auto-rollback ${runs("exit 1")}`)).stderr).toContain("has failed");
  expect(await shop.mustRun("apps")).toContain("degraded");
  await shop.mustRun("rollback shop 1");
  expect(await shop.mustRun("apps")).toMatch(/shop .*healthy/);
  expect(await shop.mustRun("deploy")).not.toContain("--remove-orphans");
});

scenario(
  "with a database service, the app serves during the command, which a source logs (slow)",
  async (shop, cluster) => {
    cluster.node.docker.addRegistryImage("postgres:17-trixie");
    cluster.node.docker.programs.set("pg_isready", () => ["sim", "exit", "0"]);
    const flags = `--with postgres -v data:/data ${runs("print migrating sleep 40000 exit 0")}`;
    const repository = await cluster.push("shop", dockerfile());
    expect(await shop.mustRun(`source add ${repository} ${flags}`)).toContain("release | migrating");
    const before = await shop.containerIds();
    const change = shop.mustRun("source set shop -e LEVEL=2");
    await cluster.sleep(25_000);
    expect(await shop.containerIds()).toEqual(expect.arrayContaining(before));
    expect(await shop.mustRun("source logs shop")).toEndWith("release | migrating\n");
    expect((await change).match(/release \| migrating/g)).toHaveLength(1);
  },
);

scenario("a release keeps the masked logs of what it has replaced and of what has failed", async (shop, cluster) => {
  const deploy = async (script: string) => {
    const web = service("web", { command: `sim ${script}`, environment: { URL: "db://app:$PASSWORD@db" } });
    await cluster.writeProjectFiles(projectDir, composeFile(web));
    return (await shop.run("deploy -e PASSWORD=swordfish")).stderr;
  };
  await deploy(`${Array.from({ length: 210 }, (_, at) => `print ${at}`).join(" ")} sleep 9999000`);
  const hint = "wherry releases shop 2\n";
  expect(await deploy("print denied print swordfish exit 1")).toContain(hint);
  for (const line of ["why web -n shop", "releases shop"]) expect(await shop.mustRun(line)).toContain(hint);
  const [previous, failed] = JSON.parse(await shop.mustRun("releases shop 2 -o json")).containerLogs;
  expect([previous.hasFailed, previous.lines.length, previous.lines[0]]).toEqual([false, 200, "10"]);
  expect([failed.hasFailed, ...failed.lines.slice(-2)]).toEqual([true, "denied", "***"]);
});

for (const flags of ["-v data:/data", "--with postgres", "--no-auto-rollback"])
  scenario(`a deploy with ${flags} that is killed in its release command can be finished`, async (shop, cluster) => {
    cluster.node.docker.addRegistryImage("postgres:17-trixie");
    cluster.node.docker.programs.set("pg_isready", () => ["sim", "exit", "0"]);
    await cluster.writeProjectFiles(projectDir, dockerfile(1));
    await shop.mustRun(`deploy ${flags} ${runs("sleep 40000 exit 0")}`);
    await cluster.writeProjectFiles(projectDir, dockerfile(2));
    await cluster.wherry(projectDir, ["deploy", ...flags.split(" ")], 30_000);
    await cluster.sleep(180_000);
    expect(await shop.levelEnvByService()).toEqual({ web: "1" });
    const advice = /interrupted after its release command had started.*? wherry (deploy --name shop \S+)/;
    const adviceOf = async (line: string) => advice.exec((await shop.run(line)).stdout.replace(/\s+/g, " "))?.[1];
    const command = await adviceOf("why shop");
    expect([await adviceOf("status shop"), await adviceOf("status")]).toEqual([command, command]);
    await shop.mustRun(command ?? "no advice");
    expect(await shop.levelEnvByService()).toEqual({ web: "2" });
    expect(await adviceOf("status shop")).toBeUndefined();
  });
