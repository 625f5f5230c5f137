/** Tests who reaches a published port, across entry points, rollbacks and what an earlier release has left. */
import { expect } from "bun:test";
import type { Finding } from "../../../health/diagnosis/finding.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

// A hash, because bcryptjs reads the real clock, which the simulator forbids.
const login = `ann:$2b$10$${"a".repeat(53)}`;
const site = composeFile(service("web", { ports: ["3000:80"] }));
const database = (port = "5432:5432", level = "1") => {
  const environment = { PROJECT: "shop", SERVICE: "db", LEVEL: level, OTHER: "$OTHER" };
  return composeFile(service("db", { ports: [port], command: "sim listen 0.0.0.0:5432 200", environment }));
};

/** Says whether the proxy serves the port to every host, or only at 127.0.0.1. */
async function reachOf({ cluster }: Shop, port: number): Promise<string> {
  await cluster.sleep(2000);
  const addresses = (cluster.node.proxy.state?.listeners ?? [])
    .filter(({ key, frontend }) => frontend.port === port && /\/(at\/.*|local|node)$/.test(key))
    .map(({ frontend }) => (frontend.type === "clusterIP" ? frontend.address : "all"));
  if (addresses.length === 0) return "nobody";
  return addresses.every((address) => address === "127.0.0.1") ? "server" : "everyone";
}

async function openPortFindings(shop: Shop): Promise<Finding[]> {
  const { appProblems }: { appProblems: Finding[] } = JSON.parse((await shop.run("status -o json")).stdout);
  return appProblems.filter(({ id }) => id === "PortOpen");
}

/** Leaves the Service as an earlier release has. */
const removeMarks = (shop: Shop, name: string) =>
  shop.mustRun(`annotate service ${name}-published -n shop wherry.io/local-ports- wherry.io/bypassed-protections-`);

scenario("a password closes the port with no restart, and no rollback reopens it", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, site);
  await shop.mustRun("deploy --host a.test --tls internal");
  expect(await reachOf(shop, 3000)).toBe("everyone");
  const containers = await shop.containerIds();
  const output = await shop.mustRun(`deploy --name shop --saved-files --password ${login}`);
  expect(output).toContain("leads around the password");
  expect(output).toContain("127.0.0.1:3000");
  expect(await reachOf(shop, 3000)).toBe("server");
  expect(await shop.mustRun("status shop")).toContain("127.0.0.1:3000/tcp");
  expect(await shop.mustRun("compose port web 80")).toContain("127.0.0.1:3000");
  expect(await shop.mustRun("deploy")).toContain("is up to date");
  await shop.mustRun("rollback shop 1 --allow restriction:ingress:web-routes");
  expect(await reachOf(shop, 3000)).toBe("server");
  expect(await cluster.respondingService({ host: "a.test" })).toBe("shop/web");
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { ports: ["0.0.0.0:3000:80"] })));
  await shop.mustRun("apply -f compose.yaml --allow restriction:ingress:web-routes");
  expect(await reachOf(shop, 3000)).toBe("everyone");
  expect(await shop.containerIds()).toEqual(containers);
});

scenario(
  "a protection that is added by hand closes the port, also of an earlier release's app",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, site);
    await shop.mustRun("deploy --host a.test --tls internal");
    await removeMarks(shop, "web");
    expect(await reachOf(shop, 3000)).toBe("everyone");
    await shop.mustRun(
      "annotate ingress web-routes -n shop nginx.ingress.kubernetes.io/allowlist-source-range=10.0.0.0/8",
    );
    expect(await reachOf(shop, 3000)).toBe("server");
    await shop.mustRun("deploy");
    expect(await reachOf(shop, 3000)).toBe("server");

    // The leader does not close what was open, and already protected, when it first looked.
    await removeMarks(shop, "web");
    expect(await reachOf(shop, 3000)).toBe("everyone");
    const [finding] = await openPortFindings(shop);
    expect(finding).toMatchObject({ severity: "high", finding: expect.stringContaining("3000") });
    await shop.mustRun(finding?.command.replace(/^wherry /, "") ?? "");
    expect(await reachOf(shop, 3000)).toBe("server");
    expect(await openPortFindings(shop)).toEqual([]);
    await shop.mustRun("deploy");
  },
);

scenario("a protection that is added by hand closes a host port, and 0.0.0.0 opens it again", async (shop, cluster) => {
  const onHost = (port: object) =>
    composeFile(service("web", { ports: [{ target: 80, published: 3000, mode: "host", ...port }] }));
  const addresses = async () => {
    await cluster.sleep(20_000);
    return shop.mustRun("get pods -n shop -o jsonpath={.items[*].spec.containers[*].ports[*].hostIP}");
  };
  await cluster.writeProjectFiles(projectDir, onHost({}));
  await shop.mustRun("deploy --host a.test --tls internal");
  expect(await addresses()).not.toContain("127.0.0.1");
  await shop.mustRun(
    "annotate ingress web-routes -n shop nginx.ingress.kubernetes.io/allowlist-source-range=0.0.0.0/1,192.0.0.0/2",
  );
  expect(await addresses()).toContain("127.0.0.1");
  expect(await openPortFindings(shop)).toEqual([]);
  await cluster.writeProjectFiles(projectDir, onHost({ host_ip: "0.0.0.0" }));
  await shop.mustRun("deploy");
  expect(await addresses()).not.toContain("127.0.0.1");
});

scenario("a password closes the port to which the app's own web server passes requests", async (shop, cluster) => {
  const proxy = service("proxy", { expose: [80], volumes: ["./site.conf:/etc/nginx/conf.d/default.conf:ro"] });
  await cluster.writeProjectFiles(projectDir, {
    ...composeFile(proxy, service("web", { ports: ["3000:8000", "2222:22"] })),
    "site.conf": "server { location / { proxy_pass http://web:8000; } }",
  });
  await shop.mustRun("deploy --host proxy=a.test --tls internal");
  expect(await reachOf(shop, 3000)).toBe("everyone");
  await shop.mustRun(`deploy --name shop --saved-files --password ${login}`);
  expect(await reachOf(shop, 3000)).toBe("server");
  expect(await reachOf(shop, 2222)).toBe("everyone");
  expect(await shop.mustRun("deploy")).toContain("is up to date");
});

scenario("an inherited port stays open through env, and the owner's deploy asks once", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, database());
  await shop.mustRun("deploy -e OTHER=1");
  expect(await reachOf(shop, 5432)).toBe("server");
  await removeMarks(shop, "db");
  await shop.mustRun("env shop OTHER=2");
  await shop.mustRun("rollback shop");
  expect(await reachOf(shop, 5432)).toBe("everyone");
  const { code, stderr } = await shop.run("deploy");
  expect(code).toBe(1);
  expect(stderr).toContain("--allow in-use:ports");
  await shop.mustRun(/run "wherry (annotate [^"]*)"/.exec(stderr.replaceAll(/\s+/g, " "))?.[1] ?? "");
  await shop.mustRun("deploy");
  expect(await reachOf(shop, 5432)).toBe("everyone");
  expect(await openPortFindings(shop)).toEqual([]);
  await shop.mustRun("annotate service db-published -n shop wherry.io/public-ports-");
  await shop.mustRun("deploy --allow in-use:ports");
  expect(await reachOf(shop, 5432)).toBe("server");
});

scenario("no port is closed while a node would keep serving it", async (shop, cluster) => {
  const status = { nodeInfo: { kubeletVersion: "v1.37.0+wherry.0.6.0" } };
  await cluster.post("/api/v1/nodes", { apiVersion: "v1", kind: "Node", metadata: { name: "old" }, status });
  await shop.mustRun("create namespace shop");
  await cluster.writeProjectFiles(projectDir, database());
  expect(await shop.run("deploy -e OTHER=1")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('node "old" runs 0.6.0'),
  });
  expect(await reachOf(shop, 5432)).toBe("nobody");
});

scenario("the client sets no protection that a server or a node of 0.6.0 would ignore", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, database());
  await shop.mustRun("deploy");
  const status = { nodeInfo: { kubeletVersion: "v1.37.0+wherry.0.6.0" } };
  await cluster.post("/api/v1/nodes", { apiVersion: "v1", kind: "Node", metadata: { name: "old" }, status });
  for (const command of [
    "annotate service/db-published wherry.io/local-ports=5432/TCP --overwrite -n shop",
    "access allow shop --no-link-local",
  ])
    expect(await shop.run(command)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('node "old" runs 0.6.0, which would ignore that setting'),
    });
});

scenario("a push keeps an inherited port open, and a closed one closed", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("app", database())} -e OTHER=1`);
  expect(await reachOf(shop, 5432)).toBe("server");
  await removeMarks(shop, "db");
  await cluster.push("app", database("5432:5432", "2"));
  await shop.mustRun("source sync app");
  expect(await shop.levelEnvByService()).toEqual({ db: "2" });
  expect(await reachOf(shop, 5432)).toBe("everyone");
  const [finding] = await openPortFindings(shop);
  await shop.mustRun(finding?.command.replace(/^wherry /, "") ?? "");
  await cluster.push("app", database("5432:5432", "3"));
  await shop.mustRun("source sync app");
  expect(await reachOf(shop, 5432)).toBe("server");
});

scenario("a new domain's password closes the port only once the domain is served", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, site);
  await shop.mustRun("deploy");
  await cluster.writeProjectFiles(
    projectDir,
    composeFile(service("web", { ports: ["3000:80"], command: "sim exit 1" })),
  );
  const protect = `deploy --host a.test --tls internal --password ${login}`;
  const failed = await shop.run(protect);
  expect(failed.code).not.toBe(0);
  expect(await reachOf(shop, 3000)).toBe("everyone");
  expect(await shop.mustRun("get networkpolicy web-networks -n shop -o json")).toContain('"port": 80');

  await cluster.writeProjectFiles(projectDir, site);
  const output = await shop.mustRun(protect);
  expect(output).toContain("leads around the password");
  expect(await reachOf(shop, 3000)).toBe("server");
  // The deploy has closed it, and has not left that to the leader.
  expect(await shop.mustRun("get events -n shop")).not.toContain("PortClosed");
  expect(await shop.mustRun("deploy")).toContain("is up to date");
});

scenario("a release that fails after its new domain was served says how to reach the app", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, site);
  await shop.mustRun("deploy");
  const job = service("job", { restart: "always", command: "sim exit 1" });
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { ports: ["3000:80"] }), job));
  const { code, stdout, stderr } = await shop.run(`deploy --host a.test --tls internal --password ${login}`);
  expect(code).not.toBe(0);
  expect(await reachOf(shop, 3000)).toBe("server");
  expect(stdout + stderr).toContain("was closed before");
});

scenario("an inherited port is asked about after compose down, as two plain choices", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, database());
  await shop.mustRun("deploy -e OTHER=1");
  await removeMarks(shop, "db");
  await shop.mustRun("env shop OTHER=2");
  await shop.mustRun("compose down");
  const { code, stderr } = await shop.run("compose up -d");
  expect(code).toBe(1);
  expect(stderr).toContain("To close the ports, add: --allow in-use:ports");
  expect(stderr).not.toContain("annotate");
  expect(await shop.mustRun("compose up -d --allow in-use:ports")).not.toContain("(allowed)");
  expect(await reachOf(shop, 5432)).toBe("server");
  await shop.mustRun("compose down");
  await shop.mustRun("compose up -d");
});

scenario("a restore closes the private port of a Service that it creates", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, database());
  await shop.mustRun("deploy -e OTHER=1");
  await removeMarks(shop, "db");
  await shop.mustRun("backup now --to /mnt/backups");
  const restore = "restore /mnt/backups -n shop --no-volumes";
  expect(await shop.mustRun(restore)).not.toContain("open in the backup");
  await shop.mustRun("delete namespace shop");
  expect(await shop.mustRun(restore)).toContain("port 5432 of db is open in the backup");
  expect(await reachOf(shop, 5432)).toBe("server");
});

scenario(
  "a protection in a Middleware closes the port, on an Ingress and on an IngressRoute",
  async (shop, cluster) => {
    const create = (kind: string, name: string, spec: object) =>
      cluster.post(`/apis/traefik.io/v1alpha1/namespaces/shop/${kind.toLowerCase()}s`, {
        apiVersion: "traefik.io/v1alpha1",
        kind,
        metadata: { name },
        spec,
      });
    await cluster.writeProjectFiles(projectDir, composeFile(service("web", { ports: ["3000:80", "4000:81"] })));
    await shop.mustRun("deploy --host web:80=a.test --tls internal");
    await create("Middleware", "guard", { chain: { middlewares: [{ name: "guard" }, { name: "office" }] } });
    await shop.mustRun(
      "annotate ingress web-routes -n shop traefik.ingress.kubernetes.io/router.middlewares=shop-guard@kubernetescrd",
    );
    expect(await reachOf(shop, 3000)).toBe("everyone");
    await create("Middleware", "office", { ipAllowList: { sourceRange: ["192.0.2.0/24"] } });
    expect(await reachOf(shop, 3000)).toBe("server");
    expect(await reachOf(shop, 4000)).toBe("everyone");

    await create("Middleware", "login", { basicAuth: { secret: "users" } });
    const route = { match: "Host(`b.test`)", middlewares: [{ name: "login" }], services: [{ name: "web", port: 81 }] };
    await create("IngressRoute", "admin", { routes: [route] });
    expect(await reachOf(shop, 4000)).toBe("server");
  },
);
