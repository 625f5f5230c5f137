/** Tests that a release is judged against the one that it replaces, and by nothing else. */
import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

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
