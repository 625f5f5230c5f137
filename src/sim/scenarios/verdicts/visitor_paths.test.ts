/** Tests that a release is judged by its visitors' requests: see "Visitors" in apps/judge/trial/DESIGN.md. */
import { expect } from "bun:test";
import type { SimulatedNode } from "../../node.ts";
import { SeededRandom } from "../../random.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { entryPoints, gitSource } from "./entry_points.test_support.ts";

const host = "shop.example.com";
const labels = {
  "traefik.http.routers.web.rule": `Host(\`${host}\`)`,
  "traefik.http.services.web.loadbalancer.server.port": "3000",
};
const failedOrders = /\d+ of \d+ requests for POST \/orders got status 500/;
const outsideCause = "probably not the cause";

/** Port 3001 has the status with which this version answers an order. */
const web = (version: number, orderStatus = 200) =>
  service("web", {
    command: `sim listen 0.0.0.0:3000 200 listen 0.0.0.0:3001 ${orderStatus}`,
    environment: { PROJECT: "shop", SERVICE: "web", LEVEL: `${version}` },
    labels,
  });

/** Each second, an order, a page and a scanner's request. 2% of all requests fail. */
class Visitors {
  /** If set, every version answers orders with this status. */
  orderStatus: ((address: string) => number | undefined) | undefined;
  areOrdering = true;
  readonly #shop: Shop;

  constructor(shop: Shop, nodes: readonly SimulatedNode[] = [shop.cluster.node]) {
    this.#shop = shop;
    const { clock } = shop.cluster;
    const random = new SeededRandom(7);
    const noisy = (status: number) => (random.fraction() < 0.02 ? 500 : status);
    const tick = (count: number) => {
      const proxy = nodes[count % nodes.length]?.proxy;
      if (this.areOrdering) proxy?.visit(host, "POST /orders", (address) => noisy(this.#orderStatusAt(address)));
      proxy?.visit(host, `GET /products/${count}`, () => noisy(200));
      proxy?.visit(host, `POST /${count.toString(36).replace(/\d/g, "x")}`, () => 500);
      clock.schedule(1000, () => tick(count + 1));
    };
    tick(0);
  }

  #orderStatusAt(address: string): number {
    return this.orderStatus?.(address) ?? this.#shop.cluster.node.proxy.statusAt(address, 3001) ?? 502;
  }
}

async function deploy(shop: Shop, ...services: object[]) {
  await shop.cluster.writeProjectFiles(projectDir, composeFile(...services));
  const { code, stdout, stderr } = await shop.run("deploy --wait");
  return { code, output: (stdout + stderr).replace(/\s+/g, " ") };
}

async function open(shop: Shop, ...others: object[]): Promise<Visitors> {
  const visitors = new Visitors(shop);
  expect((await deploy(shop, web(1), ...others)).code).toBe(0);
  return visitors;
}

/** The status of the first container that listens on the port. */
const statusAtPort = ({ docker }: SimulatedNode, port: number) =>
  [...docker.containers.values()].flatMap(
    ({ state, process }) => (state === "running" && process?.sockets && process.statusAt(port, "network")) || [],
  )[0];

const passed = { code: 0, output: expect.any(String) };
const failed = (text: string) => ({ code: 1, output: expect.stringContaining(text) });
const newest = async (shop: Shop) => (await shop.releaseOutcomes())[0];

for (const entry of entryPoints)
  scenario(`${entry.name} passes a good release, and fails one that breaks only orders`, async (shop, cluster) => {
    new Visitors(shop);
    for (const version of [web(1), web(2), web(3, 500)]) {
      await entry.deploy(shop, composeFile(version));
      await cluster.sleep(100_000);
    }
    const rollback = entry.rollsBack ? ["4 deployed"] : [];
    expect(await shop.releaseOutcomes()).toEqual([...rollback, "3 failed", "2 deployed", "1 deployed"]);
    expect(await shop.levelEnvByService()).toEqual({ web: entry.rollsBack ? "2" : "3" });
    const release = await shop.mustRun("releases shop 3 -o json");
    expect(release).toMatch(failedOrders);
    expect(release).not.toContain(outsideCause);
  });

for (const entry of entryPoints)
  scenario(`${entry.name} judges a release together with the one whose trial it interrupts`, async (shop, cluster) => {
    new Visitors(shop);
    const deployInTurn = async (waitMs: number, ...versions: object[]) => {
      for (const version of versions) {
        await entry.deploy(shop, composeFile(version));
        await cluster.sleep(8000);
      }
      await cluster.sleep(waitMs);
    };
    await deployInTurn(80_000, web(1));
    await deployInTurn(80_000, web(2, 500), web(3));
    expect(await newest(shop)).toBe("3 deployed");
    await deployInTurn(180_000, web(4, 500), web(5, 500));
    expect(await shop.releaseOutcomes()).toContain("5 failed");
    expect(await shop.levelEnvByService()).toEqual({ web: entry.rollsBack ? "3" : "5" });
    if (entry.rollsBack) expect(await shop.releaseOutcomes()).toContain("4 failed");
  });

scenario("a change of a variable right after a broken deploy goes back to the last good release", async (shop) => {
  await open(shop);
  await shop.cluster.writeProjectFiles(
    projectDir,
    composeFile(web(2, 500), service("worker", { environment: { LOG: "$LOG" } })),
  );
  await shop.mustRun("deploy -e LOG=a");
  const { code, stdout, stderr } = await shop.run("env shop LOG=b --wait");
  expect({ code, output: stdout + stderr }).toEqual(failed("Rolled back to the images and settings of release 1"));
});

for (const obstacle of ["a migration", "no fallback"])
  scenario(`a deploy of a worker does not hide a broken path of a release with ${obstacle}`, async (shop, cluster) => {
    const worker = (command: string) => service("worker", { command, restart: "always" });
    const step = service("step", { restart: "no", command: "sim exit 0" });
    const steps = obstacle === "a migration" ? [step] : [];
    new Visitors(shop);
    const first = await deploy(shop, web(1), worker(obstacle === "no fallback" ? "sim exit 1" : "sim"));
    expect(first.code).toBe(obstacle === "no fallback" ? 1 : 0);
    await cluster.writeProjectFiles(projectDir, composeFile(web(2, 500), worker("sim"), ...steps));
    await shop.mustRun("deploy");
    const second = await deploy(shop, web(2, 500), worker("sim sleep 99999999"), ...steps);
    expect(second).toEqual(failed("POST /orders"));
    await cluster.sleep(100_000);
    expect([await newest(shop), await shop.levelEnvByService()]).toEqual([
      expect.stringMatching(/failed/),
      { web: "2" },
    ]);
  });

scenario(
  "a version is rolled back once, then stays as failed, until its path has answered again (slow)",
  async (shop) => {
    const visitors = await open(shop);
    const first = await deploy(shop, web(2, 500));
    expect(first).toEqual(failed("Rolled back to the images and settings of release 1"));
    expect(first.output).toMatch(failedOrders);
    expect(await deploy(shop, web(3, 500))).toEqual(failed("Rolled back"));
    expect(await deploy(shop, web(2, 500))).toEqual(failed("already rolled back the same images, files and variables"));
    visitors.areOrdering = false;
    expect(await deploy(shop, web(2, 500))).toEqual(failed("not rolled back"));
    await shop.mustRun("restart shop/web");
    await shop.cluster.sleep(200_000);
    expect([await newest(shop), await shop.levelEnvByService()]).toEqual([
      expect.stringMatching(/failed/),
      { web: "2" },
    ]);
    visitors.orderStatus = () => 200;
    visitors.areOrdering = true;
    await shop.cluster.sleep(40_000);
    expect(await newest(shop)).toMatch(/deployed/);
  },
);

scenario(
  "the warning about a failed path outlasts another deploy, until the path answers (slow)",
  async (shop, cluster) => {
    const visitors = await open(shop);
    for (const text of ["Rolled back", "not rolled back"])
      expect(await deploy(shop, web(2, 500))).toEqual(failed(text));
    visitors.areOrdering = false;
    await cluster.writeProjectFiles(projectDir, composeFile(web(3)));
    await shop.mustRun("deploy");
    expect((await shop.run("status shop")).stdout).toMatch(failedOrders);
    visitors.areOrdering = true;
    await cluster.sleep(20_000);
    expect((await shop.run("status shop")).stdout).not.toMatch(failedOrders);
  },
);

scenario("a step that runs again does not let a failed version pass", async (shop) => {
  const step = service("step", { restart: "no", command: "sim exit 0" });
  await open(shop, step);
  for (const text of ["Rolled back", "not rolled back", "not rolled back"])
    expect(await deploy(shop, web(2, 500), step)).toEqual(failed(text));
});

scenario("a backend is blamed for the errors that an unchanged web server passes on", async (shop, cluster) => {
  const api = (status: number) =>
    service("api", { command: `sim listen 0.0.0.0:9000 200 listen 0.0.0.0:9001 ${status}`, expose: [9000] });
  const visitors = await open(shop, api(200));
  visitors.orderStatus = () => statusAtPort(cluster.node, 9001);
  expect(await deploy(shop, web(1), api(500))).toEqual(failed("has failed: service api: "));
  expect(await newest(shop)).toBe("3 deployed");
});

/** Orders fail in every version from when a second pod first gets one. */
function breakAtSwitch(visitors: Visitors): void {
  const addresses = new Set<string>();
  visitors.orderStatus = (address) => (addresses.add(address).size > 1 ? 500 : 200);
}

scenario("errors that outlast the rollback are not blamed on the release, which then passes", async (shop) => {
  breakAtSwitch(await open(shop));
  expect(await deploy(shop, web(2))).toEqual(failed(outsideCause));
  expect((await shop.run("status")).stdout.replace(/\s+/g, " ")).toContain(outsideCause);
  expect(await deploy(shop, web(2))).toEqual(passed);
});

scenario("a Git source says so too, and keeps the same version in a later commit (slow)", async (shop, cluster) => {
  const visitors = new Visitors(shop);
  await gitSource.deploy(shop, composeFile(web(1)));
  await cluster.sleep(80_000);
  breakAtSwitch(visitors);
  await gitSource.deploy(shop, composeFile(web(2)));
  await cluster.sleep(200_000);
  expect((await shop.gitSource("shop")).status.error?.message).toContain(outsideCause);
  visitors.orderStatus = undefined;
  await cluster.sleep(30_000);
  breakAtSwitch(visitors);
  await gitSource.deploy(shop, { ...composeFile(web(2)), "README.md": "Only this file is new" });
  await cluster.sleep(100_000);
  expect([await newest(shop), await shop.levelEnvByService()]).toEqual(["4 failed", { web: "2" }]);
});

scenario("other statuses, and a path that was failing already, do not fail a release", async (shop, cluster) => {
  const visitors = await open(shop);
  expect(await deploy(shop, web(2, 503))).toEqual(passed);
  expect(await deploy(shop, web(3))).toEqual(passed);
  visitors.orderStatus = () => 500;
  await cluster.sleep(10_000);
  expect(await deploy(shop, web(4))).toEqual(passed);
});

scenario("nothing counts while another service starts or is stopped (slow)", async (shop, cluster) => {
  const search = (delayMs: number) =>
    service("search", { command: `sim sleep ${delayMs} listen 0.0.0.0:9200 200`, expose: [9200] });
  const visitors = await open(shop, search(1));
  visitors.orderStatus = () => (statusAtPort(cluster.node, 9200) ? undefined : 500);
  expect(await deploy(shop, web(2), search(50_000))).toEqual(passed);
  await cluster.sleep(30_000);
  expect(await deploy(shop, web(3, 500), search(40_000))).toEqual(failed("Rolled back"));
  await cluster.sleep(120_000);
  await cluster.writeProjectFiles(projectDir, composeFile(web(4), search(50_000)));
  await shop.mustRun("deploy");
  await shop.mustRun("stop shop/search");
  await cluster.sleep(100_000);
  expect(await newest(shop)).toBe("5 deployed");
});

scenario(
  "a release that changes only a worker is not blamed for the web server's errors (slow)",
  async (shop, cluster) => {
    const worker = (delayMs: number) => service("worker", { command: `sim sleep ${delayMs} listen 127.0.0.1:1 200` });
    const visitors = await open(shop, worker(1));
    const brokenAtMs = cluster.clock.now() + 10_000;
    visitors.orderStatus = () => (cluster.clock.now() > brokenAtMs ? 500 : 200);
    expect(await deploy(shop, web(1), worker(2))).toEqual(passed);
    visitors.orderStatus = undefined;
    await cluster.sleep(20_000);
    expect(await deploy(shop, web(2, 500), worker(3))).toEqual(failed("Rolled back"));
    expect(await deploy(shop, web(2, 500), worker(3))).toEqual(failed("not rolled back"));
    // The failed web server is still on trial, so a pass would make it the release that rollbacks restore.
    expect(await deploy(shop, web(2, 500), worker(4))).toEqual(failed("POST /orders"));
  },
);

scenario("the counts of all nodes add up, and decide nothing while those of one are missing", async (shop, cluster) => {
  await deploy(shop, web(1));
  const agent = await cluster.addAgent();
  await shop.mustRun("cordon a1");
  new Visitors(shop, [cluster.node, agent, agent, agent]);
  await cluster.sleep(30_000);
  expect(await deploy(shop, web(2, 500))).toEqual(failed("Rolled back"));
  agent.proxy.isUnreachable = true;
  const unjudged = await deploy(shop, web(3, 500));
  expect(unjudged).toEqual({ code: 0, output: expect.stringContaining("a server gave no counts") });
});

scenario("the verdict survives a restart of the server", async (shop, cluster) => {
  await open(shop);
  await cluster.writeProjectFiles(projectDir, composeFile(web(2, 500)));
  await shop.mustRun("deploy");
  await cluster.restartServer();
  await cluster.sleep(120_000);
  expect(await shop.releaseOutcomes()).toEqual(["3 deployed", "2 failed", "1 deployed"]);
});

scenario("an attempted fix of a failed path fails unless the path works again (slow)", async (shop) => {
  await open(shop);
  for (const text of ["Rolled back", "not rolled back"]) expect(await deploy(shop, web(2, 500))).toEqual(failed(text));
  await shop.cluster.sleep(600_000);
  expect((await deploy(shop, web(3, 500))).output).toMatch(failedOrders);
  expect(await deploy(shop, web(2, 500))).toEqual(failed("not rolled back"));
  expect(await deploy(shop, web(4))).toEqual(passed);
});
