/** The command line, the deploy route and Git sources, on a simulated server. */
import { expect } from "bun:test";
import { deployPath } from "../../deploy/route/protocol.ts";
import { checkout, composeFile, configMap, scenario, service } from "./shop.test_support.ts";

scenario("stop, start and restart wait for a deploy that has the project's lock", async (shop, cluster) => {
  const job = service("init", { restart: "no", command: "sim exit 0" });
  const web = service("web", { depends_on: { init: { condition: "service_completed_successfully" } } });
  await cluster.checkOut(checkout, composeFile(job, web, service("agent", { deploy: { mode: "global" } })));
  await shop.must("compose up -d");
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
    expect(await shop.must(`compose ${command}`)).toContain("waiting for another deploy of shop");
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
});

scenario("a one-off copy of a service is a writer, and another command is not", async (shop, cluster) => {
  const file = composeFile(service("db", { volumes: ["data:/data"] }))["compose.yaml"];
  await cluster.checkOut(checkout, { "compose.yaml": `${file}\nvolumes: {data: {}}` });
  for (const command of ["up -d", "stop", "run -d db sim sleep 9999000", "start", "stop", "run -d db"])
    await shop.must(`compose ${command}`);
  for (const command of ["up -d", "start", "restart", "run -d db"])
    expect([command, (await shop.run(`compose ${command}`)).stderr]).toEqual([
      command,
      expect.stringContaining("--allow writer:db:run"),
    ]);
  await shop.must("compose run -d db sim sleep 1000");
});

scenario("run publishes no port of a service that has only internal networks", async (shop, cluster) => {
  const file = composeFile(service("db", { ports: ["5432:5432"], networks: ["back"] }))["compose.yaml"];
  await cluster.checkOut(checkout, { "compose.yaml": `${file}\nnetworks: {back: {internal: true}}` });
  for (const flag of ["-P", "-p 5433:5432"])
    expect(await shop.must(`compose run -d ${flag} db`)).toContain("no ports are published");
  expect(await shop.must("get pods -n shop -o json")).not.toContain("hostPort");
});

scenario("up -V keeps the service's address", async (shop, cluster) => {
  await cluster.checkOut(checkout, composeFile(service("db", { volumes: ["/data"] })));
  const uid = () => shop.must("get service db -n shop -o jsonpath={.metadata.uid}");
  await shop.must("compose up -d");
  const before = await uid();
  expect(await shop.must("compose up -d -V")).toContain("Volume db-data Removed");
  expect(await uid()).toBe(before);
});

scenario("the console prunes what it applied in any namespace, and nothing that is only listed", async (shop) => {
  for (const name of ["shop", "bank"]) await shop.must(`create namespace ${name}`);
  const deploy = (name: string, ...objects: string[]) =>
    shop.deploy({ "a.yaml": objects.join("\n---\n") }, { name, prune: true });
  await deploy("books", configMap("ledger", "bank"));
  await deploy("app", configMap("a"), configMap("b", "bank"), configMap("old", "bank"));
  const [record, theirs] = [
    await shop.record("default", "manifests.app"),
    await shop.record("default", "manifests.books"),
  ];
  await shop.must("delete configmap wherry-manifests.books -n default");
  const data = { "record.json": JSON.stringify({ ...record, objects: [...record.objects, ...theirs.objects] }) };
  await shop.must(`patch configmap wherry-manifests.app -n default -p ${JSON.stringify({ data })}`);
  await deploy("app", configMap("a"), configMap("b", "bank"));
  expect((await shop.must("get configmaps -n bank -o name")).match(/(?<=\/)\w+$/gm)).toEqual(["b", "ledger"]);
  expect(await deploy("app", configMap("a"), configMap("b", "bank"))).not.toMatch(/configured|deleted/);
});
