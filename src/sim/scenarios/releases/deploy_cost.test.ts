/** Tests how often a deploy plans, and that its requests do not grow with the number of apps. */
import { expect } from "bun:test";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

/** Changes the service web, and returns the requests of `command` with what they read. `before` can delay one. */
async function requestsOfChange(
  shop: Shop,
  command: string,
  before?: (request: string) => Promise<unknown> | undefined,
): Promise<string[]> {
  const { cluster } = shop;
  const db = service("db", { volumes: ["data:/data"] });
  const web = service("web", { expose: [80], environment: { LEVEL: `${cluster.nowMs()}` } });
  const text = `${composeFile(web, db)["compose.yaml"]}\nvolumes: {data: {}}`;
  await cluster.writeProjectFiles(projectDir, { "compose.yaml": text });
  const { http } = cluster.node;
  const requests = [] as string[];
  const fetch = http.fetch;
  http.fetch = async (port, request, peer) => {
    const { pathname, search } = new URL(request.url);
    const text = `${request.method} ${pathname}${search}`;
    const at = requests.push(text) - 1;
    await before?.(text);
    const response = await fetch.call(http, port, request, peer);
    if (request.method === "GET" && !search.includes("watch")) requests[at] += ` ${await response.clone().text()}`;
    return response;
  };
  await shop.mustRun(command);
  http.fetch = fetch;
  return requests;
}

/** Each plan has one dry run of the changed Deployment. */
const countPlans = async (...change: Parameters<typeof requestsOfChange>) =>
  (await requestsOfChange(...change)).filter((one) => /^PATCH \S+\/deployments\/web\?.*dryRun/.test(one)).length;

scenario("a deploy plans once, and again under the lock if the app has changed or the plan is old", async (shop) => {
  await requestsOfChange(shop, "deploy");
  expect(await countPlans(shop, "deploy")).toBe(1);
  const beforeLock = (work: () => Promise<unknown>) => (request: string) =>
    /^POST \S+\/shop\/leases$/.test(request) ? work() : undefined;
  const changeApp = beforeLock(() => shop.mustRun("label service web a=b -n shop"));
  expect(await countPlans(shop, "deploy", changeApp)).toBe(2);
  // Rights and quotas may have changed meanwhile.
  const stall = beforeLock(() => shop.cluster.sleep(11_000));
  expect(await countPlans(shop, "deploy", stall)).toBe(2);
  expect(await countPlans(shop, "compose up --detach")).toBe(1);
});

scenario("a deploy sends a limited number of requests, and reads nothing of another app", async (shop) => {
  await requestsOfChange(shop, "deploy --host web=shop.example.com --tls internal");
  await shop.mustRun("deploy --name neighbor --host web=neighbor.example.com --tls internal");
  const requests = await requestsOfChange(shop, "deploy");
  expect(requests.filter((one) => one.includes("neighbor")).map((one) => one.slice(0, 100))).toEqual([]);
  expect(requests.length).toBeLessThan(200);
});
