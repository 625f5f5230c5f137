/** Tests that a release is judged against the one that it replaces, and by nothing else. */
import { expect } from "bun:test";
import { SeededRandom } from "../../random.ts";
import { composeFile, image, projectDir, scenario, service } from "../shop.test_support.ts";

const listening = (name: string, status: number | undefined) =>
  service(name, {
    expose: [80, 81],
    volumes: [`./${name}:/data`],
    command: `sim listen 0.0.0.0:${status ? `80 ${status}` : "9 200"}`,
  });

scenario("a lost page or port is rolled back, and a new login is not", async (shop, cluster) => {
  const deploy = async (web: number, api: number | undefined) => {
    await cluster.writeProjectFiles(projectDir, composeFile(listening("web", web), listening("api", api)));
    const { code, stdout, stderr } = await shop.run("deploy --host web:80=shop.example.com --timeout 60s");
    return `${stdout}${stderr}exit code ${code}`;
  };
  expect(await deploy(200, 200)).toEndWith("code 0");
  expect(await deploy(404, 200)).toMatch(/status 404.*--probe.*Rolled back.*code 1/s);
  expect(await deploy(200, undefined)).toMatch(/api.*does not listen on port 80.*Rolled back.*code 1/s);
  expect(await deploy(401, 200)).toMatch(/added a login.*code 0/s);
});

scenario("a service with a volume and no domain must answer HTTP as it did", async (shop, cluster) => {
  const deploy = async (status: number, flags = "") => {
    await cluster.writeProjectFiles(projectDir, composeFile(listening("api", status)));
    const { code, stderr } = await shop.run(`deploy${flags}`);
    return `${stderr}exit code ${code}`;
  };
  expect(await deploy(200)).toEndWith("code 0");
  expect(await deploy(403)).toMatch(/api.*status 403.*--no-probe.*Rolled back.*code 1/s);
  expect(await deploy(403, " --no-probe")).toEndWith("code 0");
});

scenario(
  "with one request in twenty failing, twenty good and bad deploys are told apart (slow)",
  async (shop, cluster) => {
    const { proxy } = cluster.node;
    const direct = proxy.statusAt;
    const random = new SeededRandom(20);
    // A bad version answers one request in twenty.
    const stray = (status: number | undefined) => (status && random.fraction() < 0.05 ? 700 - status : status);
    proxy.statusAt = (address, port) => stray(direct(address, port));
    const deploy = async (round: number, status: number) => {
      const { web } = listening("web", status);
      const volumes = round > 10 ? ["./web:/data"] : [];
      await cluster.writeProjectFiles(projectDir, composeFile({ web: { ...web, volumes, environment: { round } } }));
      const { code, stderr } = await shop.run("deploy --wait --host web:80=shop.example.com");
      return code === 0 ? "passed" : stderr.includes("Rolled back") ? "rolled back" : stderr;
    };
    for (let round = 0; round <= 20; round++) {
      expect(await deploy(round, 200)).toBe("passed");
      if (round > 0) expect(await deploy(round, 500)).toBe("rolled back");
    }
  },
);

scenario("a few seconds of errors late in a trial fail no release", async (shop, cluster) => {
  const { proxy } = cluster.node;
  const deploy = async (status: number) => {
    await cluster.writeProjectFiles(projectDir, composeFile(listening("web", status)));
    await shop.mustRun("deploy --host web:80=shop.example.com");
  };
  await deploy(200);
  await deploy(204);
  await cluster.sleep(42_000);
  const direct = proxy.statusAt;
  proxy.statusAt = () => 500;
  await cluster.sleep(7000);
  proxy.statusAt = direct;
  await cluster.sleep(60_000);
  expect(await shop.releaseOutcomes()).toEqual(["2 deployed", "1 deployed"]);
});

scenario(
  "an overloaded version is replaced by its stored baseline, and one that is down is no fallback (slow)",
  async (shop, cluster) => {
    const { proxy } = cluster.node;
    const direct = proxy.statusAt;
    const deploy = async (status: number, oldStatus = 200) => {
      proxy.statusAt = (address, port) => (direct(address, port) === 200 ? oldStatus : direct(address, port));
      await cluster.writeProjectFiles(projectDir, composeFile(listening("web", status)));
      const deploying = shop.run("deploy --wait --host web:80=shop.example.com");
      await cluster.sleep(20_000);
      proxy.statusAt = direct;
      return (await deploying).stderr;
    };
    await deploy(200);
    expect(await deploy(500, 504)).toContain("Rolled back");
    await cluster.sleep(70_000);
    expect(await deploy(501, 500)).toContain("the domain did not answer before this deploy either");
    expect((await shop.releaseOutcomes())[0]).toBe("4 failed");
    expect(await deploy(204)).toContain("Deployed release 5");
  },
);

scenario("a new login fails a deploy that only follows a tag", async (shop, cluster) => {
  const { proxy, docker } = cluster.node;
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: [80] })));
  await shop.mustRun("deploy --host web:80=shop.example.com");
  const [old] = cluster.backendsOf({ host: "shop.example.com" });
  proxy.statusAt = (address) => (JSON.stringify(old).includes(address) ? 200 : 401);
  docker.moveTag(image);
  expect((await shop.run("deploy")).stderr).toMatch(/kept from visitors.*status 401.*Rolled back/s);
  docker.moveTag(image);
  expect((await shop.run("deploy --scale web=2")).stderr).toMatch(/added a login.*Deployed/s);
});

scenario("deploy --wait fails for a crash that comes after the app has served", async (shop, cluster) => {
  const deploy = async (command: string) => {
    await cluster.writeProjectFiles(projectDir, composeFile(service("worker", { command })));
    const { code, stderr } = await shop.run("deploy --wait");
    return `${stderr}exit code ${code}`;
  };
  expect(await deploy("sim print one")).toMatch(/Deployed release 1 of shop\nexit code 0$/);
  expect(await shop.mustRun("releases shop -o json")).not.toContain('"onTrial"');
  expect(await deploy("sim sleep 8000 print broken exit 1")).toMatch(/crash.*broken.*Rolled back.*code 1$/s);
});

for (const volumes of [[], ["./data:/data"]])
  scenario(`a client that stalls fails no good release (volumes: ${volumes.length})`, async (shop, cluster) => {
    const write = (LEVEL: string) => {
      const depends_on = { migrate: { condition: "service_completed_successfully" } };
      const files = composeFile(
        service("migrate", { volumes, restart: "no", command: `sim print ${LEVEL} sleep 20000 exit 0` }),
        service("web", { volumes, depends_on, environment: { PROJECT: "shop", SERVICE: "web", LEVEL } }),
      );
      return cluster.writeProjectFiles(projectDir, files);
    };
    await write("1");
    await shop.mustRun("deploy");
    await write("2");
    const deploying = shop.mustRun("deploy --timeout 60s");
    await cluster.sleep(10_000);
    cluster.stallClients(150_000);
    await cluster.sleep(100_000);
    expect(await shop.levelEnvByService()).toEqual({ web: "1" });
    await deploying;
    expect(await shop.levelEnvByService()).toEqual({ web: "2" });
    expect((await shop.releaseOutcomes()).join()).not.toContain("failed");
  });

scenario("a node that is lost during a trial causes no rollback", async (shop, cluster) => {
  const agent = await cluster.addAgent();
  await shop.mustRun(`cordon ${cluster.node.config.nodeName}`);
  const deploy = async (status: number) => {
    await cluster.writeProjectFiles(projectDir, composeFile(listening("web", status)));
    return shop.mustRun("deploy --host web:80=shop.example.com --timeout 30s");
  };
  await deploy(200);
  expect(await deploy(204)).toContain("goes back to release 1");
  agent.cutPower();
  await cluster.sleep(120_000);
  expect(await shop.releaseOutcomes()).toEqual(["2 deployed", "1 deployed"]);
  await agent.start();
  await cluster.sleep(100_000);
  expect(await shop.releaseOutcomes()).toEqual(["2 deployed", "1 deployed"]);
  expect(await shop.mustRun("releases shop -o json")).not.toContain('"onTrial"');
});

scenario("a broken file that is mounted in place is named, and fails no earlier release", async (shop, cluster) => {
  const onNode = { host: "node", project: "shop" } as const;
  const { docker, files } = cluster.node;
  cluster.onStart(({ id }) => {
    if (files.text("/srv/shop/app.conf") === "broken") void cluster.sleep(200).then(() => docker.kill(id, 1));
  });
  const deploy = async (level: number, text: string) => {
    const web = service("web", { environment: { level }, volumes: ["/srv/shop/app.conf:/app.conf:ro"] });
    await cluster.writeProjectFiles(onNode, { ...composeFile(web), "app.conf": text });
    return (await cluster.wherry(onNode, ["deploy"], 600_000)).stderr;
  };
  await deploy(1, "good");
  await deploy(2, "good");
  expect(await deploy(2, "broken")).toContain("edit /srv/shop/app.conf");
  expect(await shop.releaseOutcomes()).toEqual(["4 failed", "3 failed", "2 deployed", "1 deployed"]);
});
