/** Tests what `wherry deploy` and `wherry compose up` wait for, and for how long. */
import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

const healthcheck = (script: string) => ({
  test: ["CMD", "sim", ...script.split(" ")],
  interval: "1s",
  timeout: "10m",
});

scenario("rerunning an interrupted deploy rolls back the new version that crashes", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web")));
  await shop.mustRun("deploy");
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { command: "sim sleep 4500 exit 1" })));
  // Kill the deploy after 3.5 s, before the new version crashes.
  await cluster.wherry(projectDir, ["deploy"], 3500);
  expect(await shop.releaseOutcomes()).toEqual(["2 deployed", "1 deployed"]);
  const { code, stderr } = await shop.run("deploy --timeout 20s");
  expect(code, stderr).toBe(1);
  expect(stderr).toContain("Rolled back to the images and settings of release 1");
});

scenario(
  "a version that is not ready within --timeout is rolled back, and the old port reopens",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, composeFile(service("web", { ports: ["8080:80"] })));
    await shop.mustRun("deploy");
    await cluster.writeProjectFiles(
      projectDir,
      composeFile(service("web", { ports: ["8081:80"], healthcheck: healthcheck("sleep 30000 exit 0") })),
    );
    const startMs = cluster.nowMs();
    expect((await shop.run("deploy --timeout 20s")).stderr).toContain("Rolled back");
    expect(cluster.nowMs() - startMs).toBeLessThan(60_000);
    expect(await cluster.respondingService({ address: "node", port: 8080 })).toBe("shop/web");
  },
);

scenario("--timeout limits the wait for a dependency", async (shop, cluster) => {
  const web = service("web", { depends_on: { db: { condition: "service_healthy" } } });
  await cluster.writeProjectFiles(projectDir, composeFile(web, service("db", { healthcheck: healthcheck("exit 1") })));
  expect((await shop.run("deploy --timeout 20s")).stderr).toContain("still not healthy after 20");
});

scenario(
  "with a long --timeout, deploy waits for a slow service and then opens its new port",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, composeFile(service("web", { ports: ["8080:80"] })));
    await shop.mustRun("deploy");
    const slowCheck = healthcheck("sleep 330000 exit 0");
    await cluster.writeProjectFiles(
      projectDir,
      composeFile(service("web", { ports: ["8081:80"], healthcheck: slowCheck })),
    );
    await shop.mustRun("deploy --timeout 8m");
    expect(await cluster.respondingService({ address: "node", port: 8081 })).toBe("shop/web");
  },
);

const probedPortsCommand = "get deployments -n shop -o jsonpath={..startupProbe.tcpSocket.port}";

scenario(
  "deploy probes the port that --host routes to, even if the service has a volume and a pulled image",
  async (shop, cluster) => {
    const withVolume = (name: string, port: number) => service(name, { expose: [port], volumes: ["/data"] });
    await cluster.writeProjectFiles(projectDir, composeFile(withVolume("web", 80), withVolume("db", 5432)));
    await shop.mustRun("deploy --host web=shop.example.com");
    expect(await shop.mustRun(probedPortsCommand)).toBe("image-port");
    const containerIds = await shop.containerIds();
    await shop.mustRun("compose up --wait");
    expect(await shop.containerIds()).toEqual(containerIds);
  },
);

scenario("`compose up --build` probes the port of a built service, as deploy does", async (shop, cluster) => {
  const files = composeFile(service("web", { image: undefined, build: ".", command: "sim", expose: [80] }));
  await cluster.writeProjectFiles(projectDir, { ...files, Dockerfile: "FROM base" });
  await shop.mustRun("compose up --build --wait");
  expect(await shop.mustRun(probedPortsCommand)).toBe("80");
});

scenario(
  "a release is rolled back if its new port is already in use, even though its pods run",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, composeFile(service("web", { ports: ["8080:80"] })));
    await shop.mustRun("deploy");
    await shop.mustRun("create service loadbalancer other --tcp 8081:80 -n default");
    await cluster.writeProjectFiles(projectDir, composeFile(service("web", { ports: ["8081:80"] })));
    const { code, stderr } = await shop.run("deploy");
    expect(code, stderr).toBe(1);
    expect(stderr).toContain("Rolled back");
    await cluster.sleep(200);
    expect(await cluster.respondingService({ address: "node", port: 8080 })).toBe("shop/web");
  },
);

scenario(
  "a service keeps its stop-first update order after a rollback to a release that did not redeploy that service",
  async (shop, cluster) => {
    const writeVersion = (level: string) => {
      const settings = {
        expose: [80],
        environment: { LEVEL: level },
        deploy: { update_config: { order: "stop-first" } },
      };
      return cluster.writeProjectFiles(projectDir, composeFile(service("web", settings), service("api", settings)));
    };
    await writeVersion("1");
    await shop.mustRun("deploy");
    await writeVersion("2");
    for (const command of ["compose up -d api", "deploy", "rollback shop 2"]) await shop.mustRun(command);
    expect(await shop.mustRun("get deployment web -n shop -o jsonpath={.spec.strategy.type}")).toBe("Recreate");
  },
);

scenario("a first deploy waits for a slow download until its own time limit", async (shop, cluster) => {
  const { docker } = cluster.node;
  const simulateCall = docker.simulateCall.bind(docker);
  docker.simulateCall = (call, fromMs, toMs) =>
    call === "pull" ? simulateCall(call, 240_000, 240_000) : simulateCall(call, fromMs, toMs);
  const image = "registry.example.com/large:1";
  docker.addRegistryImage(image);
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { image })));
  await shop.mustRun("deploy --timeout 8m");
  expect(await shop.releaseOutcomes()).toEqual(["1 deployed"]);
});
