/** Tests how `wherry deploy` waits for its release, and when it rolls the release back. */
import { expect } from "bun:test";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const crashInstruction = "CMD sim print password=correct-horse exit 1";

async function deploy(shop: Shop, version: string, instructions = "", otherServices: object = {}) {
  const web = service("web", { image: undefined, build: ".", ports: ["8080:80"], env_file: "web.env" });
  await shop.cluster.writeProjectFiles(projectDir, {
    ...composeFile(web, otherServices),
    "web.env": "PASSWORD=correct-horse",
    Dockerfile: `FROM scratch\nENV LEVEL=${version}\n${instructions}`,
  });
  const { code, stdout, stderr } = await shop.run("deploy");
  return `${stdout}${stderr}exit code ${code}`;
}

scenario(
  "a rollback after a crash skips a release whose build failed, and leaves the old pod running",
  async (shop) => {
    expect(await deploy(shop, "1", "RUN echo compiled")).toMatch(/^(?!.*^#).*Built shop-web.*exit code 0$/ms);
    const ids = await shop.containerIds();
    await deploy(shop, "2", "RUN exit 1");
    const output = await deploy(shop, "3", crashInstruction, service("added"));
    for (const text of ["password=***\n", "Rolled back", "exit code 1"]) expect(output).toContain(text);
    expect(await shop.containerIds()).toEqual(ids);
    expect(await shop.releaseOutcomes()).toEqual(["4 deployed", "3 failed", "2 failed", "1 deployed"]);
    expect(await shop.mustRun("releases shop 1")).toMatch(/Build log:.*#3 compiled/s);
    expect((await shop.run("rollback shop 2")).stderr).toContain("its build failed");
  },
);

scenario("a deploy fails if its web server exits with code 0, and the old pod keeps running", async (shop, cluster) => {
  const web = service("web", { image: undefined, build: ".", restart: undefined, ports: ["8080:80"] });
  for (const [command, code] of [
    ["sim exit 0", 1],
    ["sim", 0],
    ["sim print again exit 0", 1],
  ] as const) {
    await cluster.writeProjectFiles(projectDir, { ...composeFile(web), Dockerfile: `FROM scratch\nCMD ${command}` });
    expect((await shop.run("deploy --timeout 20s")).code).toBe(code);
  }
  expect(await shop.containerIds()).toHaveLength(1);
});

scenario(
  "a crashing release is not rolled back if its new image has already run with a volume, and deploying it again still fails",
  async (shop) => {
    await deploy(shop, "1", "VOLUME /data");
    expect(await deploy(shop, "2", `VOLUME /data\n${crashInstruction}`)).toContain(
      "web has started with a new image on a volume",
    );
    expect(await deploy(shop, "2", `VOLUME /data\n${crashInstruction}`)).toEndWith("exit code 1");
    expect(await shop.releaseOutcomes()).toEqual(["3 failed", "2 failed", "1 deployed"]);
  },
);

scenario(
  "a release that has run a migration is not rolled back, even if the client's clock is ahead",
  async (shop, cluster) => {
    cluster.clientClockOffsetMs = 3_600_000;
    const migration = (step: string) => service("migrate", { restart: "no", command: `sim print ${step} exit 0` });
    expect(await deploy(shop, "1", "VOLUME /data", migration("one"))).toEndWith("exit code 0");
    expect(await deploy(shop, "2", `VOLUME /data\n${crashInstruction}`, migration("two"))).toContain(
      "the one-shot step migrate has run",
    );
  },
);

scenario(
  "a waiting deploy does not roll back its crashing release if the user meanwhile deploys again or stops the project",
  async (shop, cluster) => {
    await deploy(shop, "1");
    const supersededDeploy = deploy(shop, "2", crashInstruction);
    await cluster.sleep(15_000);
    expect(await deploy(shop, "3")).toEndWith("exit code 0");
    expect(await supersededDeploy).toContain("release 3 has replaced release 2");
    const interruptedDeploy = deploy(shop, "4", crashInstruction);
    await cluster.sleep(15_000);
    await shop.mustRun("compose stop");
    expect(await interruptedDeploy).toContain("web was stopped");
    await cluster.sleep(70_000);
    expect(await shop.releaseOutcomes()).toEqual(["4 failed", "3 deployed", "2 failed", "1 deployed"]);
  },
);

const level = (value: string, more: object = {}) =>
  composeFile(
    service("web", { ports: ["8080:80"], environment: { PROJECT: "shop", SERVICE: "web", LEVEL: value }, ...more }),
  );

for (const seconds of [30, 55])
  scenario(
    `deploy returns when the app serves, and a crash after ${seconds} s is still rolled back`,
    async (shop, cluster) => {
      await cluster.writeProjectFiles(projectDir, level("1"));
      await shop.mustRun("deploy");
      await cluster.writeProjectFiles(projectDir, level("2", { command: `sim sleep ${seconds * 1000} exit 1` }));
      const startMs = cluster.nowMs();
      expect(await shop.mustRun("deploy")).toMatch(/trial continues.*goes back to release 1/);
      expect(cluster.nowMs() - startMs).toBeLessThan(10_000);
      await cluster.sleep(90_000);
      expect(await shop.levelEnvByService()).toEqual({ web: "1" });
      expect(await shop.mustRun("releases shop")).toMatch(/3 +deployed .*automatic rollback to 1\n2 +failed/);
      expect((await shop.run("status")).stdout).toMatch(
        /release 2 of shop has failed.*crash.*release\s+1\s+runs\s+again/s,
      );
    },
  );

for (const killedAfterMs of [300, 3500, 20_000])
  scenario(`a deploy that is killed after ${killedAfterMs} ms is still rolled back`, async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, level("1"));
    await shop.mustRun("deploy");
    await cluster.writeProjectFiles(projectDir, level("2", { ports: ["8081:80"], command: "sim exit 1" }));
    await cluster.wherry(projectDir, ["deploy"], killedAfterMs);
    await cluster.sleep(100_000);
    expect(await shop.releaseOutcomes()).toEqual(["3 deployed", "2 failed", "1 deployed"]);
    expect(await cluster.respondingService({ address: "node", port: 8080 })).toBe("shop/web");
  });

scenario("a release that has not served is not deployed, and no rollback chooses it", async (shop, cluster) => {
  const deployUntilKilled = async (files: Record<string, string>, killedAfterMs: number) => {
    await cluster.writeProjectFiles(projectDir, files);
    return cluster.wherry(projectDir, ["deploy"], killedAfterMs);
  };
  const wrongPort = { command: "sim listen 0.0.0.0:9090 200" };
  await deployUntilKilled(level("0", wrongPort), 20_000);
  await deployUntilKilled(level("1"), 60_000);
  await deployUntilKilled(level("2", wrongPort), 20_000);
  await cluster.restartServer();
  expect(await shop.releaseOutcomes()).toEqual(["3 unfinished", "2 deployed", "1 unfinished"]);
  await shop.mustRun("stop shop");
  await cluster.sleep(90_000);
  await deployUntilKilled(level("3"), 60_000);
  expect((await shop.releaseOutcomes()).join()).toMatch(/^4 deployed,3 (unfinished|failed),2 deployed/);
  expect(await shop.mustRun("rollback shop")).toContain("rolled back to release 2");
});

scenario("a good release whose client has gone is deployed, and is the next fallback (slow)", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, level("1"));
  await shop.mustRun("deploy");
  await cluster.writeProjectFiles(projectDir, level("2"));
  cluster.interruptAt = "web Updated";
  expect((await shop.run("deploy")).stderr).toContain("goes on judging release 2");
  expect(await shop.mustRun("releases shop -o json")).toContain('"isApplied": true');
  await cluster.sleep(15_000);
  expect(await shop.mustRun("status shop")).toMatch(/Release: +2, deployed/);
  expect(await shop.releaseOutcomes()).toEqual(["2 deployed", "1 deployed"]);
  await cluster.writeProjectFiles(projectDir, level("3", { command: "sim exit 1" }));
  cluster.interruptAt = undefined;
  expect((await shop.run("deploy")).stderr).toContain("settings of release 2");

  const step = service("migrate", { restart: "no", command: "sim sleep 20000 exit 0" });
  const web = service("web", {
    depends_on: { migrate: { condition: "service_completed_successfully" } },
    labels: ["a"],
  });
  await cluster.writeProjectFiles(projectDir, composeFile(step, web));
  cluster.interruptAt = "migrate Created";
  expect((await shop.run("deploy")).stderr).toMatch(
    /release 5 was interrupted before its last change.*as failed, and may roll it back.*command that has started goes on/,
  );
});

scenario("a waiting deploy follows its trial across a restart of the server", async (shop, cluster) => {
  await deploy(shop, "1");
  const deploying = deploy(shop, "2", crashInstruction);
  await cluster.sleep(15_000);
  await cluster.restartServer();
  expect(await deploying).toContain("Rolled back");
});

scenario("two late crashes in a row are rolled back to the last release that passed (slow)", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, level("1"));
  await shop.mustRun("deploy");
  for (const value of ["2", "3"]) {
    await cluster.writeProjectFiles(projectDir, level(value, { command: "sim sleep 25000 exit 1" }));
    await shop.mustRun("deploy");
  }
  await cluster.sleep(200_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
});

scenario("a deploy that cannot be rolled back says so, and `status` gives the reason later", async (shop, cluster) => {
  await deploy(shop, "1", "VOLUME /data");
  const output = await deploy(shop, "2", "VOLUME /data\nCMD sim sleep 30000 exit 1");
  expect(output).toMatch(
    /If this release fails, it is not rolled back, because web has started with a new image.*code 0/s,
  );
  await cluster.sleep(90_000);
  for (const command of ["status", "releases shop 2"])
    expect((await shop.run(command)).stdout).toMatch(/ot\s+rolled\s+back.*new\s+image/s);
});

scenario("a deploy that is killed between two services is rolled back", async (shop, cluster) => {
  const files = (LEVEL: string) => {
    const healthcheck = { test: ["CMD", "sim", "sleep", "30000", "exit", "0"], interval: "1s", timeout: "10m" };
    const depends_on = { db: { condition: "service_healthy" } };
    return composeFile(
      service("db", { healthcheck, environment: { PROJECT: "shop", SERVICE: "db", LEVEL } }),
      service("web", { depends_on, environment: { PROJECT: "shop", SERVICE: "web", LEVEL } }),
    );
  };
  await cluster.writeProjectFiles(projectDir, files("1"));
  await shop.mustRun("deploy");
  await cluster.writeProjectFiles(projectDir, files("2"));
  await cluster.wherry(projectDir, ["deploy"], 15_000);
  await cluster.sleep(120_000);
  expect(await shop.levelEnvByService()).toEqual({ db: "1", web: "1" });
  expect(await shop.releaseOutcomes()).toEqual(["3 deployed", "2 failed", "1 deployed"]);
});

for (const command of ["deploy", "compose up -d"])
  scenario(`${command} fails a release that breaks the domain of an unchanged service`, async (shop, cluster) => {
    // The app begins to fail just after the second deploy.
    const web = service("web", {
      expose: [80],
      command: "sim listen 0.0.0.0:80 200 sleep 98000 listen 0.0.0.0:80 500",
    });
    const files = (LEVEL: string) => composeFile(web, service("db", { environment: { LEVEL } }));
    await cluster.writeProjectFiles(projectDir, files("1"));
    await shop.mustRun("deploy --host web=shop.example.com");
    await cluster.sleep(90_000);
    await cluster.writeProjectFiles(projectDir, files("2"));
    await shop.run(command);
    await cluster.sleep(240_000);
    expect((await shop.releaseOutcomes()).join()).toEndWith("2 failed,1 deployed");
  });

for (const isNewMigration of [false, true])
  scenario(
    `a deploy that is killed during ${isNewMigration ? "a new migration leaves the app down only until that has ended" : "a repeated migration is rolled back"}`,
    async (shop, cluster) => {
      const write = (LEVEL: string, step: string) => {
        const volumes = ["./data:/data"];
        const depends_on = { migrate: { condition: "service_completed_successfully" } };
        const files = composeFile(
          service("migrate", { volumes, restart: "no", command: `sim print ${step} sleep 70000 exit 0` }),
          service("web", { volumes, depends_on, environment: { PROJECT: "shop", SERVICE: "web", LEVEL } }),
        );
        return cluster.writeProjectFiles(projectDir, files);
      };
      await write("1", "one");
      await shop.mustRun("deploy");
      await cluster.sleep(70_000);
      await write("2", isNewMigration ? "two" : "one");
      await cluster.wherry(projectDir, ["deploy"], 20_000);
      expect((await shop.run("why web -n shop")).stdout).toMatch(/stopped for a deploy.*repeat it/is);
      await cluster.sleep(150_000);
      const { code, stdout } = await shop.run("status");
      expect([code, await shop.levelEnvByService()], stdout).toEqual([0, { web: "1" }]);
      expect(stdout).toMatch(/release 2 of shop has failed/);
    },
  );

scenario("an unchanged service that cannot start fails the command, but not the release", async (shop, cluster) => {
  const db = service("db", { deploy: { placement: { constraints: ["node.labels.disk==ssd"] } } });
  await shop.mustRun("label node --all disk=ssd");
  expect(await deploy(shop, "1", "", db)).toEndWith("exit code 0");
  await cluster.sleep(90_000);
  await shop.mustRun("label node --all disk-");
  await shop.mustRun("delete pod -n shop -l app.kubernetes.io/name=db");
  expect(await deploy(shop, "2", "", db)).toMatch(/this deploy did not change db.*exit code 1$/s);
  await cluster.sleep(120_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  expect(await shop.releaseOutcomes()).toEqual(["2 deployed", "1 deployed"]);
});
