/** Tests which deploys run an unchanged one-shot service again. */
import { expect } from "bun:test";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const files = (web: object = {}) =>
  composeFile(
    service("migrate", { command: "sim exit 0" }),
    service("seed", { restart: undefined, command: "sim exit 0" }),
    service("web", { depends_on: { migrate: { condition: "service_completed_successfully" } }, ...web }),
  );

/** Returns a function that lists the services that have got a new pod since its last call. */
function trackStarts(shop: Shop): () => Promise<string[]> {
  let known: string[] = [];
  return async () => {
    await shop.cluster.sleep(5000);
    const before = known;
    known = (await shop.mustRun("get pods -n shop -o name")).trim().split("\n");
    return known.filter((pod) => !before.includes(pod)).map((pod) => pod.replace(/^pod\/|-.*/g, ""));
  };
}

scenario(
  "the command line and the console run exited services again, which is no new release",
  async (shop, cluster) => {
    const newStarts = trackStarts(shop);
    await cluster.writeProjectFiles(projectDir, files());
    await shop.mustRun("deploy");
    expect(await newStarts()).toEqual(["migrate", "seed", "web"]);
    for (const command of ["deploy", "compose up -d", "compose up -d --no-recreate", "apply -f compose.yaml"]) {
      await shop.mustRun(command);
      expect([command, await newStarts()]).toEqual([command, ["migrate", "seed"]]);
    }
    expect(await shop.releaseOutcomes()).toEqual(["1 deployed"]);
    await shop.deploy(files());
    expect(await newStarts()).toEqual(["migrate", "seed"]);
  },
);

scenario(
  "a commit runs one-shot services again, which does not prevent its rollback; a poll does not",
  async (shop, cluster) => {
    const newStarts = trackStarts(shop);
    await shop.mustRun(`source add ${await cluster.push("shop", files())}`);
    await newStarts();
    await cluster.sleep(70_000);
    expect(await newStarts()).toEqual([]);
    await cluster.push("shop", files({ command: "sim exit 1" }));
    await shop.mustRun("source sync shop --timeout 0");
    expect(await newStarts()).toEqual(expect.arrayContaining(["migrate", "seed"]));
    await cluster.sleep(58_000);
    expect(await shop.mustRun("source show shop")).toContain("rolled back to release 1");
    expect(await newStarts()).not.toContain("migrate");
  },
);

const migrating = (LEVEL: string, step: string, web: object = {}) => {
  const volumes = ["./data:/data"];
  const depends_on = { migrate: { condition: "service_completed_successfully" } };
  return composeFile(
    service("migrate", { volumes, restart: "no", command: `sim ${step}` }),
    service("web", { volumes, depends_on, environment: { PROJECT: "shop", SERVICE: "web", LEVEL }, ...web }),
  );
};

async function killDuringMigration(shop: Shop, command: string, exitCode: number) {
  const { cluster } = shop;
  await cluster.writeProjectFiles(projectDir, migrating("1", "exit 0"));
  await shop.mustRun(command);
  await cluster.writeProjectFiles(projectDir, migrating("2", `sleep 60000 exit ${exitCode}`));
  await cluster.wherry(projectDir, command.split(" "), 15_000);
}

for (const command of ["deploy", "compose up -d"])
  for (const exitCode of [0, 1])
    scenario(
      `if ${command} is killed, the stopped service starts after its step has exited with ${exitCode}`,
      async (shop, cluster) => {
        await killDuringMigration(shop, command, exitCode);
        if (exitCode === 1) await cluster.restartServer();
        await cluster.sleep(30_000);
        expect(await shop.levelEnvByService()).toEqual({});
        await cluster.sleep(60_000);
        expect(await shop.levelEnvByService()).toEqual({ web: "1" });
        expect(await shop.mustRun("get deployment web -n shop -o yaml")).not.toContain("stopped-for");
      },
    );

scenario("a service that its owner stops after a killed deploy stays stopped", async (shop, cluster) => {
  await killDuringMigration(shop, "deploy", 0);
  await shop.mustRun("compose stop web");
  await cluster.sleep(150_000);
  expect(await shop.levelEnvByService()).toEqual({});
});

scenario("a deploy whose step fails after a killed deploy prints one error, and what runs", async (shop, cluster) => {
  await killDuringMigration(shop, "deploy", 0);
  await cluster.writeProjectFiles(projectDir, migrating("3", "print no-such-table exit 3"));
  const { stderr } = await shop.run("deploy");
  expect(stderr).toContain("stopping the unfinished run of migrate");
  expect(stderr.match(/^error: /gm), stderr).toHaveLength(1);
  expect(stderr).toMatch(
    /error: .*exit code 3\nLast log lines:\n +no-such-table\nThe previous version of web is starting again/,
  );
  await cluster.sleep(5000);
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
});

scenario("nothing starts a service beside its running step, until the owner ends the step", async (shop, cluster) => {
  await killDuringMigration(shop, "deploy", 0);
  for (const command of ["rollback shop -n shop", "compose restart web"]) {
    const { code, stderr } = await shop.run(command);
    expect(stderr, command).toContain("web would start before migrate has ended");
    expect(code).toBe(1);
  }
  expect(await shop.levelEnvByService()).toEqual({});
  await shop.mustRun("delete job/migrate -n shop --cascade=foreground");
  await shop.mustRun("rollback shop -n shop");
  await cluster.sleep(5000);
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
});

for (const ending of ["succeeds", "is killed", "is killed and stopped"])
  scenario(`a scheduled command pauses during the step of a deploy that ${ending}`, async (shop, cluster) => {
    const web = { "x-wherry-schedules": { tick: "* * * * * ./tick" } };
    const isSuspended = async () =>
      (await shop.mustRun("get cronjob web-tick -n shop -o yaml")).includes("suspend: true");
    await cluster.writeProjectFiles(projectDir, migrating("1", "exit 0", web));
    await shop.mustRun("deploy");
    const runs = () => shop.mustRun("get pods -n shop");
    while (!/web-tick.*Running/.test(await runs())) await cluster.sleep(5000);
    await cluster.writeProjectFiles(projectDir, migrating("2", "sleep 30000 exit 0", web));
    const deploy = cluster.wherry(projectDir, ["deploy"], ending.includes("killed") ? 30_000 : 600_000);
    await cluster.sleep(10_000);
    expect(await runs()).not.toMatch(/migrate.*Running/);
    const [run] = /web-tick-\d+/.exec(await runs()) ?? [];
    await shop.mustRun(`delete job/${run} -n shop --cascade=foreground`);
    await cluster.sleep(10_000);
    expect(await runs()).toMatch(/migrate.*Running/);
    expect(await isSuspended()).toBe(true);
    await deploy;
    if (ending.includes("stopped")) await shop.mustRun("compose stop web");
    await cluster.sleep(45_000);
    expect(await isSuspended()).toBe(ending.includes("stopped"));
  });

scenario("a step waits for the run of a schedule that the deploy removes", async (shop, cluster) => {
  const web = { "x-wherry-schedules": { tick: "* * * * * ./tick" } };
  await cluster.writeProjectFiles(projectDir, migrating("1", "exit 0", web));
  await shop.mustRun("deploy");
  const runs = () => shop.mustRun("get pods -n shop");
  while (!/web-tick.*Running/.test(await runs())) await cluster.sleep(5000);
  await cluster.writeProjectFiles(projectDir, migrating("2", "sleep 30000 exit 0"));
  const deploy = shop.mustRun("deploy");
  await cluster.sleep(10_000);
  expect(await runs()).not.toMatch(/migrate.*Running/);
  await shop.mustRun(`delete job/${/web-tick-\d+/.exec(await runs())?.[0]} -n shop --cascade=foreground`);
  expect(await deploy).toContain("To end it now, run: wherry delete job/web-tick");
});

scenario("a stop names the scheduled command that is still running", async (shop, cluster) => {
  await cluster.writeProjectFiles(
    projectDir,
    migrating("1", "exit 0", { "x-wherry-schedules": { tick: "* * * * * ./tick" } }),
  );
  await shop.mustRun("deploy");
  while (!/web-tick.*Running/.test(await shop.mustRun("get pods -n shop"))) await cluster.sleep(5000);
  const [, command = ""] = /To end it, run: wherry (.*)/.exec(await shop.mustRun("compose stop")) ?? [];
  await shop.mustRun(command);
  expect(await shop.mustRun("get pods -n shop")).not.toContain("Running");
});

scenario("a source does not suggest a sync against the drift that a failed step has left", async (shop, cluster) => {
  const version = (level: string, step: string) => ({
    "compose.yaml": `${migrating(level, step)["compose.yaml"].replaceAll("./data:", "data:")}\nvolumes: {data: {}}`,
  });
  await shop.mustRun(`source add ${await cluster.push("shop", version("1", "exit 0"))}`);
  await cluster.push("shop", version("2", "exit 3"));
  await shop.run("source sync shop");
  await cluster.sleep(100_000);
  const shown = await shop.mustRun("source show shop");
  expect(shown).toMatch(/exit code 3.*Fix its error first/s);
  expect(shown).not.toContain("To revert it");
});
