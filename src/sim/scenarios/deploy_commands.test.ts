/** Tests the command line, the deploy route and Git sources on a simulated server. */

import { expect } from "bun:test";
import { deployPath } from "../../apps/deploy/protocol/protocol.ts";
import { imageVolumeKey } from "../../wherry_api/storage/image_volumes.ts";
import { imageName } from "../workloads/deploys/project.ts";
import {
  composeFile,
  configMap,
  image,
  projectDir,
  type Shop,
  savedRequest,
  scenario,
  service,
} from "./shop.test_support.ts";

scenario(
  "`compose stop`, `start` and `restart` wait for a deploy that holds the project's lock",
  async (shop, cluster) => {
    const job = service("init", { restart: "no", command: "sim exit 0" });
    const web = service("web", { depends_on: { init: { condition: "service_completed_successfully" } } });
    await cluster.writeProjectFiles(
      projectDir,
      composeFile(job, web, service("agent", { deploy: { mode: "global" } })),
    );
    await shop.mustRun("compose up -d");
    const lease = { apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata: { name: "wherry-deploy-shop" } };
    for (const [command, count] of [
      ["stop", 0],
      ["start", 2],
      ["restart", 2],
      ["restart -t 1", 2],
      ["stop -t 1", 0],
      ["up -d --no-recreate", 2],
    ] as const) {
      const before = await shop.containerIds();
      await cluster.post("/apis/coordination.k8s.io/v1/namespaces/shop/leases", lease);
      expect(await shop.mustRun(`compose ${command}`)).toContain("waiting for another deploy of shop");
      const after = await shop.containerIds();
      expect([command, after.length, after.filter((id) => before.includes(id))]).toEqual([command, count, []]);
    }
    for (const [action, count] of [
      ["stop", 0],
      ["start", 2],
    ] as const) {
      const events = await cluster.post(`${deployPath}/${action}`, { namespace: "shop", project: "shop" });
      expect([events, (await shop.containerIds()).length]).toEqual([expect.stringContaining('"isOk":true'), count]);
    }
    const before = await shop.containerIds();
    await cluster.post(`${deployPath}/start`, { namespace: "shop", project: "shop", restarts: true });
    expect((await shop.containerIds()).filter((id) => !before.includes(id))).toHaveLength(2);
  },
);

scenario(
  "a `compose run` container that runs the service's default command counts as a second writer of the service's volume",
  async (shop, cluster) => {
    const file = composeFile(service("db", { volumes: ["data:/data"] }))["compose.yaml"];
    await cluster.writeProjectFiles(projectDir, { "compose.yaml": `${file}\nvolumes: {data: {}}` });
    for (const command of ["up -d", "stop", "run -d db sim sleep 9999000", "start", "stop", "run -d db"])
      await shop.mustRun(`compose ${command}`);
    for (const command of ["up -d", "start", "restart", "run -d db"])
      expect([command, (await shop.run(`compose ${command}`)).stderr]).toEqual([
        command,
        expect.stringContaining("--allow writer:db:run"),
      ]);
    await shop.mustRun("compose run -d db sim sleep 1000");
  },
);

scenario("compose run publishes no ports of a service that has only internal networks", async (shop, cluster) => {
  const file = composeFile(service("db", { ports: ["5432:5432"], networks: ["back"] }))["compose.yaml"];
  await cluster.writeProjectFiles(projectDir, { "compose.yaml": `${file}\nnetworks: {back: {internal: true}}` });
  for (const flag of ["-P", "-p 5433:5432"])
    expect(await shop.mustRun(`compose run -d ${flag} db`)).toContain("no ports are published");
  expect(await shop.mustRun("get pods -n shop -o json")).not.toContain("hostPort");
});

scenario(
  "`compose up` and `compose start` report data loss if the Docker volume for an image's VOLUME was removed outside Wherry",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(
      projectDir,
      composeFile(service("db", { image: imageName("store:1") }), service("web")),
    );
    await shop.mustRun("compose up -d");
    for (const [stop, start] of [
      ["down", "up -d"],
      ["stop", "start"],
      ["stop", "up -d"],
    ])
      for (const isPruned of [true, false]) {
        await shop.mustRun(`compose ${stop}`);
        const { metadata } = JSON.parse(await shop.mustRun("get pv -o json")).items[0];
        const { dockerVolume } = JSON.parse(metadata.annotations[imageVolumeKey]);
        const docker = cluster.node.dockerVolumes;
        await (isPruned ? docker?.remove(dockerVolume) : docker?.ensure(dockerVolume));
        const output = await shop.mustRun(`compose ${start}`);
        expect([start, output.match(/\w+ has lost data/g)]).toEqual([start, isPruned ? ["db has lost data"] : null]);
        expect(output).not.toContain("gets its earlier");
      }
  },
);

scenario("compose up -V keeps the Service object", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("db", { volumes: ["/data"] })));
  const uid = () => shop.mustRun("get service db -n shop -o jsonpath={.metadata.uid}");
  await shop.mustRun("compose up -d");
  const before = await uid();
  expect(await shop.mustRun("compose up -d -V")).toContain("Volume db-data Removed");
  expect(await uid()).toBe(before);
});

scenario(
  "deploying app A from the web console does not prune app B's objects, even if A's deployment record was edited to list them",
  async (shop) => {
    for (const name of ["shop", "bank"]) await shop.mustRun(`create namespace ${name}`);
    const deploy = (name: string, ...objects: string[]) =>
      shop.deploy({ "a.yaml": objects.join("\n---\n") }, { name, prune: true });
    await deploy("books", configMap("ledger", "bank"));
    await deploy("app", configMap("a"), configMap("b", "bank"), configMap("old", "bank"));
    const record = await shop.deploymentRecord("default", "manifests.app");
    const otherRecord = await shop.deploymentRecord("default", "manifests.books");
    await shop.mustRun("delete configmap wherry-manifests.books -n default");
    const data = { "record.json": JSON.stringify({ ...record, objects: [...record.objects, ...otherRecord.objects] }) };
    await shop.mustRun(`patch configmap wherry-manifests.app -n default -p ${JSON.stringify({ data })}`);
    await deploy("app", configMap("a"), configMap("b", "bank"));
    expect((await shop.mustRun("get configmaps -n bank -o name")).match(/(?<=\/)\w+$/gm)).toEqual(["b", "ledger"]);
    expect(await deploy("app", configMap("a"), configMap("b", "bank"))).not.toMatch(/configured|deleted/);
  },
);

const dependsOnMigration = { depends_on: { migrate: { condition: "service_completed_successfully" } } };
const migration = (script: string) => service("migrate", { restart: "no", command: `sim ${script}` });
const webOnPort = (port: number, extraFields: object = {}) =>
  service("web", {
    ports: [`${port}:80`, "9000:90"],
    labels: { "traefik.http.routers.a.rule": `Host(\`p${port}.test\`)` },
    ...extraFields,
  });
/**
 * Returns two booleans for each port: whether the node responds on that port, and whether the matching Ingress host
 * (such as p8080.test) responds.
 */
const probePortsAndHosts = async ({ cluster }: Shop, ...ports: number[]) => {
  await cluster.sleep(5000);
  const endpoints = ports.flatMap((port) => [{ address: "node", port } as const, { host: `p${port}.test` }]);
  return Promise.all(endpoints.map(async (endpoint) => (await cluster.respondingService(endpoint)) !== undefined));
};

scenario("a new port or route never sends traffic to the service's previous version", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(migration("exit 0"), webOnPort(8080, dependsOnMigration)));
  await shop.mustRun("compose up -d");
  await shop.mustRun("annotate -n shop service/web-published ingress/web-routes added=by-hand");
  const nextVersion = webOnPort(8081, { ...dependsOnMigration, command: "sim print login" });
  await cluster.writeProjectFiles(projectDir, composeFile(migration("exit 1"), nextVersion));
  for (const _ of ["first", "again"]) {
    expect((await shop.run("compose up -d")).stderr).toContain("would publish the previous version of web");
    expect(await probePortsAndHosts(shop, 8080, 8081)).toEqual([false, false, false, false]);
    expect(await cluster.respondingService({ address: "node", port: 9000 })).toBe("shop/web");
    expect(await shop.mustRun("compose ps")).not.toContain("8081");
  }
  await cluster.writeProjectFiles(projectDir, composeFile(migration("exit 0"), nextVersion));
  await shop.mustRun("compose up -d");
  expect(await probePortsAndHosts(shop, 8080, 8081)).toEqual([false, false, true, true]);
  const getAnnotations =
    "get -n shop service/web-published ingress/web-routes -o jsonpath={.items[*].metadata.annotations.added}";
  expect(await shop.mustRun(getAnnotations)).toBe("by-hand by-hand");
});

scenario(
  "an unchanged service moves to a new port and hostname without waiting for a migration",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, composeFile(migration("exit 0"), webOnPort(8080, dependsOnMigration)));
    await shop.mustRun("compose up -d");
    await cluster.sleep(5000);
    await cluster.writeProjectFiles(
      projectDir,
      composeFile(migration("sleep 120000 exit 0"), webOnPort(8081, dependsOnMigration)),
    );
    const deploying = shop.mustRun("compose up -d");
    await cluster.sleep(5000);
    expect(await probePortsAndHosts(shop, 8080, 8081)).toEqual([false, false, true, true]);
    await deploying;
  },
);

scenario("compose run pins a container with a loopback port to this node", async (shop, cluster) => {
  const onNode = { ...projectDir, host: "node" } as const;
  await cluster.writeProjectFiles(onNode, composeFile(service("db")));
  for (const [name, port, node] of [
    ["local", "127.0.0.1:5433:5432", cluster.node.name],
    ["any", "5434:5432", undefined],
  ] as const) {
    const argv = ["compose", "run", "-d", "--name", name, "-p", port, "db"];
    expect(await cluster.wherry(onNode, argv, 600_000)).toMatchObject({ code: 0 });
    const { spec } = JSON.parse(await shop.mustRun(`get pod ${name} -n shop -o json`));
    expect(spec.nodeSelector?.["kubernetes.io/hostname"]).toBe(node);
  }
});

scenario("the console warns about an empty volume only when the volume is new", async (shop, cluster) => {
  const db = (name: string, ...volumes: string[]) => composeFile(service(name, { volumes }));
  const countEmptyWarnings = async (...volumes: string[]) =>
    (await shop.deploy(db("db", ...volumes))).split("\n").filter((event) => event.includes("empty")).length;
  expect([await countEmptyWarnings("./data:/data"), await countEmptyWarnings("./data:/data")]).toEqual([1, 0]);
  expect(await countEmptyWarnings("./data:/data", "./logs:/logs")).toBe(1);
  const files = [{ path: "compose.yaml", text: db("pg", "./data:/data", "./logs:/logs")["compose.yaml"] }];
  const preview = await cluster.post(`${deployPath}/preview`, { files });
  expect(preview).toContain("To stop db first, go back and select");
  expect(preview).not.toContain("--remove-orphans");
});

scenario(
  "manifests saved by an older Wherry version are deleted when their last workload is removed",
  async (shop, cluster) => {
    const ref = (name: string) => ({ apiVersion: "batch/v1", kind: "Job", namespace: "shop", name });
    const spec = { template: { spec: { restartPolicy: "Never", containers: [{ name: "main", image }] } } };
    const job = (name: string) => JSON.stringify({ apiVersion: "batch/v1", kind: "Job", metadata: { name }, spec });
    await shop.deploy({ "a.yaml": `${job("a")}\n---\n${job("b")}` }, { name: "tools", namespace: "shop" });
    await shop.mustRun("delete configmap wherry-manifests.tools -n shop");
    const request = { files: [{ path: "a.yaml", text: job("a") }], name: "tools" };
    await cluster.post("/api/v1/namespaces/shop/secrets", {
      metadata: { name: "wherry-deploy-tools", labels: { "wherry.io/deployed-files": "tools" } },
      stringData: { "request.json": JSON.stringify(request), "objects.json": JSON.stringify([ref("a"), ref("b")]) },
    });
    expect(await savedRequest(cluster, "tools")).toMatchObject(request);
    for (const [name, isKept] of [
      ["a", true],
      ["b", false],
    ] as const) {
      // `forgets: true` makes the removal permanent: the server deletes the saved manifests with the last workload.
      await cluster.post(`${deployPath}/remove`, { namespace: "shop", workloads: [ref(name)], forgets: true });
      expect((await shop.mustRun("get secrets -n shop")).includes("wherry-deploy-tools")).toBe(isKept);
    }
  },
);

scenario("ports with the same number can be added and removed independently", async (shop, cluster) => {
  const a = "127.0.0.1:8080:80";
  const b = "127.0.0.1:8081:80";
  const read = (target: string, path: string) => shop.mustRun(`get ${target} -n shop -o jsonpath={${path}}`);
  for (const [ports, hostPorts, protocols] of [
    [[a, "53:53"], "8080", "TCP"],
    [[a, b, "53:53", "53:53/udp"], "8080 8081", "TCP UDP"],
    [[b, "53:53/udp"], "8081", "UDP"],
    [[b, a, "53:53/udp", "53:53"], "8080 8081", "TCP UDP"],
  ] as const) {
    await cluster.writeProjectFiles(projectDir, composeFile(service("db", { ports })));
    await shop.mustRun("compose up -d");
    const actualLists = [
      await read("deployment/db", ".spec.template.spec.containers[0].ports[*].hostPort"),
      await read("service/db-published", ".spec.ports[*].protocol"),
    ];
    expect(actualLists.map((text) => text.trim().split(/\s+/).sort().join(" "))).toEqual([hostPorts, protocols]);
    const before = await shop.containerIds();
    await shop.mustRun("compose up -d");
    expect(await shop.containerIds()).toEqual(before);
  }
});
