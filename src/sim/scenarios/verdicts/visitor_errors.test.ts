/** Tests an app's series, its request log setting and the finding about its visitors' errors on a whole cluster. */

import { expect } from "bun:test";
import type { Finding } from "../../../health/diagnosis/finding.ts";
import { type AppSeries, appSeriesUrl } from "../../../wherry_api/metrics/app_series.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { Reports } from "./reports.test_support.ts";

const files = composeFile(service("web", { expose: [80], environment: { LEVEL: "$LEVEL" } }));

async function deploy(shop: Shop, flags = ""): Promise<string> {
  await shop.cluster.writeProjectFiles(projectDir, files);
  return shop.mustRun(`deploy --host shop.example.com --tls internal ${flags}`.trim());
}

/** Sends 100 requests in each minute. */
async function visit({ cluster }: Shop, minutes: number, serverErrors: number): Promise<void> {
  for (let minute = 0; minute < minutes; minute++) {
    await cluster.sleep(30_000);
    const counts = { requests: 100, clientErrors: 0, serverErrors, durations: {} };
    cluster.node.proxy.requests.push({
      namespace: "shop",
      app: "shop",
      name: "web-image-port",
      atMs: cluster.clock.now(),
      ...counts,
    });
    await cluster.sleep(30_000);
  }
}

async function findings(shop: Shop): Promise<string[]> {
  const { appProblems }: { appProblems: Finding[] } = JSON.parse((await shop.run("status -o json")).stdout);
  return appProblems.map(({ id, cause, finding }) => `${id} ${cause}: ${finding}`);
}

async function requestCount(shop: Shop): Promise<number> {
  const toMs = shop.cluster.clock.now();
  const url = appSeriesUrl({ namespace: "shop", app: "shop", fromMs: toMs - 3_600_000, toMs });
  const { requests }: AppSeries = JSON.parse(await shop.mustRun(`get --raw ${url}`));
  return requests.reduce((sum, count) => sum + count);
}

scenario("errors after a release are reported until they end, and roll nothing back (slow)", async (shop) => {
  const reports = await Reports.subscribe(shop);
  await deploy(shop, "-e LEVEL=1");
  await visit(shop, 11, 1);
  expect(await findings(shop)).toEqual([]);
  await deploy(shop, "-e LEVEL=2");
  await visit(shop, 1, 57);
  const text = "57 of 100 requests failed with a 5xx status in the last 5 minutes (57%, usually 1%), after release 2";
  expect(await findings(shop)).toEqual([`AppDegraded RequestsFail: shop/web gives visitors errors: ${text}`]);
  expect((await shop.run("why shop")).stdout.replace(/\s+/g, " ").split(text).length).toBe(2);
  expect((await reports.console()).text).toContain(text);
  await visit(shop, 1, 57);
  expect(reports.alerts).toMatchObject([{ key: "AppUnreachable shop/web", status: "firing" }]);
  await visit(shop, 14, 57);
  await shop.cluster.node.stop();
  await shop.cluster.node.start();
  await shop.cluster.sleep(15_000);
  expect(await findings(shop)).toEqual([expect.stringContaining("(57%, usually 1%)")]);
  await visit(shop, 4, 57);
  expect(reports.alerts.length).toBe(1);
  expect(await findings(shop)).toEqual([expect.stringContaining("(57%, usually 1%), after release 2")]);
  expect((await shop.releaseOutcomes()).length).toBe(2);
  await shop.mustRun("rollback shop");
  expect(await findings(shop)).toEqual([]);
});

scenario("a restart hides no errors that go on, and a scanner's do not count", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: [80] }), service("worker")));
  await shop.mustRun("deploy --host web=shop.example.com --tls internal");
  const fail = async (serverErrors: number, scanErrors = 0) => {
    await cluster.sleep(5000);
    const counts = { requests: 3 * serverErrors, clientErrors: 0, serverErrors, scanErrors, durations: {} };
    const key = { namespace: "shop", app: "shop", name: "web-image-port" };
    cluster.node.proxy.requests.push({ ...key, atMs: cluster.clock.now(), ...counts });
    return (await findings(shop)).filter((text) => text.includes("RequestsFail")).length;
  };
  expect([await fail(25, 22), await fail(10)]).toEqual([0, 1]);
  await shop.mustRun("restart shop/worker");
  expect(await fail(1)).toBe(1);
  await shop.mustRun("restart shop/web");
  expect([await fail(1), await fail(2)]).toEqual([0, 1]);
});

scenario("a worker that exits with 0 by design passes its trial, and raises no alert", async (shop, cluster) => {
  const reports = await Reports.subscribe(shop);
  const worker = service("worker", { restart: "always", command: ["sim", "sleep", "5000", "exit", "0"] });
  const idle = service("idle", { restart: "always", command: "sim exit 0" });
  await cluster.writeProjectFiles(projectDir, composeFile(worker, idle));
  await shop.mustRun("deploy --wait");
  for (let look = 0; look < 5; look++) {
    await cluster.sleep(61_000);
    expect(await shop.mustRun("why shop")).toContain("shop: healthy");
  }
  expect([await shop.releaseOutcomes(), reports.alerts]).toEqual([[expect.stringContaining("deployed")], []]);
});

scenario("a release passes if its worker exits with 0 at once, and fails if its server does", async (shop, cluster) => {
  const release = async (worker: string, api: string) => {
    const services = [
      service("worker", { restart: "always", command: worker }),
      service("api", { restart: "always", command: api, expose: [80] }),
    ];
    await cluster.writeProjectFiles(projectDir, composeFile(...services));
    return (await shop.run("deploy --wait")).code;
  };
  const quits = "sim exit 0";
  expect([await release("sim", "sim"), await release(quits, "sim"), await release(quits, quits)]).toEqual([0, 0, 1]);
});

scenario("a release that follows the first errors is not named, nor is the first release", async (shop) => {
  await deploy(shop, "-e LEVEL=1");
  await visit(shop, 1, 9);
  await deploy(shop, "--no-request-log");
  await visit(shop, 1, 9);
  expect(await findings(shop)).toEqual([expect.stringMatching(/requests failed .*%\)$/)]);
  expect(await shop.mustRun("why shop")).toMatch(/18 +not listed: the request log may have been off/);
});

scenario("errors are not recorded as resolved when the site goes down altogether", async (shop, { node }) => {
  await deploy(shop, "-e LEVEL=1");
  await visit(shop, 2, 57);
  node.proxy.statusAt = () => 500;
  await visit(shop, 2, 100);
  const events = await shop.mustRun("events -n shop --since 1h");
  expect(events).toMatch(/gives visitors errors.*is down: .* status 500/s);
  expect(events).not.toMatch(/resolved after .* gives visitors errors/);
});

scenario("the series survive a restart, and a new app with the same name does not see them", async (shop, cluster) => {
  await shop.mustRun("create namespace shop");
  await deploy(shop, "-e LEVEL=1");
  await visit(shop, 2, 0);
  await cluster.node.stop();
  await cluster.node.start();
  await cluster.sleep(20_000);
  expect(await requestCount(shop)).toBe(200);
  await shop.mustRun("remove shop --volumes --yes");
  await deploy(shop, "-e LEVEL=1");
  await visit(shop, 1, 0);
  expect(await requestCount(shop)).toBe(100);
});

scenario("--no-request-log is saved, reaches the proxy and restarts nothing", async (shop, cluster) => {
  const routesAfter = async (flags: string) => {
    await deploy(shop, flags);
    await cluster.sleep(5000);
    const routes = cluster.node.proxy.state?.http?.listeners.flatMap(({ hosts }) => hosts.flatMap((one) => one.routes));
    return [
      ...new Set(routes?.map(({ app, service, isUnlogged }) => `${app}/${service} ${isUnlogged ? "off" : "on"}`)),
    ];
  };
  expect(await routesAfter("-e LEVEL=1")).toEqual(["shop/web on"]);
  const containers = await shop.containerIds();
  expect(await routesAfter("--no-request-log")).toEqual(["shop/web off"]);
  expect(await routesAfter("")).toEqual(["shop/web off"]);
  expect(await routesAfter("--request-log")).toEqual(["shop/web on"]);
  expect(await shop.containerIds()).toEqual(containers);
});
