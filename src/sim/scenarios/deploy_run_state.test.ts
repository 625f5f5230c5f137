/** Tests `compose stop`, `start` and `restart` when they are repeated, when a service fails, and during a deploy. */
import { expect } from "bun:test";
import { deployPath } from "../../apps/deploy/protocol/protocol.ts";
import { composeFile, image, projectDir, type Shop, scenario, service } from "./shop.test_support.ts";

const project = { namespace: "shop", project: "shop" };
const runningServices = async ({ cluster }: Shop) =>
  (await cluster.containers("shop")).map(({ environment }) => environment.SERVICE).sort();

for (const [kind, extraFields] of [
  ["Deployment", {}],
  ["DaemonSet", { deploy: { mode: "global" } }],
  ["Job", { restart: "no" }],
] as const)
  scenario(`a second stop waits for the pod of a ${kind}, and -t shortens the wait`, async (shop, cluster) => {
    const db = service("db", { command: "sim ignore-sigterm", stop_grace_period: "90s", ...extraFields });
    await cluster.writeProjectFiles(projectDir, composeFile(db));
    const readAnnotations = () =>
      shop.mustRun(`get ${kind.toLowerCase()} db -n shop -o jsonpath={.metadata.annotations}`);
    for (const [stop, isShortened] of [
      [() => shop.mustRun("compose stop"), false],
      [() => cluster.post(`${deployPath}/stop`, project), false],
      [() => shop.mustRun("compose stop -t 0"), true],
    ] as const) {
      await shop.mustRun("compose up -d");
      // The first stop is interrupted after 10 s, while the pod is still shutting down.
      await cluster.wherry(projectDir, ["compose", "stop"], 10_000);
      const before = await readAnnotations();
      const startMs = cluster.nowMs();
      expect(await runningServices(shop)).toEqual(["db"]);
      await stop();
      expect([await runningServices(shop), cluster.nowMs() - startMs < 30_000]).toEqual([[], isShortened]);
      expect(await readAnnotations()).toBe(before);
    }
  });

scenario("a service that cannot start blocks only its dependents", async (shop, cluster) => {
  const dependsOn = (name: string) => ({ depends_on: [name] });
  const healthy = [service("db"), service("web", dependsOn("db")), service("proxy", dependsOn("web"))];
  const broken = [service("extra"), service("report", dependsOn("extra")), service("mail", dependsOn("report"))];
  await cluster.writeProjectFiles(projectDir, composeFile(...healthy, ...broken));
  await shop.mustRun("compose up -d");
  await shop.mustRun("set image deployment/extra extra=nothing:1 -n shop");
  const runExpectingFailure = async (line: string) => {
    const { code, stderr } = await shop.run(line);
    expect(code).toBe(1);
    return stderr;
  };
  for (const start of [
    () => runExpectingFailure("compose restart -t 1"),
    () => shop.mustRun("compose stop").then(() => runExpectingFailure("compose start")),
    () => shop.mustRun("compose stop").then(() => cluster.post(`${deployPath}/start`, project)),
  ]) {
    const output = await start();
    await cluster.sleep(5000);
    expect(await runningServices(shop)).toEqual(["db", "proxy", "web"]);
    expect(output).toContain("report was not started because extra");
    expect(output).toContain("These services are still stopped: mail, report");
  }
});

const projectWithMigration = (migrationMs: number) =>
  composeFile(
    service("cache"),
    service("migrate", { restart: "no", command: `sim sleep ${migrationMs} exit 0` }),
    service("web", {
      command: `sim print ${migrationMs}`,
      depends_on: { migrate: { condition: "service_completed_successfully" } },
    }),
  );

for (const entryPoint of ["the CLI", "the HTTP API", "the CLI after a failover"])
  scenario(
    `a project stopped through ${entryPoint} stays stopped, even if its Git source was in the middle of a deploy`,
    async (shop, cluster) => {
      await shop.mustRun(`source add ${await cluster.push("app", projectWithMigration(1))} --interval 30s`);
      await cluster.push("app", projectWithMigration(200_000));
      await cluster.sleep(45_000);
      if (entryPoint.endsWith("failover")) await cluster.restartServer();
      const output = await (entryPoint === "the HTTP API"
        ? cluster.post(`${deployPath}/stop`, project)
        : shop.mustRun("compose -p shop stop"));
      if (!entryPoint.endsWith("failover"))
        expect(output).toMatch(/the commit \w{7} of the source app is not completely applied/);
      await cluster.restartServer();
      await cluster.sleep(100_000);
      expect(await runningServices(shop)).toEqual([]);
      expect((await shop.gitSource("app")).status.error?.message).toContain("wherry source sync app");
      await shop.mustRun("source sync app");
      expect(await runningServices(shop)).toEqual(["cache", "web"]);
    },
  );

scenario(
  "a Git source resumes an interrupted deploy if the commit was pushed after `compose stop`",
  async (shop, cluster) => {
    await shop.mustRun(`source add ${await cluster.push("app", projectWithMigration(1))} --interval 30s`);
    await shop.mustRun("compose -p shop stop");
    await cluster.push("app", projectWithMigration(100_000));
    await cluster.sleep(45_000);
    await cluster.restartServer();
    await cluster.sleep(150_000);
    expect([await runningServices(shop), (await shop.gitSource("app")).state]).toEqual([["cache", "web"], "Synced"]);
  },
);

scenario("start and restart do not interrupt a deploy that waits for a migration (slow)", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, projectWithMigration(1));
  await shop.mustRun("compose up -d");
  const files = Object.entries(projectWithMigration(400_000)).map(([path, text]) => ({ path, text }));
  const deploy = cluster.post(`${deployPath}/apply`, { files });
  await cluster.sleep(20_000);
  const before = await shop.containerIds();
  for (const line of ["compose restart cache", "compose start cache"]) {
    const { code, stderr } = await shop.run(line);
    expect([code, stderr]).toEqual([1, expect.stringContaining("nothing was changed")]);
  }
  expect(await cluster.post(`${deployPath}/start`, project)).toContain("nothing was changed");
  expect(await shop.containerIds()).toEqual(before);
  await shop.mustRun("compose restart cache");
  expect(await deploy).toContain('"isOk":true');
});

scenario(
  "starting from the console keeps a service's previous image, even if the tag moves before the user confirms a warning",
  async (shop, cluster) => {
    const file = composeFile(service("db", { volumes: ["data:/data"] }))["compose.yaml"];
    await cluster.writeProjectFiles(projectDir, { "compose.yaml": `${file}\nvolumes: {data: {}}` });
    const start = (extraFields: object = {}) => cluster.post(`${deployPath}/start`, { ...project, ...extraFields });
    for (const command of ["up -d", "stop", "run -d db"]) await shop.mustRun(`compose ${command}`);
    expect(await start()).toContain('"hazards":[{"id":"writer:db:run"');
    const previousId = cluster.node.docker.image(image)?.id;
    cluster.node.docker.moveTag(image);
    expect(await start({ allow: ["writer:db:run"] })).toContain('"isOk":true');
    const ids = await shop.mustRun("get pods -n shop -o jsonpath={..containerStatuses[*].imageID}");
    expect(ids.split(" ")).toEqual([`docker://${previousId}`, `docker://${previousId}`]);
  },
);
