/**
 * Tests releases (the recorded deploys of an app) and manual rollbacks. The environment variable LEVEL shows which
 * version of a service is running. `shop.deploy` deploys as the web console does.
 */
import { expect } from "bun:test";
import { gzipSync } from "node:zlib";
import { deployPath } from "../../../additions/deploy/route/protocol.ts";
import { checkout, composeFile, configMap, image, type Shop, scenario, service } from "../shop.test_support.ts";

const withLevel = (name: string, level: string, more: object = {}) =>
  service(name, { environment: { PROJECT: "shop", SERVICE: name, LEVEL: level }, ...more });
const deployment = (level: string, namespace = "shop") =>
  JSON.stringify({
    ...{ apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "web", namespace } },
    spec: {
      selector: { matchLabels: { app: "web" } },
      template: {
        metadata: { labels: { app: "web" } },
        spec: {
          terminationGracePeriodSeconds: 1,
          containers: [
            {
              ...{ name: "web", image },
              env: Object.entries({ PROJECT: "shop", SERVICE: "web", LEVEL: level }).map(([name, value]) => ({
                name,
                value,
              })),
            },
          ],
        },
      },
    },
  });

async function up(shop: Shop, files: Record<string, string>, flags = ""): Promise<void> {
  await shop.cluster.checkOut(checkout, files);
  await shop.must(`compose up -d${flags}`);
}

scenario("a rollback restores variables and files together, and lists no secret value", async (shop, cluster) => {
  const files = (version: string) => ({
    ...composeFile(withLevel("web", "$LEVEL", { volumes: ["./site.conf:/site.conf:ro"] }), service("db")),
    ".env": `LEVEL=secret-${version}`,
    "site.conf": version,
  });
  await up(shop, files("one"));
  await up(shop, files("one"));
  await up(shop, files("two"));
  const db = (await cluster.containers("shop")).find(({ environment }) => environment.SERVICE === "db");
  await shop.must("rollback shop --dry-run");
  expect(await shop.levels()).toEqual({ web: "secret-two" });
  expect(await shop.must("rollback shop")).toContain("left as it is");
  expect(await shop.levels()).toEqual({ web: "secret-one" });
  expect(await shop.must("get configmaps,secrets -n shop -l compose.wherry.io/project -o yaml")).not.toContain("two");
  expect(await shop.containerIds()).toContain(db?.id ?? "");
  expect(await shop.outcomes()).toEqual(["3 deployed", "2 deployed", "1 deployed"]);
  const shown = ["releases shop", "releases shop 2", "releases shop -o json", "get configmaps -A -o yaml"];
  for (const command of shown) expect(await shop.must(command)).not.toContain("secret-");
  expect((await shop.run("rollback shop")).stderr).toContain("no earlier release");
  await shop.must("rollback shop 2");
  expect(await shop.levels()).toEqual({ web: "secret-two" });
  await shop.must("compose down");
  expect(await shop.must("get secrets -n shop -o name")).not.toContain("release");
});

scenario("a rollback runs the image that ran, although its tag has moved", async (shop, cluster) => {
  await up(shop, composeFile(service("web")));
  const firstId = cluster.node.engine.image(image)?.id ?? "";
  cluster.node.engine.moveTag(image);
  await shop.must("compose up -d --force-recreate");
  await cluster.sleep(15_000);
  expect(await shop.must("get configmap wherry-kept-images -n kube-system -o yaml")).toContain(firstId);
  await shop.must("rollback shop");
  expect((await cluster.containers("shop")).map((one) => cluster.node.engine.image(one.image)?.id)).toEqual([firstId]);
});

scenario("a release of one service has the other services as they ran", async (shop) => {
  await up(shop, composeFile(withLevel("web", "1"), withLevel("db", "1")));
  await up(shop, composeFile(withLevel("web", "2"), withLevel("db", "2")), " db");
  await shop.must("compose up -d web");
  await shop.must("compose up -d --force-recreate web");
  // The first rollback changes nothing, and the second one must still go further back.
  await shop.must("rollback shop");
  await shop.must("rollback shop");
  expect(await shop.levels()).toEqual({ web: "1", db: "2" });
});

scenario("a rollback stops at a hazard, and does not run an earlier migration", async (shop) => {
  const files = (level: string, volume: string) => {
    const needs = { depends_on: { migrate: { condition: "service_completed_successfully" } } };
    const migration = withLevel("migrate", level, { restart: "no", command: "sim exit 0" });
    return composeFile(migration, withLevel("db", level, { ...needs, volumes: [`./${volume}:/data`] }));
  };
  await up(shop, files("1", "old"));
  await up(shop, files("2", "new"), " --allow data:db:/data");
  const jobUid = () => shop.must("get job migrate -n shop -o jsonpath={.metadata.uid}");
  const before = await jobUid();
  expect((await shop.run("rollback shop")).stderr).toContain("--allow data:db:/data");
  expect(await shop.levels()).toEqual({ db: "2" });
  expect(await shop.must("rollback shop --allow data:db:/data")).toContain("--run-jobs");
  expect([await shop.levels(), await jobUid()]).toEqual([{ db: "1" }, before]);
});

scenario("a rollback restores the console's saved files, and Delete removes the releases", async (shop, cluster) => {
  for (const level of ["first", "second"])
    await shop.deploy({ "app.yaml": deployment(level) }, { name: "shop", namespace: "shop" });
  await shop.must("rollback shop");
  expect(await shop.levels()).toEqual({ web: "first" });
  const { data } = JSON.parse(await shop.must("get secret wherry-deploy-shop -n shop -o json"));
  expect(atob(data["request.json"])).toContain("first");
  const workloads = [{ apiVersion: "apps/v1", kind: "Deployment", name: "web" }];
  await cluster.post(`${deployPath}/remove`, { namespace: "shop", workloads, forgets: true });
  expect(await shop.must("get secrets -n shop -o name")).not.toContain("release");
});

scenario("a rollback pauses the app's source until it is resumed", async (shop, cluster) => {
  await shop.must(`source add ${await cluster.push("app", composeFile(withLevel("web", "$LEVEL")))} -e LEVEL=1`);
  await shop.must("source set app -e LEVEL=2");
  expect(await shop.must("rollback app")).toContain("wherry source resume app");
  await cluster.sleep(130_000);
  expect([await shop.levels(), (await shop.source("app")).state]).toEqual([{ web: "1" }, "Paused"]);
  await shop.must("source resume app");
  expect(await shop.levels()).toEqual({ web: "2" });
  expect(await shop.must("releases app")).toMatch(/^4 +deployed .* git +[0-9a-f]{7} /m);
});

scenario("an edited release cannot use more than an editor's rights", async (shop, cluster) => {
  await shop.must("create namespace other");
  const push = (level: string) =>
    cluster.push("shop", { "a.yaml": deployment(level), "b.yaml": configMap("far", "other") });
  await shop.must(`source add ${await push("1")} -n shop --prune --interval 24h`);
  await push("2");
  await shop.must("source sync shop");
  const patch = (object: string, data: object) => shop.must(`patch ${object} -n shop -p ${JSON.stringify({ data })}`);
  const edit = (...objects: object[]) => {
    const content = JSON.stringify({ version: 1, objects, services: [], declared: [], omitted: [] });
    return patch("secret wherry-manifests.shop.release-1", { "content.json.gz": gzipSync(content).toString("base64") });
  };
  const rbac = "rbac.authorization.k8s.io/v1";
  for (const object of [
    JSON.parse(configMap("planted", "other")),
    { apiVersion: rbac, kind: "ClusterRole", metadata: { name: "planted" } },
    { apiVersion: rbac, kind: "Role", metadata: { name: "planted" } },
    { apiVersion: "v1", kind: "ResourceQuota", metadata: { name: "planted" } },
    { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop", labels: { planted: "true" } } },
  ]) {
    await edit(object);
    expect((await shop.run("rollback shop 1")).stderr).toContain("its Secret was edited");
  }
  expect((await shop.source("shop")).state).toBe("Synced");
  await edit(JSON.parse(deployment("1")));
  await shop.must("rollback shop 1 --remove-orphans");
  await shop.must("get configmap far -n other");

  await shop.must(`source add ${await cluster.push("victim", { "c.yaml": configMap("own", "other") })} -n other`);
  const record = { ...(await shop.record("shop", "manifests.shop")), owner: { type: "source", name: "victim" } };
  await patch("configmap wherry-manifests.shop", { "record.json": JSON.stringify(record) });
  expect((await shop.run("rollback shop 2")).stderr).toContain("deploys another app");
  expect((await shop.source("victim")).state).toBe("Synced");
});

scenario("a viewer can list releases, and only an editor can roll back", async (shop) => {
  for (const level of ["1", "2"]) await up(shop, composeFile(withLevel("web", level)));
  for (const [role, user] of Object.entries({ view: "viewer", edit: "editor" }))
    await shop.must(`create rolebinding ${role} -n shop --clusterrole ${role} --user ${user}`);
  expect(await shop.must("releases shop 1 --as viewer")).toContain("the log is not shown");
  expect((await shop.run("releases shop --as stranger")).code).toBe(1);
  expect((await shop.run("rollback shop --as viewer")).code).toBe(1);
  expect(await shop.levels()).toEqual({ web: "2" });
  await shop.must("rollback shop --as editor");
  expect(await shop.levels()).toEqual({ web: "1" });
  expect(await shop.must("releases shop")).toMatch(/^3 .* editor +cli .* rollback to 1/m);
});

scenario("a rollback to a release that keeps crashing does not report success", async (shop) => {
  await up(shop, composeFile(service("web", { command: "sim sleep 2000 exit 1" })));
  await up(shop, composeFile(service("web")));
  expect((await shop.run("rollback shop --timeout 30s")).stderr).toContain("web is not ready");
});

scenario("a rollback does not run a service again that had completed", async (shop) => {
  const files = (level: string) =>
    composeFile(
      withLevel("migrate", level, { restart: undefined, command: `sim print ${level} exit 0` }),
      withLevel("web", level),
    );
  for (const level of ["one", "two"]) {
    await up(shop, files(level));
    await shop.cluster.sleep(5000);
  }
  expect(await shop.must("rollback shop")).toContain("migrate is not restored");
  expect([await shop.levels(), await shop.must("logs deployment/migrate -n shop")]).toEqual([{ web: "one" }, "two\n"]);
  await shop.must("rollback shop 1 --run-jobs");
  expect(await shop.must("logs deployment/migrate -n shop")).toBe("one\n");
});

scenario("a rollback restores a server that a later release has made exit with 0", async (shop) => {
  await up(shop, composeFile(withLevel("web", "1", { restart: undefined })));
  await up(shop, composeFile(withLevel("web", "2", { restart: undefined, command: "sim exit 0" })));
  await shop.must("rollback shop");
  expect(await shop.levels()).toEqual({ web: "1" });
});

scenario("releases do not use up a quota of Secrets", async (shop) => {
  await shop.must("create namespace shop");
  await shop.must("create quota secrets -n shop --hard secrets=10");
  for (const level of "123456") {
    await up(shop, { ...composeFile(withLevel("web", "$LEVEL")), ".env": `LEVEL=${level}` }, " -n shop");
    await shop.cluster.sleep(5000);
  }
  await shop.must("rollback shop");
  expect(await shop.levels()).toEqual({ web: "5" });
});

scenario(
  "a rollback restarts the pods whose values in a ConfigMap it changes, with their image",
  async (shop, cluster) => {
    const deploy = (data: object) => {
      const web = JSON.parse(deployment(""));
      web.spec.template.spec.containers[0].env[2] = {
        name: "LEVEL",
        valueFrom: { configMapKeyRef: { name: "web", key: "level" } },
      };
      const files = {
        "a.yaml": JSON.stringify(web),
        "b.yaml": JSON.stringify({ ...JSON.parse(configMap("web")), data }),
      };
      return shop.deploy(files, { name: "shop", namespace: "shop" });
    };
    await deploy({ level: "1" });
    await cluster.sleep(15_000);
    await deploy({ level: "2" });
    await deploy({ level: "2", unused: "3" });
    await shop.must("rollout restart deployment/web -n shop");
    expect(await shop.levels()).toEqual({ web: "2" });
    const [ids, imageId] = [await shop.containerIds(), cluster.node.engine.image(image)?.id];
    await shop.must("rollback shop");
    expect(await shop.containerIds()).toEqual(ids);
    cluster.node.engine.moveTag(image);
    await shop.must("rollback shop");
    expect(await shop.levels()).toEqual({ web: "1" });
    expect((await cluster.containers("shop")).map((one) => cluster.node.engine.image(one.image)?.id)).toEqual([
      imageId,
    ]);
  },
);

scenario("a release whose pods crash is failed until they recover, and is no default target", async (shop, cluster) => {
  const crashing = (level: string) => composeFile(withLevel("web", level, { command: "sim exit 1" }));
  await up(shop, composeFile(withLevel("web", "1")));
  await shop.deploy(crashing("2"));
  await cluster.sleep(70_000);
  expect(await shop.must("releases shop 2")).toMatch(/Outcome: +failed\nFailure: +Deployment web/);
  // Deploy the crashing files again as release 3. Release 4 replaces it before the leader has checked its health.
  await up(shop, crashing("2"));
  await up(shop, composeFile(withLevel("web", "4")));
  expect(await shop.outcomes()).toEqual(["4 deployed", "3 failed", "2 failed", "1 deployed"]);
  expect(await shop.must("rollback shop 2 --dry-run")).toContain("release 2 failed when it ran");
  await shop.must("rollback shop");
  expect(await shop.levels()).toEqual({ web: "1" });

  const pending = deployment("1", "late").replace('"image"', '"envFrom":[{"configMapRef":{"name":"web"}}],"image"');
  await shop.deploy({ "web.yaml": pending }, { name: "late", namespace: "late" });
  await cluster.sleep(70_000);
  expect(await shop.must("releases late")).toMatch(/^1 +failed/m);
  await shop.must("create configmap web -n late");
  await cluster.sleep(70_000);
  expect(await shop.must("releases late")).toMatch(/^1 +deployed/m);
});

scenario("the console starts the new pod first only in a project that it has created", async (shop) => {
  const files = (level: string) => composeFile(withLevel("web", level, { ports: ["8080:80"] }));
  const strategy = () => shop.must("get deployment web -n shop -o jsonpath={.spec.strategy.type}");
  await up(shop, files("1"));
  await shop.deploy(files("2"));
  expect(await strategy()).toBe("Recreate");
  await shop.must("compose down");
  await shop.deploy(files("1"));
  await up(shop, files("2"));
  expect([await strategy(), await shop.levels()]).toEqual(["RollingUpdate", { web: "2" }]);
  await shop.must("rollback shop");
  expect(await strategy()).toBe("RollingUpdate");
});

for (const command of ["down", "stop"])
  scenario(`a rollback does not run a service again that had completed before compose ${command}`, async (shop) => {
    const files = (level: string) =>
      composeFile(
        withLevel("migrate", level, { restart: undefined, command: `sim print ${level} exit 0` }),
        withLevel("web", level, { volumes: ["./data:/data"] }),
      );
    await up(shop, files("one"));
    await shop.cluster.sleep(5000);
    await shop.must(`compose ${command}`);
    await up(shop, files("two"));
    await shop.cluster.sleep(5000);
    expect(await shop.must("rollback shop")).toContain("migrate is not restored");
    expect(await shop.must("logs deployment/migrate -n shop")).toBe("two\n");
  });

scenario("removing a source of manifests deletes their releases", async (shop, cluster) => {
  await shop.must(`source add ${await cluster.push("shop", { "a.yaml": deployment("1") })} -n shop`);
  await shop.must("source remove shop");
  expect(await shop.must("get secrets -n shop -o name")).not.toContain("release");
  expect(await shop.levels()).toEqual({ web: "1" });
});

scenario("the releases' Secrets are deleted with the record", async (shop) => {
  await up(shop, composeFile(withLevel("web", "1")));
  await shop.must("delete configmap wherry-project.shop -n shop");
  await shop.cluster.sleep(5000);
  expect(await shop.must("get secrets -n shop -o name")).not.toContain("release");
});
