/** Tests how soon a deploy explains a crash or a wrong port, and when crashes end it. */
import { expect } from "bun:test";
import { unfinishedSetupAnnotation } from "../../../wherry_api/deploy/database_setup.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const crash = "sim print no-such-setting sleep 200 exit 1";
const web = (command: string, more = {}) => service("web", { expose: [80], command, ...more });
const db = (command: string, more = {}) => service("db", { expose: [5432], command, ...more });
const serves = "listen 0.0.0.0:80 200";
const listens = "listen 0.0.0.0:5432 200";

/** Ends the command after `limitMs`. */
async function deploy({ cluster }: Shop, services: Parameters<typeof composeFile>, flags = "", limitMs = 400_000) {
  await cluster.writeProjectFiles(projectDir, composeFile(...services));
  const startMs = cluster.nowMs();
  const { code, stderr } = await cluster.wherry(projectDir, `deploy${flags}`.split(" "), limitMs);
  return { code, stderr, seconds: (cluster.nowMs() - startMs) / 1000 };
}

scenario("crashes fail a release early, unless a database is starting or briefly away", async (shop, cluster) => {
  const until = (seconds: number) => web(`sim crash-until ${cluster.nowMs() + seconds * 1000} ${serves}`);
  // The pause after its last crash outlasts the grace period.
  const slow = db(`sim sleep 38000 ${listens}`);
  expect(await deploy(shop, [until(38), slow], " --wait")).toMatchObject({ code: 0 });
  expect(await deploy(shop, [until(10), slow], " --wait")).toMatchObject({ code: 0 });

  const { stderr, seconds } = await deploy(shop, [web(crash), slow]);
  expect(stderr).toMatch(/waiting for web: .*Last log lines:\n {2}no-such-setting\n.*Rolled back/s);
  expect(stderr.match(/no-such-setting/g)).toHaveLength(1);
  expect(seconds).toBeLessThan(35);
});

scenario("a dependency's crash is shown at once, and ends the wait if it keeps crashing", async (shop) => {
  const services: Parameters<typeof composeFile> = [
    web(`sim ${serves}`, { depends_on: { db: { condition: "service_healthy" } } }),
    db(crash, { healthcheck: { test: ["CMD", "sim", "exit", "1"], interval: "1s" } }),
  ];
  expect((await deploy(shop, services, "", 5000)).stderr).toContain("no-such-setting");
  await shop.mustRun("remove shop --yes");
  const { code, stderr, seconds } = await deploy(shop, services);
  expect(stderr).toContain("web was not applied because db failed: it keeps crashing");
  expect([code, seconds < 30]).toEqual([1, true]);
});

scenario("a port that opens before the awaited one, as it did before, is not suggested", async (shop) => {
  const version = (ms: number, port = 2222) => web(`sim listen 0.0.0.0:${port} 200 sleep ${ms} ${serves}`);
  const unadvised = { code: 0, stderr: expect.not.stringContaining("--port") };
  expect(await deploy(shop, [version(6000, 22)], " --host web=shop.example.com"), "SSH").toMatchObject(unadvised);
  await deploy(shop, [version(0)]);
  expect(await deploy(shop, [version(6000)])).toMatchObject(unadvised);
});

scenario("a wrong port and a refused error are shown with their time limits", async (shop) => {
  const flags = " --host web=shop.example.com";
  await deploy(shop, [web(`sim ${serves}`)], flags);
  const wrongPort = await deploy(shop, [web("sim listen 0.0.0.0:9090 200")], flags, 4000);
  expect(wrongPort.stderr).toMatch(/but on port 9090.*--port 9090.*up to 5m/);
  expect((await deploy(shop, [web("sim listen 0.0.0.0:80 500")], flags)).stderr).toMatch(/500.*waits for up to 45s/);
});

scenario(
  "the error advises the port that is open at the time limit, and a late port is no fault (slow)",
  async (shop) => {
    const flags = " --host web=shop.example.com --timeout 60s";
    const version = (port: number) => web(`sim listen 0.0.0.0:9229 200 sleep 45000 listen 0.0.0.0:${port} 200`);
    expect((await deploy(shop, [version(8080)], flags)).stderr).toMatch(/error: .*8080, 9229.*--port PORT/s);
    expect(await deploy(shop, [version(80)], flags)).toMatchObject({ code: 0 });
    const { stderr } = await deploy(shop, [web("sim listen 0.0.0.0:9090 200")], flags);
    expect(stderr).toMatch(/error: .*--port 9090.*Rolled back/s);
  },
);

scenario(
  "a wrong port is named if only the image exposes it, and unused ports are no fault (slow)",
  async (shop, cluster) => {
    cluster.node.docker.addRegistryImage("api:1");
    cluster.node.docker.exposedPorts.set("api:1", [8000, 9000]);
    const version = (port: number, flags: string, limitMs?: number) => {
      const site = service("web", { image: "api:1", command: `sim listen 0.0.0.0:${port} 200` });
      const worker = service("worker", { image: "api:1", command: `sim print v${port} sleep 9000000` });
      return deploy(shop, [site, worker], ` --host web=shop.example.com ${flags}`, limitMs);
    };
    const first = await version(5000, "--timeout 20s");
    expect(first.stderr).toMatch(
      /port 8000, but on port 5000.*--port 5000.*up to 20s.*error: .*on port 5000.*--port 5000/s,
    );
    expect(first.stderr).not.toMatch(/waiting for worker: it does not listen/);
    expect((await shop.run("why shop")).stdout).toMatch(/port 8000, but on port 5000/);
    expect(await version(8000, "--wait")).toMatchObject({ code: 0, stderr: expect.not.stringContaining("warning") });
    expect((await shop.run("why shop")).stdout).not.toMatch(/worker|not listen/);
    expect((await version(5000, "--wait", 8000)).stderr).toMatch(/port 8000, but on port 5000.*--port 5000.*up to 5m/);
  },
);

scenario(
  "--port moves a domain although the old port is still exposed, and a lost port shows at once",
  async (shop) => {
    const flags = " --host web=shop.example.com";
    await deploy(shop, [web(`sim ${serves}`)], flags);
    const moved = "sim listen 0.0.0.0:9090 200";
    const lost = await deploy(shop, [web(moved, { expose: [80, 9090] })], flags, 4000);
    expect(lost.stderr).toMatch(/not listen on port 80, but on port 9090.*in the Compose file.*up to 5m/);
    expect(await deploy(shop, [web(moved)], `${flags} --port 9090`)).toMatchObject({ code: 0 });
  },
);

scenario("crashes do not fail a release while its database has yet to listen (slow)", async (shop, cluster) => {
  cluster.node.docker.addRegistryImage("postgres:17");
  const services: Parameters<typeof composeFile> = [
    web(`sim crash-until ${cluster.nowMs() + 70_000} ${serves}`),
    db(`--sim sleep 70000 ${listens}`, { image: "postgres:17" }),
  ];
  expect(await deploy(shop, services, " --wait")).toMatchObject({ code: 0 });
});

scenario(
  "a service that the deploy has added excuses crashes until it listens, unless it has the same image (slow)",
  async (shop, cluster) => {
    cluster.node.docker.addRegistryImage("search:8");
    const slow = { expose: [9200], command: "--sim sleep 75000 listen 0.0.0.0:9200 200" };
    const waiting = () => web(`sim crash-until ${cluster.nowMs() + 75_000} ${serves}`);
    await deploy(shop, [web(`sim ${serves}`)], " --wait");
    const search = service("search", { ...slow, image: "search:8" });
    expect(await deploy(shop, [waiting(), search], " --wait")).toMatchObject({ code: 0 });

    const worker = service("worker", { ...slow, command: "sim sleep 9000000" });
    const { stderr, seconds } = await deploy(shop, [web(crash), search, worker]);
    expect(stderr).toContain("Rolled back");
    expect(seconds).toBeLessThan(100);
  },
);

for (const isOfSource of [false, true])
  scenario(`the named command discards an unfinished setup (Git: ${isOfSource})`, async (shop, cluster) => {
    cluster.node.docker.addRegistryImage("postgres:17");
    const volumes = ["data:/var/lib/postgresql/data"];
    const apply = async (command: string, version = "1") => {
      const { "compose.yaml": text } = composeFile(
        web(`sim ${serves}`),
        db(`--sim ${command}`, { image: "postgres:17", volumes, hostname: `v${version}` }),
      );
      const files = { "compose.yaml": `${text}\nvolumes: {data: {}}` };
      await (isOfSource ? cluster.push("shop", files) : cluster.writeProjectFiles(projectDir, files));
      const { stdout, stderr } = await shop.run(isOfSource ? "source sync shop" : "deploy");
      return stdout + stderr;
    };
    const claimUid = () => shop.mustRun("get pvc data -n shop -o jsonpath={.metadata.uid}");
    if (isOfSource) await shop.mustRun(`source add ${await cluster.push("shop", composeFile(web(`sim ${serves}`)))}`);
    else await deploy(shop, [web(`sim ${serves}`)]);
    // The source's database stays, and the rollback removes the other one.
    await apply(isOfSource ? listens : "exit 1");
    expect((await shop.run("get deployment db -n shop")).code).toBe(isOfSource ? 0 : 1);
    const uid = await claimUid();
    await shop.mustRun(`annotate pvc data -n shop ${unfinishedSetupAnnotation}=${uid}`);

    const [, command] = /afresh, run "wherry (.*?)"/.exec(await apply(listens, "2")) ?? [];
    expect(await shop.mustRun(`${command} --yes`)).toContain("undelete pvc data");
    await shop.mustRun(isOfSource ? "source sync shop" : "deploy");
    expect(await claimUid()).not.toBe(uid);
  });

scenario("a Git source shows a crash before its verdict", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("shop", composeFile(web(`sim ${serves}`)))}`);
  await cluster.push("shop", composeFile(web(crash)));
  expect((await cluster.wherry(projectDir, ["source", "sync", "shop"], 5000)).stderr).toContain("no-such-setting");
  await cluster.sleep(35_000);
  expect(await shop.mustRun("source show shop")).toContain("rolled back to release 1");
});

scenario(
  "a move to another usual web port fails after a minute, and why names --port (slow)",
  async (shop, cluster) => {
    const flags = " --host web=shop.example.com";
    const late = (first: number, more = {}) => web(`sim listen 0.0.0.0:${first} 200 sleep 90000 ${serves}`, more);
    await deploy(shop, [web(`sim ${serves}`)], flags);
    const { stderr, seconds } = await deploy(shop, [web("sim listen 0.0.0.0:8080 200")], flags);
    expect(stderr).toMatch(/error: .*--port 8080.*Rolled back/s);
    expect(seconds).toBeLessThan(80);
    expect(await deploy(shop, [late(9229)], flags), "a debugger").toMatchObject({ code: 0 });
    const declared = late(8080, { expose: [80, 8080] });
    expect(await deploy(shop, [declared], `${flags} --port 80`), "a declared port").toMatchObject({ code: 0 });
    expect(await deploy(shop, [late(8080)], flags), "a port that it had").toMatchObject({ code: 0 });

    await deploy(shop, [web("sim listen 0.0.0.0:3000 200")], `${flags} --no-auto-rollback`);
    await cluster.sleep(5000);
    expect((await shop.run("why shop")).stdout).toMatch(/wherry deploy --name shop \S+ --port 3000/);
  },
);
