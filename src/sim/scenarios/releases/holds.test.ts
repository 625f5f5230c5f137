/** What the proxy would do with a visitor's request at each moment of a deploy. */
import { expect } from "bun:test";
import { holdsPath } from "../../../wherry_api/networking/holds.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { entryPoints } from "../verdicts/entry_points.test_support.ts";

const listen = (delayMs: number, status = 200) => `sleep ${delayMs} listen 0.0.0.0:3000 ${status}`;
const stateful = (name: string, script: string, fields = {}) =>
  service(name, { command: `sim ${script} sleep 86400000`, expose: [3000], volumes: [`${name}:/data`], ...fields });
const labels = { "traefik.http.routers.web.rule": "Host(`shop.example.com`)" };
const app = (web: string, db = listen(0)) => ({
  "compose.yaml": JSON.stringify({
    name: "shop",
    services: { ...stateful("web", web, { labels }), ...stateful("db", db) },
    volumes: { web: {}, db: {} },
  }),
});

/** Returns the phases that visitors see during `work` and the 8 s after it, and how long requests were held. */
async function watch({ cluster }: Shop, work: () => Promise<unknown>) {
  const { proxy } = cluster.node;
  const phases: string[] = [];
  let heldMs = 0;
  let isDone = false;
  const working = work()
    .then(() => cluster.sleep(8000))
    .finally(() => {
      isDone = true;
    });
  for (; !isDone; await cluster.sleep(50)) {
    const { heldServices, listeners = [] } = proxy.state?.http ?? {};
    const [endpoint] = listeners.flatMap(({ hosts }) =>
      hosts.flatMap(({ routes }) => routes[0]?.backends[0]?.endpoints ?? []),
    );
    const phase = heldServices
      ? "held"
      : String((endpoint && proxy.statusAt(endpoint.address, endpoint.port)) ?? "down");
    if (phase === "held") heldMs += 50;
    if (phase !== phases.at(-1)) phases.push(phase);
  }
  await working;
  return { phases: phases.join(" "), heldMs };
}

async function deploy(shop: Shop, files: ReturnType<typeof app>, command = "deploy") {
  await shop.cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun(command);
}

for (const entry of entryPoints.slice(2))
  scenario(`${entry.name} holds requests until the new version listens`, async (shop) => {
    await entry.deploy(shop, app(listen(0)));
    expect((await watch(shop, () => entry.deploy(shop, app(listen(2000))))).phases).toBe("200 held 200");
  });

scenario("a hold lasts from before the stop signal until the app and its database work", async (shop, cluster) => {
  await deploy(shop, app(listen(0)));
  const oldContainers = await shop.containerIds();
  cluster.node.proxy.busyServices = ["shop/web"];
  const draining = watch(shop, () => deploy(shop, app(listen(1))));
  await cluster.sleep(6000);
  expect(await shop.containerIds()).toEqual(oldContainers);
  cluster.node.proxy.busyServices = [];
  expect((await draining).phases).toBe("200 held 200");

  const warmsUp = `${listen(0, 503)} ${listen(3100)}`;
  for (const work of [
    () => deploy(shop, app(listen(3100))),
    () => deploy(shop, app(warmsUp), "compose up -d"),
    () => deploy(shop, app(warmsUp, listen(3100))),
    () => shop.mustRun("rollback shop 3"),
  ]) {
    const { phases, heldMs } = await watch(shop, work);
    expect(phases, String(work)).toBe("200 held 200");
    expect(heldMs, String(work)).toBeWithin(3100, 4100);
  }
});

scenario("no request waits for an abandoned deploy, or for an app that is stopped or broken", async (shop, cluster) => {
  await deploy(shop, app(listen(0)));
  const hold = { namespace: "shop", deployment: "web", services: ["web"] };
  expect((await watch(shop, () => cluster.post(holdsPath, hold))).phases).toBe("200 held 200");
  expect((await watch(shop, () => shop.mustRun("compose stop"))).phases).toBe("200 down");
  expect((await watch(shop, () => deploy(shop, app(listen(1))))).phases).toBe("down 200");
  expect((await watch(shop, () => deploy(shop, app("exit 1"), "compose up -d"))).phases).toBe("200 held down");
  expect((await watch(shop, () => deploy(shop, app(listen(2))))).phases).toBe("down 200");
});

scenario("the old pod of a rolling update stops only when its requests have ended", async (shop, cluster) => {
  const version = (LEVEL: string) =>
    composeFile(service("web", { labels, expose: [3000], environment: { PROJECT: "shop", LEVEL } }));
  await deploy(shop, version("0"));
  const { docker, podNetwork } = cluster.node;
  for (const [level, from, isBusy, waits] of [
    ["1", "a visitor", false, true],
    ["2", "a pod", true, true],
    ["3", "a pod", false, false],
  ] as const) {
    const peer = await shop.mustRun("get pods -n shop -o jsonpath={.items[0].status.podIP}");
    const connections = [
      { client: from === "a pod" ? peer : "192.0.2.12", clientPort: 40000, isBusy, hasAnswered: !isBusy },
    ];
    for (const { pid } of docker.sandboxes.values()) podNetwork.connectionsByPid.set(pid, connections);
    await deploy(shop, version(level), "compose up -d");
    await cluster.sleep(3000);
    expect(await shop.containerIds()).toHaveLength(waits ? 2 : 1);
    podNetwork.connectionsByPid.clear();
    await cluster.sleep(1000);
    expect(await shop.containerIds()).toHaveLength(1);
  }
});
