/** Tests `deploy --memory` and `--cpus`. */
import { expect } from "bun:test";
import type { Release } from "../../../apps/model/releases/release.ts";
import { simHostInfo } from "../../devices/host.ts";
import { Job } from "../access/people.test_support.ts";
import { composeFile, projectDir, type Shop, savedRequest, scenario, service } from "../shop.test_support.ts";

const dockerfile = (command = '["sim","listen","0.0.0.0:80","200"]') => ({
  Dockerfile: `FROM base\nENV PROJECT=shop SERVICE=web\nEXPOSE 80\nCMD ${command}\n`,
});

async function deploy({ cluster }: Shop, flags: string, files: Record<string, string> = dockerfile()) {
  cluster.node.docker.addRegistryImage("postgres:17-trixie");
  for (const check of ["pg_isready", "/bin/sh"]) cluster.node.docker.programs.set(check, () => ["sim", "exit", "0"]);
  await cluster.writeProjectFiles(projectDir, files);
  const { code, stdout, stderr } = await cluster.wherry(projectDir, `deploy ${flags}`.trim().split(" "), 900_000);
  return { code, output: stdout + stderr };
}

/** The limits that Docker was given, by service. */
const limitsOf = ({ cluster }: Shop) =>
  Object.fromEntries(
    [...cluster.node.docker.containers.values()]
      .filter(({ state, config }) => state === "running" && config.pod.namespace === "shop")
      .map(({ config: { name, resources } }) => [
        name,
        [
          (resources.memoryLimitBytes ?? 0) / 2 ** 20,
          (resources.cpuQuotaMicros ?? 0) / 1e5,
          resources.maySwap === true,
        ],
      ]),
  );
const none = [0, 0, false];

scenario("limits skip the database, are remembered, and are rolled back and removed", async (shop) => {
  const first = await deploy(shop, "--host shop.test --with postgres --memory 512M --cpus 0.5");
  expect(first).toMatchObject({ code: 0, output: expect.stringContaining("--memory postgres=SIZE") });
  expect(limitsOf(shop)).toEqual({ web: [512, 0.5, true], postgres: none });
  expect((await deploy(shop, "")).output).toMatch(/--memory 512M.*up to date/s);
  await deploy(shop, "--memory postgres=1g --no-cpus");
  expect(await savedRequest(shop.cluster)).toMatchObject({ memory: { "*": "512M", postgres: "1g" } });
  expect(limitsOf(shop)).toEqual({ web: [512, 0, true], postgres: [1024, 0, true] });
  expect((await shop.mustRun("rollback shop")).match(/undoes [^,]*/g)).toEqual(["undoes --memory postgres=1g"]);
  expect(limitsOf(shop)).toEqual({ web: [512, 0.5, true], postgres: none });
  await deploy(shop, "--no-memory --no-cpus");
  expect(limitsOf(shop)).toEqual({ web: none, postgres: none });
});

scenario("limits reserve nothing, so more replicas run and update than the server could hold", async (shop) => {
  expect(await deploy(shop, "--host shop.test --scale web=9 --memory 1G --cpus 1")).toMatchObject({ code: 0 });
  expect(await deploy(shop, "-e LEVEL=2 --memory 12G")).toMatchObject({ code: 0 });
});

scenario("a limit that cannot apply is rejected before anything is created", async (shop) => {
  const rejections = {
    "--memory 512": "with the unit M or G",
    "--memory 0": "at least 16M",
    "--memory web=4M": "at least 16M",
    "--memory api=1G": "no such service, only web",
    "--memory 1G --memory 2G": "twice for all services",
    "--memory 1G --no-memory": "contradict each other",
    "--cpus 0": "at least 0.01",
    "--cpus 500m": "a number of cores",
    "--cpus 999": "is more than any server has",
  };
  for (const [flags, text] of Object.entries(rejections)) {
    const { code, output } = await deploy(shop, flags);
    expect([flags, code > 0, output]).toEqual([flags, true, expect.stringContaining(text)]);
  }
  expect(limitsOf(shop)).toEqual({});
});

scenario("status and why name the limit at which a service was killed", async (shop) => {
  await deploy(shop, "--memory 128M");
  const { docker } = shop.cluster.node;
  for (const { id, config, state } of docker.containers.values())
    if (config.name === "web" && state === "running") docker.kill(id, 137, true);
  await shop.cluster.sleep(5000);
  for (const command of ["status", "why"]) {
    const { stdout } = await shop.cluster.wherry(projectDir, [command, "shop"], 60_000);
    expect(stdout.replace(/\s+/g, " ")).toContain("at its limit of 128M, which --memory sets");
  }
});

const nodeApp = { "package.json": JSON.stringify({ scripts: { start: "node server.js" } }), "server.js": "" };

scenario("a limit goes without a question, with the variables that Wherry derived from it", async (shop) => {
  await deploy(shop, "--memory 512M", nodeApp);
  expect(await deploy(shop, "--no-memory", nodeApp)).toMatchObject({ code: 0 });
  expect(await shop.mustRun("get deployment web -n shop -o yaml")).not.toContain("NODE_OPTIONS");
});

scenario("the owner's NODE_OPTIONS joins the heap's size, and is not said to be overridden", async (shop) => {
  await deploy(shop, "--memory 512M", nodeApp);
  expect(await shop.mustRun("env shop NODE_OPTIONS=--enable-source-maps")).not.toContain("keeps the value");
  expect(await shop.mustRun("env shop --values")).toContain("--max-old-space-size=384 --enable-source-maps");
});

scenario("a printed Compose file does not fix the heap that follows from a limit", async (shop) => {
  await deploy(shop, "--memory 512M", nodeApp);
  expect(await shop.mustRun("get deployment web -n shop -o yaml")).toContain("max-old-space-size");
  expect(await shop.mustRun("deploy --print-compose")).not.toContain("max-old-space-size");
});

scenario("the role deploy sees the ceiling and the exemptions of its own app only", async (shop, cluster) => {
  const { docker, kernelFiles } = cluster.node;
  const totalBytes = simHostInfo.memoryBytes;
  kernelFiles.setHostMemory({ totalBytes, availableBytes: totalBytes, disk: { totalBytes, freeBytes: totalBytes } });
  await deploy(shop, "");
  const job = await Job.invite(shop, "agent --app shop --role deploy");
  for (const { id, config, state } of docker.containers.values())
    if (config.name === "web" && state === "running") docker.kill(id, 137, true);
  await cluster.sleep(5000);
  expect((await job.run("why shop")).stdout.replace(/\s+/g, " ")).toContain("container web was killed for lack");
  await shop.mustRun("annotate nodes --all wherry.io/above-memory-ceiling=shop/web,other/web");
  expect((await job.run("status")).stdout).toContain("exempt from the memory ceiling");
  const read = async (search: string) => JSON.stringify(await job.run(`get --raw /wherry/v1/memory-ceilings${search}`));
  expect(await read("?namespace=shop")).toContain("shop/web");
  for (const search of ["", "?namespace=shop", "?namespace=other"])
    expect(await read(search)).not.toContain("other/web");
});

scenario(
  "each release names the limit, volume, schedule or variable that it has changed (slow)",
  async (shop, cluster) => {
    const many = Array.from({ length: 11 }, (_, index) => `-e V${index}=1`).join(" ");
    for (const flags of ["--host shop.test", "--cpus 0.5", "--volume data:/data", "-e A=1", `--memory 64M ${many}`])
      expect(await deploy(shop, flags)).toMatchObject({ code: 0 });
    await cluster.wherry(projectDir, ["deploy", "--schedule", "tidy=0 3 * * * sim exit 0"], 900_000);
    const { items } = JSON.parse(await shop.mustRun("releases shop -o json"));
    expect(items.map((one: Release) => one.changedParts).reverse()).toEqual([
      [],
      ["the CPU limit of web"],
      ["the volume data (added)", "the volumes of web"],
      ["A"],
      expect.arrayContaining(["V0", "the memory limit of web"]),
      expect.arrayContaining(["the schedule web-tidy (added)"]),
    ]);
    expect(await shop.mustRun("releases shop")).toMatch(
      /web-tidy \(added\).*changed V0.*changed A\n.*the volume data \(added\), the volumes of web.*the CPU limit of web/s,
    );
  },
);

scenario("a reservation that no server can honour is rejected before the service stops", async (shop) => {
  const files = (reservations: object) =>
    composeFile(service("web", { volumes: ["./data:/data"], deploy: { resources: { reservations } } }));
  expect(await deploy(shop, "", files({ memory: "64m", cpus: "0.1" }))).toMatchObject({ code: 0 });
  for (const reservations of [{ memory: "512g" }, { cpus: "512" }]) {
    const output = expect.stringMatching(/web reserves 512.*more than any server has/);
    expect(await deploy(shop, "", files(reservations))).toEqual({ code: 1, output });
  }
  expect(await shop.releaseOutcomes()).toEqual(["1 deployed"]);
  expect(limitsOf(shop)).toEqual({ web: none });
});

scenario("no note names a variable that only follows from a limit", async (shop) => {
  await deploy(shop, "--memory 512M", nodeApp);
  await deploy(shop, "--memory 256M", nodeApp);
  expect(await shop.mustRun("rollback shop --dry-run")).not.toContain("changes the variables");
  await shop.mustRun("env shop NODE_OPTIONS=--enable-source-maps");
  expect(await shop.mustRun("rollback shop --dry-run")).toContain("changes the variables NODE_OPTIONS");
  expect(await shop.mustRun("env shop NODE_OPTIONS-")).not.toContain("keeps the value");
});
