/** Tests that a service's new pod gets traffic only after it has answered as the old one did. */
import { expect } from "bun:test";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const host = "shop.test";

/** Each version has another migration. */
const files = (LEVEL: string, status: number, port = 80) =>
  composeFile(
    service("migrate", { restart: "no", command: `sim print ${LEVEL} exit 0` }),
    service("web", {
      command: `sim print version-${LEVEL} listen 0.0.0.0:${port} ${status}`,
      expose: [port],
      environment: { PROJECT: "shop", SERVICE: "web", LEVEL },
      depends_on: { migrate: { condition: "service_completed_successfully" } },
    }),
    service("admin", { depends_on: { web: { condition: "service_healthy" } } }),
  );

async function deploy(shop: Shop, texts: Record<string, string>, command = `deploy --host web=${host}`) {
  await shop.cluster.writeProjectFiles(projectDir, texts);
  const { code, stdout, stderr } = await shop.run(command);
  return `${stdout}${stderr}exit code ${code}`;
}

/** Returns the distinct sets of pods to which the proxy routes the domain from now on. */
function watchBackends({ cluster }: Shop): Set<string> {
  const { proxy } = cluster.node;
  const current = () => JSON.stringify(cluster.backendsOf({ host }));
  const seen = new Set([current()]);
  const apply = proxy.apply.bind(proxy);
  proxy.apply = (state) => apply(state).then(() => void seen.add(current()));
  return seen;
}

scenario("a worse version gets no visitor and is rolled back, although its migration has run", async (shop) => {
  expect(await deploy(shop, files("1", 200))).toEndWith("exit code 0");
  const backends = watchBackends(shop);
  for (const [status, timeout] of [
    [500, "5m"],
    [403, "5m"],
    [503, "20s"],
  ] as const) {
    const startMs = shop.cluster.clock.now();
    const output = await deploy(shop, files(`${status}`, status), `deploy --timeout ${timeout}`);
    expect(output).toMatch(new RegExp(`kept from visitors.*status ${status}.*Rolled back.*exit code 1$`, "s"));
    expect(shop.cluster.clock.now() - startMs).toBeLessThan(130_000);
    expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  }
  expect(backends.size).toBe(1);
  expect(await deploy(shop, files("2", 200))).toEndWith("exit code 0");
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });

  await shop.mustRun("delete pod -n shop -l app.kubernetes.io/name=web");
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  expect(await shop.mustRun("get pods -n shop -o yaml")).not.toContain("readinessGates");
});

scenario(
  "a version that fails after the gate is rolled back, because the old one served beside its migration",
  async (shop) => {
    await deploy(shop, files("1", 200));
    await deploy(shop, {
      "compose.yaml": files("2", 200)["compose.yaml"].replace(":80 200", ":80 200 sleep 55000 exit 1"),
    });
    expect(await shop.levelEnvByService()).toEqual({ web: "2" });
    await shop.cluster.sleep(80_000);
    expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  },
);

scenario("a service behind the app's own proxy is compared with its own earlier answers (slow)", async (shop) => {
  const behindProxy = (status: number) =>
    composeFile(
      service("web", { command: "sim listen 0.0.0.0:80 200", expose: [80] }),
      service("api", { command: `sim listen 0.0.0.0:90 ${status}`, expose: [90] }),
    );
  for (const status of [501, 500, 404, 200]) expect(await deploy(shop, behindProxy(status))).toEndWith("exit code 0");
  const pods = await shop.mustRun("get pods -n shop -o name");
  for (const status of [500, 403])
    expect(await deploy(shop, behindProxy(status))).toMatch(
      new RegExp(`api.*kept from visitors.*status ${status}.*Rolled back`, "s"),
    );
  await shop.cluster.sleep(15_000);
  for (const pod of (await shop.mustRun("get pods -n shop -o name")).split("\n")) expect(pods).toContain(pod);
});

/** Port 9000 speaks no HTTP. The front passes on the status of the page, which the pod has on port 9001. */
const fpm = (status: number, { replicas = 1, ending = "" } = {}) =>
  composeFile(
    service("web", { command: "sim listen 0.0.0.0:80 200", expose: [80] }),
    service("app", {
      command: `sim listen 0.0.0.0:9000 0 listen 0.0.0.0:9001 ${status} ${ending}`.trim(),
      expose: [9000],
      deploy: { replicas },
    }),
  );

/** Makes the front of `fpm` answer. Returns the pages that its new connections can reach. */
function connectFront({ cluster }: Shop) {
  const { proxy } = cluster.node;
  const direct = proxy.statusAt;
  const pages = () =>
    (proxy.state?.listeners ?? [])
      .flatMap(({ endpoints }) => endpoints.filter(({ port }) => port === 9000))
      .map(({ address }) => direct(address, 9001));
  proxy.statusAt = (address, port) =>
    port === 80 ? direct(address, 80) && (pages()[0] ?? 502) : direct(address, port);
  return pages;
}

/** Returns each change of the pages that visitors can reach from now on. */
function watchPages({ cluster }: Shop, pages: () => unknown[]): string[] {
  const { proxy } = cluster.node;
  const changes = [pages().join()];
  const apply = proxy.apply.bind(proxy);
  proxy.apply = async (state) => {
    await apply(state);
    const now = pages().sort().join();
    if (!state.http?.heldServices?.length && now !== changes.at(-1)) changes.push(now);
  };
  return changes;
}

// A connection that the front kept to the old pod would be in use until that pod stops.
scenario("after a tryout, the front gets no new connection to the old pod", async (shop) => {
  const pages = connectFront(shop);
  await deploy(shop, fpm(200));
  const changes = watchPages(shop, pages);
  for (const status of [201, 202]) expect(await deploy(shop, fpm(status))).toEndWith("exit code 0");
  await shop.cluster.sleep(15_000);
  expect(changes).toEqual(["200", "201", "202"]);
  await deploy(shop, fpm(202, { replicas: 2 }));
  expect(changes.at(-1)).toBe("202,202");
});

scenario("the old pod serves again if the new one crashes just after its tryout", async (shop) => {
  const pages = connectFront(shop);
  await deploy(shop, fpm(200));
  const pods = await shop.mustRun("get pods -n shop -o name");
  const changes = watchPages(shop, pages);
  expect(await deploy(shop, fpm(201, { ending: "sleep 2000 exit 1" }))).toContain("Rolled back");
  await shop.cluster.sleep(15_000);
  expect([...changes.slice(0, 3), changes.at(-1)]).toEqual(["200", "201", "200", "200"]);
  // The new pod is ready after each restart, and must not displace the old one again.
  expect(changes).toContain("200,201");
  expect(changes.slice(2).filter((one) => !one.includes("200"))).toEqual([]);
  expect(await shop.mustRun("get pods -n shop -o name")).toBe(pods);
});

scenario("a tryout leaves all replicas of a service in use", async (shop) => {
  const pages = connectFront(shop);
  await deploy(shop, fpm(200, { replicas: 2 }));
  const changes = watchPages(shop, pages);
  expect(await deploy(shop, fpm(201, { replicas: 2 }))).toEndWith("exit code 0");
  await shop.cluster.sleep(15_000);
  expect(changes.filter((one) => !one.includes(","))).toEqual([]);
  expect(changes.at(-1)).toBe("201,201");
});

scenario(
  "a service that speaks no HTTP replaces the old one only if the domain answers through it (slow)",
  async (shop) => {
    const { cluster } = shop;
    const { proxy } = cluster.node;
    const direct = proxy.statusAt;
    const pages = connectFront(shop);
    expect(await deploy(shop, fpm(200))).toEndWith("exit code 0");

    const seen = new Set();
    const apply = proxy.apply.bind(proxy);
    const observe = () => (proxy.state?.http?.heldServices?.length ? "held" : pages().sort().join() || "down");
    proxy.apply = (state) => apply(state).then(() => void seen.add(observe()));
    expect(await deploy(shop, fpm(500))).toMatch(/app.*kept from visitors.*through it.*status 500.*Rolled back/s);
    expect([...seen].sort()).toEqual(["200", "held"]);
    expect(await deploy(shop, fpm(201))).toEndWith("exit code 0");
    await cluster.sleep(15_000);
    expect([observe(), seen.has("down")]).toEqual(["201", false]);

    // A front that keeps its connection stays with one pod, until that pod's node closes it.
    const { docker, podNetwork } = cluster.node;
    const addresses = () =>
      (proxy.state?.listeners ?? []).flatMap(({ endpoints }) => endpoints.filter(({ port }) => port === 9000));
    const pidAt = (address: string) =>
      [...docker.sandboxes.values()].find(({ config }) =>
        podNetwork.addressByPodUid.get(config.pod.uid)?.startsWith(`${address}/`),
      )?.pid ?? 0;
    let kept = "";
    proxy.statusAt = (address, port) => {
      if (port !== 80) return direct(address, port);
      if (!direct(kept, 9001) || !podNetwork.connectionsByPid.get(pidAt(kept))?.length) {
        kept = addresses()[0]?.address ?? "";
        podNetwork.connectionsByPid.set(pidAt(kept), [
          { client: address, clientPort: 40000, isBusy: true, hasAnswered: true },
        ]);
      }
      return direct(kept, 9001) ?? 502;
    };
    const keptPages = new Set();
    proxy.apply = async (state) => {
      await apply(state);
      if (!state.http?.heldServices?.length && podNetwork.connectionsByPid.get(pidAt(kept))?.length)
        keptPages.add(direct(kept, 9001));
    };
    expect(await deploy(shop, fpm(500))).toMatch(/kept from visitors.*through it.*status 500.*Rolled back/s);
    expect([...keptPages]).toEqual([201]);
    expect(await deploy(shop, fpm(202))).toEndWith("exit code 0");

    // If a connection to a refused pod stays open, the failing domain must not make that pod count as a repair.
    await cluster.sleep(70_000);
    const good = addresses()[0]?.address ?? "";
    const close = podNetwork.closeConnections.bind(podNetwork);
    podNetwork.closeConnections = async (pid, connections) =>
      pid === pidAt(good) ? close(pid, connections) : undefined;
    expect(await deploy(shop, fpm(500))).toContain("Rolled back");
    expect(direct(good, 9001)).toBe(202);
  },
);

scenario("deploy --wait fails for a Git app that crashes after it has served", async (shop, cluster) => {
  const push = (command: string) => cluster.push("shop", composeFile(service("worker", { command })));
  await cluster.writeProjectFiles(projectDir, { "notes.txt": "" });
  await shop.mustRun(`source add ${await push("sim print one")}`);
  await cluster.sleep(70_000);
  await push("sim sleep 8000 exit 1");
  const { code, stderr } = await shop.run("deploy --name shop --pull --wait");
  expect(`${stderr}exit code ${code}`).toMatch(/rolled back.*exit code 1$/is);
  await push("sim print two");
  await shop.mustRun("deploy --name shop --pull --wait");
  expect(await shop.mustRun("releases shop -o json")).not.toContain('"onTrial"');
});

scenario("a bad version is kept out even if the old one was failing when the deploy began", async (shop) => {
  const { proxy } = shop.cluster.node;
  const version = (command: string) => composeFile(service("web", { command, expose: [80] }));
  await deploy(shop, version("sim listen 0.0.0.0:80 200"));
  await shop.cluster.sleep(70_000);
  const backends = watchBackends(shop);
  const direct = proxy.statusAt;
  const untilMs = shop.cluster.clock.now() + 10_000;
  proxy.statusAt = (address, port) =>
    direct(address, port) && (shop.cluster.clock.now() < untilMs ? 500 : direct(address, port));
  expect(await deploy(shop, version("sim sleep 20000 listen 0.0.0.0:80 500"))).toContain("Rolled back");
  expect(backends.size).toBe(1);
});

scenario("a worse commit gets no visitor", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("shop", files("1", 200))} --host web=${host}`);
  const backends = watchBackends(shop);
  await cluster.push("shop", files("2", 500));
  await shop.run("source sync shop");
  await cluster.sleep(70_000);
  expect(await shop.mustRun("source show shop")).toContain("rolled back to release 1");
  expect(backends.size).toBe(1);
});

scenario("without a rollback, the old pod serves across a restart of the server, and `why` explains", async (shop) => {
  await deploy(shop, files("1", 200));
  const backends = watchBackends(shop);
  expect(await deploy(shop, files("2", 500), "compose up -d")).toContain("status 500");
  await shop.cluster.restartServer();
  await shop.cluster.sleep(120_000);
  expect(backends.size).toBe(1);
  expect((await shop.run("why web -n shop")).stdout).toContain("kept from visitors");
  expect((await shop.run("why shop")).stdout).toMatch(/Last log lines of web in the new version\n +version-2/);
  expect(await deploy(shop, files("2", 500), "deploy --no-probe")).toEndWith("exit code 0");
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
});

scenario("a new version need not answer on a port or a domain that its deploy replaces (slow)", async (shop) => {
  await deploy(shop, files("1", 200));
  expect(await deploy(shop, files("2", 200, 81))).toEndWith("exit code 0");
  // The gate lets this version through, and the trial then finds that the new domain has no page either.
  const rejecting = await deploy(shop, files("3", 400, 81), "deploy --host web=other.test");
  expect(rejecting).toMatch(/other.test answers with status 400.*Rolled back/s);
  const moved = await deploy(shop, files("4", 500, 81), `deploy --host web=other.test --redirect ${host}=other.test`);
  expect(moved).toContain("Rolled back");
});

scenario("a first deploy that answers 400 is warned of, until another path is checked", async (shop) => {
  const warning = /shop.test answers with status 400.*ALLOWED_HOSTS.*--probe/;
  const deployed = await deploy(shop, files("1", 400), `deploy --host web=${host} --tls internal`);
  expect(deployed).toMatch(warning);
  expect(deployed).toEndWith("exit code 0");
  expect(await shop.mustRun("status")).toMatch(warning);
  expect(await deploy(shop, files("1", 400), "deploy --no-probe")).not.toContain("400");
  expect(await shop.mustRun("status")).not.toMatch(warning);
});
