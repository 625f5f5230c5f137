/** Tests a Compose project that is restored beside the original, with `--new-name`. */
import { expect } from "bun:test";
import type { ClusterPlan } from "../../data/volumes/restore/cluster/cluster_plan.ts";
import { applyPracticeChoice } from "../../server/volumes/practice.ts";
import type { SimCluster } from "../workloads/deploys/sim_cluster.ts";
import { composeFile, image, projectDir, type Shop, scenario, service } from "./shop.test_support.ts";

const files = (port: number) =>
  composeFile(
    service("web", { ports: [`${port}:80`], labels: { "traefik.http.routers.a.rule": `Host(\`p${port}.test\`)` } }),
  );
const copyTo = (name: string) => `restore /mnt/backups -n shop --new-name ${name} --no-volumes`;
const markOf = (shop: Shop, name: string) =>
  shop.mustRun(`get namespace ${name} -o jsonpath={.metadata.annotations.wherry\\.io/copy-of}`);

async function deployAndBackUp(shop: Shop, cluster: SimCluster): Promise<void> {
  await cluster.writeProjectFiles(projectDir, files(8080));
  await shop.mustRun("compose up -d");
  await shop.mustRun("backup now --to /mnt/backups");
}

scenario("a copy gets no port or domain until it is deployed, and keeps its mark", async (shop, cluster) => {
  const backendCounts = (port: number) => [
    new Set(cluster.backendsOf({ address: "node", port }).map(({ address }) => address)).size,
    cluster.backendsOf({ host: `p${port}.test` }).length,
  ];
  await deployAndBackUp(shop, cluster);
  const output = await shop.mustRun(copyTo("copy"));
  expect(output).toContain("does not get the original's published ports and domains. To publish it");
  expect(output).toContain("to the namespace copy");
  expect(output).toContain('choose "End quarantine"');
  await shop.mustRun("compose down");
  await cluster.sleep(10_000);
  expect(backendCounts(8080)).toEqual([0, 0]);
  for (const original of ["down", "up -d"]) {
    await shop.mustRun(`compose ${original}`);
    const { code, stderr } = await shop.run("compose -n copy up -d");
    expect(code).toBe(1);
    for (const address of ["8080/TCP", "p8080.test"])
      expect(stderr).toContain(`${address}, which belongs to the original`);
    expect(await shop.mustRun("get ingresses,services -n copy")).not.toMatch(/p8080|LoadBalancer/);
  }
  await shop.mustRun("compose -n copy run -d web");
  expect(await shop.mustRun("get ingresses,services -n copy")).not.toMatch(/p8080|LoadBalancer/);
  await cluster.writeProjectFiles(projectDir, files(8081));
  await shop.mustRun("compose -n copy up -d");
  await cluster.sleep(10_000);
  expect([...backendCounts(8080), ...backendCounts(8081)]).toEqual([1, 1, 1, 1]);
  await shop.mustRun("compose -n copy down");
  await shop.mustRun("compose -n copy up -d");
  expect(await markOf(shop, "copy")).toBe("shop");
});

scenario("a rollback in a copy does not publish the original's port", async (shop, cluster) => {
  await deployAndBackUp(shop, cluster);
  await shop.mustRun(copyTo("copy"));
  await shop.mustRun("compose down");
  await shop.mustRun("compose -n copy up -d --allow owner:original:8080/TCP --allow owner:original:p8080.test");
  await cluster.writeProjectFiles(projectDir, files(8081));
  await shop.mustRun("compose -n copy up -d");
  expect((await shop.run("rollback shop -n copy")).stderr).toContain("8080/TCP, which belongs to the original");
});

scenario("a copy marks an existing namespace, unless that has other Compose services", async (shop, cluster) => {
  await deployAndBackUp(shop, cluster);
  await shop.mustRun("create namespace copy");
  await shop.mustRun(copyTo("copy"));
  expect(await markOf(shop, "copy")).toBe("shop");
  await shop.mustRun("annotate namespace copy wherry.io/copy-of-");
  await shop.mustRun(copyTo("copy"));
  expect(await markOf(shop, "copy")).toBe("");
  await cluster.writeProjectFiles(projectDir, composeFile(service("app")));
  await shop.mustRun("compose -p blog up -d");
  expect(await shop.run(copyTo("blog"))).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("the namespace blog has Compose services"),
  });
});

scenario("a copy has the original's variables, but no release or saved domain to publish", async (shop, cluster) => {
  const web = (fields: object) => composeFile(service("web", { environment: { LEVEL: `\${LEVEL:?}` }, ...fields }));
  await cluster.writeProjectFiles(projectDir, web({ ports: ["8080:80"] }));
  await shop.mustRun("deploy --host web=shop.test --port 80 --tls internal -e LEVEL=1");
  await shop.mustRun("backup now --to /mnt/backups");
  await shop.mustRun(copyTo("copy"));
  expect(await shop.mustRun("get secrets -n copy -o name")).not.toContain(".release-");
  expect((await shop.run("rollback shop -n copy")).code).toBe(1);
  expect(await shop.mustRun("compose -n copy ps")).toContain("web");
  await cluster.writeProjectFiles(projectDir, web({}));
  expect(await shop.mustRun("deploy -n copy")).not.toContain("shop.test");
  expect(await shop.mustRun("get ingresses,services -n copy")).not.toMatch(/shop\.test|LoadBalancer/);
  expect(JSON.parse(await shop.mustRun("releases shop -n copy -o json")).items).toHaveLength(1);
});

scenario("a copy runs no scheduled command of the original, from its file or its flags", async (shop, cluster) => {
  const schedules = () => shop.mustRun("get cronjobs -n copy -o jsonpath={.items[*].metadata.name}");
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { "x-wherry-schedules": { a: "@daily a" } })));
  expect((await cluster.wherry(projectDir, ["deploy", "--schedule", "web/b=@daily b"], 600_000)).code).toBe(0);
  await shop.mustRun("backup now --to /mnt/backups");
  expect(await shop.mustRun(copyTo("copy"))).toContain("does not run the original's scheduled commands (web-a, web-b)");
  await shop.mustRun("compose -n copy start");
  const allow = "--allow owner:original:schedule/web-a";
  expect(await shop.run("deploy -n copy")).toMatchObject({ code: 1, stderr: expect.stringContaining(allow) });
  expect(await schedules()).toBe("");
  await shop.mustRun(`deploy -n copy ${allow}`);
  await shop.mustRun("deploy -n copy");
  expect(await schedules()).toBe("web-a");
});

scenario("a copy does not start on the original's bind mount, even if the original is down", async (_, cluster) => {
  const onNode = { host: "node", project: "shop" } as const;
  const run = (line: string) => cluster.wherry(onNode, line.split(" "), 600_000);
  const mounting = (path: string) => composeFile(service("db", { volumes: [`${path}:/data`] }));
  await cluster.writeProjectFiles(onNode, mounting("/srv/db"));
  for (const line of ["compose up -d", "backup now --to /mnt/backups"])
    expect(await run(line)).toMatchObject({ code: 0 });
  expect((await run("restore /mnt/backups -n shop --new-name copy")).stderr).toContain("/srv/db is NOT restored");
  for (const original of ["ps", "stop", "down"]) {
    expect(await run(`compose ${original}`)).toMatchObject({ code: 0 });
    for (const command of ["start", "up -d"]) {
      const { code, stderr } = await run(`compose -n copy ${command}`);
      expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining("Give it other storage") });
      expect(stderr).not.toContain("Stop that");
    }
  }
  await run("annotate namespace copy wherry.io/copy-of-");
  expect(await run("compose -n copy start")).toMatchObject({ code: 0 });
});

scenario("a copy is in quarantine and runs no CronJob until its owner ends that", async (shop, cluster) => {
  const policies = () => shop.mustRun("get networkpolicies -n copy -o name");
  const jobs = async () => (await shop.run("get jobs -n copy -o name")).stdout;
  await shop.mustRun("create namespace shop");
  await shop.mustRun(`create cronjob mail -n shop --image ${image} --schedule @hourly`);
  await shop.mustRun('patch cronjob mail -n shop -p {"spec":{"schedule":"*\\u0020*\\u0020*\\u0020*\\u0020*"}}');
  await deployAndBackUp(shop, cluster);
  expect(await shop.mustRun(copyTo("copy"))).toContain("wherry backup end-quarantine copy");
  await shop.mustRun("backup now --to /mnt/backups");
  await cluster.sleep(90_000);
  expect(await policies()).toContain("wherry-quarantine-copy");
  expect(await jobs()).toBe("");
  expect((await shop.run("status shop -n copy")).stdout).toMatch(/^Quarantine: .*end-quarantine copy$/m);
  expect((await shop.run("backup end-quarantine")).stderr).toContain("wherry backup end-quarantine copy");

  await shop.mustRun("backup end-quarantine copy");
  await cluster.sleep(35_000);
  expect(await jobs()).toContain("mail");
  // Neither the copy's own backup nor a repeated restore cuts off what may be production by now.
  await shop.mustRun("restore /mnt/backups -n copy --no-volumes");
  await shop.mustRun(copyTo("copy"));
  expect(await policies()).not.toContain("quarantine");
});

scenario("a copy's quarantine does not cut off the other pods of an existing namespace", async (shop, cluster) => {
  await deployAndBackUp(shop, cluster);
  await shop.mustRun("create namespace copy");
  await shop.mustRun(`run other -n copy --image ${image}`);
  expect(await shop.run(copyTo("copy"))).toMatchObject({ code: 1, stderr: expect.stringContaining("has other pods") });
  await shop.mustRun(`${copyTo("copy")} --no-quarantine`);
  expect(await shop.mustRun("get networkpolicies -n copy -o name")).not.toContain("quarantine");
});

scenario("a practice cluster deploys no commit until its quarantine ends", async (shop, cluster) => {
  const push = (level: string) =>
    cluster.push(
      "shop",
      composeFile(service("web", { environment: { PROJECT: "shop", SERVICE: "web", LEVEL: level } })),
    );
  await shop.mustRun(`source add ${await push("before")}`);
  await applyPracticeChoice(cluster.node.client, { isPractice: true } as ClusterPlan, "192.0.2.7");
  await push("after");
  await cluster.sleep(180_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "before" });
  expect((await shop.run("status")).stdout).toMatch(/^Alerts: +in quarantine/m);
  await shop.mustRun("backup end-quarantine");
  await cluster.sleep(90_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "after" });
});

scenario("no copy is restored into a quarantine that a node of 0.6.0 would ignore", async (shop, cluster) => {
  await deployAndBackUp(shop, cluster);
  const status = { nodeInfo: { kubeletVersion: "v1.37.0+wherry.0.6.0" } };
  await cluster.post("/api/v1/nodes", { apiVersion: "v1", kind: "Node", metadata: { name: "old" }, status });
  expect(await shop.run(copyTo("copy"))).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('node "old" runs 0.6.0, which would ignore that setting'),
  });
  expect(await shop.mustRun("get namespaces")).not.toContain("copy");
  await shop.mustRun(`${copyTo("copy")} --no-quarantine`);
});
