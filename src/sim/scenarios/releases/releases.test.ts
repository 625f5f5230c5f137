/**
 * Tests releases (the recorded deploys of an app) and manual rollbacks. The environment variable LEVEL shows which
 * version of a service is running. `shop.deploy` deploys as the web console does.
 */

import { expect } from "bun:test";
import { gzipSync } from "node:zlib";
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import {
  composeFile,
  configMap,
  image,
  projectDir,
  type Shop,
  savedRequest,
  scenario,
  service,
} from "../shop.test_support.ts";

const serviceWithLevel = (name: string, level: string, more: object = {}) =>
  service(name, { environment: { PROJECT: "shop", SERVICE: name, LEVEL: level }, ...more });
const deployment = (level: string, namespace = "shop") =>
  JSON.stringify({
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: "web", namespace },
    spec: {
      selector: { matchLabels: { app: "web" } },
      template: {
        metadata: { labels: { app: "web" } },
        spec: {
          terminationGracePeriodSeconds: 1,
          containers: [
            {
              name: "web",
              image,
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

async function composeUp(shop: Shop, files: Record<string, string>, flags = ""): Promise<void> {
  await shop.cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun(`compose up -d${flags}`);
}

scenario(
  "a rollback restores variables and files together, and the release history reveals no secret values",
  async (shop, cluster) => {
    const files = (version: string) => ({
      ...composeFile(serviceWithLevel("web", "$LEVEL", { volumes: ["./site.conf:/site.conf:ro"] }), service("db")),
      ".env": `LEVEL=secret-${version}`,
      "site.conf": version,
    });
    await composeUp(shop, files("one"));
    await composeUp(shop, files("one"));
    await composeUp(shop, files("two"));
    const db = (await cluster.containers("shop")).find(({ environment }) => environment.SERVICE === "db");
    await shop.mustRun("rollback shop --dry-run");
    expect(await shop.levelEnvByService()).toEqual({ web: "secret-two" });
    expect(await shop.mustRun("rollback shop")).toContain("left as it is");
    expect(await shop.levelEnvByService()).toEqual({ web: "secret-one" });
    expect(await shop.mustRun("get configmaps,secrets -n shop -l compose.wherry.io/project -o yaml")).not.toContain(
      "two",
    );
    expect(await shop.containerIds()).toContain(db?.id ?? "");
    expect(await shop.releaseOutcomes()).toEqual(["3 deployed", "2 deployed", "1 deployed"]);
    const listingCommands = ["releases shop", "releases shop 2", "releases shop -o json", "get configmaps -A -o yaml"];
    for (const command of listingCommands) expect(await shop.mustRun(command)).not.toContain("secret-");
    expect((await shop.run("rollback shop")).stderr).toContain("no earlier release");
    expect(await shop.run("rollback shop 2")).toMatchObject({
      code: 0,
      stdout: expect.not.stringContaining("configured"),
      stderr: expect.stringContaining(" Service web Updated"),
    });
    expect(await shop.levelEnvByService()).toEqual({ web: "secret-two" });
    await shop.mustRun("compose down");
    expect(await shop.mustRun("get secrets -n shop -o name")).not.toContain("release");
  },
);

scenario(
  "a rollback restores the exact earlier image, even if its tag now points to another image",
  async (shop, cluster) => {
    await composeUp(shop, composeFile(service("web")));
    const firstId = cluster.node.docker.image(image)?.id ?? "";
    cluster.node.docker.moveTag(image);
    await shop.mustRun("compose up -d --force-recreate");
    await cluster.sleep(15_000);
    expect(await shop.mustRun("get configmap wherry-kept-images -n kube-system -o yaml")).toContain(firstId);
    await shop.mustRun("rollback shop");
    expect(await shop.mustRun("get pods -n shop -o jsonpath={..containerStatuses[*].imageID}")).toBe(
      `docker://${firstId}`,
    );
  },
);

scenario("deploying one service records the other services' running versions in the release", async (shop) => {
  await composeUp(shop, composeFile(serviceWithLevel("web", "1"), serviceWithLevel("db", "1")));
  await composeUp(shop, composeFile(serviceWithLevel("web", "2"), serviceWithLevel("db", "2")), " db");
  await shop.mustRun("compose up -d web");
  await shop.mustRun("compose up -d --force-recreate web");
  // The last two releases are identical, so the first rollback changes nothing. The second rollback must still move on
  // to the release before them.
  await shop.mustRun("rollback shop");
  await shop.mustRun("rollback shop");
  expect(await shop.levelEnvByService()).toEqual({ web: "1", db: "2" });
});

scenario(
  "a rollback needs --allow to switch a data directory, and does not rerun the earlier migration",
  async (shop) => {
    const files = (level: string, volume: string) => {
      const needs = { depends_on: { migrate: { condition: "service_completed_successfully" } } };
      const migration = serviceWithLevel("migrate", level, { restart: "no", command: "sim exit 0" });
      return composeFile(migration, serviceWithLevel("db", level, { ...needs, volumes: [`./${volume}:/data`] }));
    };
    await composeUp(shop, files("1", "old"));
    await composeUp(shop, files("2", "new"), " --allow data:db:/data");
    const jobUid = () => shop.mustRun("get job migrate -n shop -o jsonpath={.metadata.uid}");
    const before = await jobUid();
    expect((await shop.run("rollback shop")).stderr).toContain("--allow data:db:/data");
    expect(await shop.levelEnvByService()).toEqual({ db: "2" });
    expect(await shop.mustRun("rollback shop --allow data:db:/data")).toContain("--run-jobs");
    expect([await shop.levelEnvByService(), await jobUid()]).toEqual([{ db: "1" }, before]);
  },
);

scenario(
  "a rollback restores the files saved by the console, and removing the app deletes its releases",
  async (shop, cluster) => {
    for (const level of ["first", "second"])
      await shop.deploy({ "app.yaml": deployment(level) }, { name: "shop", namespace: "shop" });
    await shop.mustRun("rollback shop");
    expect(await shop.levelEnvByService()).toEqual({ web: "first" });
    expect((await savedRequest(cluster)).files[0].text).toContain("first");
    const workloads = [{ apiVersion: "apps/v1", kind: "Deployment", name: "web" }];
    await cluster.post(`${deployPath}/remove`, { namespace: "shop", workloads, forgets: true });
    expect(await shop.mustRun("get secrets -n shop -o name")).not.toContain("release");
  },
);

scenario("a rollback pauses the app's Git source until a user resumes it", async (shop, cluster) => {
  await shop.mustRun(
    `source add ${await cluster.push("app", composeFile(serviceWithLevel("web", "$LEVEL")))} -e LEVEL=1`,
  );
  await shop.mustRun("source set app -e LEVEL=2");
  expect(await shop.mustRun("rollback app")).toContain("wherry source resume app");
  await cluster.sleep(130_000);
  expect([await shop.levelEnvByService(), (await shop.gitSource("app")).state]).toEqual([{ web: "1" }, "Paused"]);
  await shop.mustRun("source resume app");
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  expect(await shop.mustRun("releases app")).toMatch(/^4 +deployed .* git +[0-9a-f]{7} /m);
});

scenario("a tampered release cannot make a rollback do more than a namespace editor may do", async (shop, cluster) => {
  await shop.mustRun("create namespace other");
  const push = (level: string) =>
    cluster.push("shop", { "a.yaml": deployment(level), "b.yaml": configMap("far", "other") });
  await shop.mustRun(`source add ${await push("1")} -n shop --prune --interval 24h`);
  await push("2");
  await shop.mustRun("source sync shop");
  const patch = (object: string, data: object) =>
    shop.mustRun(`patch ${object} -n shop -p ${JSON.stringify({ data })}`);
  const overwriteReleaseObjects = (...objects: object[]) => {
    const content = JSON.stringify({ version: 1, objects, services: [], declared: [], omitted: [] });
    return patch("secret wherry-manifests.shop.release-1", {
      "content.json.gz": gzipSync(content).toString("base64"),
    });
  };
  const rbac = "rbac.authorization.k8s.io/v1";
  for (const object of [
    JSON.parse(configMap("planted", "other")),
    { apiVersion: rbac, kind: "ClusterRole", metadata: { name: "planted" } },
    { apiVersion: rbac, kind: "Role", metadata: { name: "planted" } },
    { apiVersion: "v1", kind: "ResourceQuota", metadata: { name: "planted" } },
    { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop", labels: { planted: "true" } } },
  ]) {
    await overwriteReleaseObjects(object);
    expect((await shop.run("rollback shop 1")).stderr).toContain("its Secret was edited");
  }
  expect((await shop.gitSource("shop")).state).toBe("Synced");
  await overwriteReleaseObjects(JSON.parse(deployment("1")));
  await shop.mustRun("rollback shop 1 --remove-orphans");
  await shop.mustRun("get configmap far -n other");

  await shop.mustRun(`source add ${await cluster.push("victim", { "c.yaml": configMap("own", "other") })} -n other`);
  const record = {
    ...(await shop.deploymentRecord("shop", "manifests.shop")),
    owner: { type: "source", name: "victim" },
  };
  await patch("configmap wherry-manifests.shop", { "record.json": JSON.stringify(record) });
  expect((await shop.run("rollback shop 2")).stderr).toContain("deploys another app");
  expect((await shop.gitSource("victim")).state).toBe("Synced");
});

scenario("a viewer can list releases, and only an editor can roll back", async (shop) => {
  for (const level of ["1", "2"]) await composeUp(shop, composeFile(serviceWithLevel("web", level)));
  for (const [role, user] of Object.entries({ view: "viewer", edit: "editor" }))
    await shop.mustRun(`create rolebinding ${role} -n shop --clusterrole ${role} --user ${user}`);
  expect(await shop.mustRun("releases shop 1 --as viewer")).toContain("the log is not shown");
  expect((await shop.run("releases shop --as stranger")).code).toBe(1);
  expect((await shop.run("rollback shop --as viewer")).code).toBe(1);
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  await shop.mustRun("rollback shop --as editor");
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  expect(await shop.mustRun("releases shop")).toMatch(/^3 .* editor +cli .* rollback to 1/m);
});

scenario("a rollback to a release that keeps crashing does not report success", async (shop) => {
  await composeUp(shop, composeFile(service("web", { command: "sim sleep 2000 exit 1" })));
  await composeUp(shop, composeFile(service("web")));
  expect((await shop.run("rollback shop --timeout 30s")).stderr).toMatch(/does not serve.*web.*keeps crashing/);
});

scenario("a rollback does not rerun a completed one-shot service", async (shop) => {
  const files = (level: string) =>
    composeFile(
      serviceWithLevel("migrate", level, { restart: undefined, command: `sim print ${level} exit 0` }),
      serviceWithLevel("web", level),
    );
  for (const level of ["one", "two"]) {
    await composeUp(shop, files(level));
    await shop.cluster.sleep(5000);
  }
  expect(await shop.mustRun("rollback shop")).toContain("migrate is not restored");
  expect([await shop.levelEnvByService(), await shop.mustRun("logs deployment/migrate -n shop")]).toEqual([
    { web: "one" },
    "two\n",
  ]);
  await shop.mustRun("rollback shop 1 --run-jobs");
  expect(await shop.mustRun("logs deployment/migrate -n shop")).toBe("one\n");
});

scenario("a rollback restores a long-running service even if its newer version exited with code 0", async (shop) => {
  await composeUp(shop, composeFile(serviceWithLevel("web", "1", { restart: undefined })));
  await composeUp(shop, composeFile(serviceWithLevel("web", "2", { restart: undefined, command: "sim exit 0" })));
  await shop.mustRun("rollback shop");
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
});

scenario("stored releases do not exhaust the namespace's Secret quota", async (shop) => {
  await shop.mustRun("create namespace shop");
  await shop.mustRun("create quota secrets -n shop --hard secrets=10");
  for (const level of "123456") {
    await composeUp(shop, { ...composeFile(serviceWithLevel("web", "$LEVEL")), ".env": `LEVEL=${level}` }, " -n shop");
    await shop.cluster.sleep(5000);
  }
  await shop.mustRun("rollback shop");
  expect(await shop.levelEnvByService()).toEqual({ web: "5" });
});

scenario(
  "a rollback restarts pods only if a ConfigMap value that they use changes, and keeps their exact image",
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
    await shop.mustRun("rollout restart deployment/web -n shop");
    expect(await shop.levelEnvByService()).toEqual({ web: "2" });
    const ids = await shop.containerIds();
    const imageId = cluster.node.docker.image(image)?.id;
    await shop.mustRun("rollback shop");
    expect(await shop.containerIds()).toEqual(ids);
    cluster.node.docker.moveTag(image);
    await shop.mustRun("rollback shop");
    expect(await shop.levelEnvByService()).toEqual({ web: "1" });
    expect((await cluster.containers("shop")).map((one) => cluster.node.docker.image(one.image)?.id)).toEqual([
      imageId,
    ]);
  },
);

scenario(
  "a release with failing pods counts as failed until they recover, and a rollback skips it by default (slow)",
  async (shop, cluster) => {
    const crashing = (level: string) => composeFile(serviceWithLevel("web", level, { command: "sim exit 1" }));
    await composeUp(shop, composeFile(serviceWithLevel("web", "1")));
    await composeUp(shop, crashing("2"));
    await cluster.sleep(70_000);
    expect(await shop.mustRun("releases shop 2")).toMatch(/Outcome: +failed\nFailure: +service web/);
    // Deploy the crashing files again as release 3. Release 4 replaces it before the leader has checked its health.
    await composeUp(shop, crashing("2"));
    await composeUp(shop, composeFile(serviceWithLevel("web", "4")));
    await cluster.sleep(5000);
    expect(await shop.releaseOutcomes()).toEqual(["4 deployed", "3 failed", "2 failed", "1 deployed"]);
    expect(await shop.mustRun("rollback shop 2 --dry-run")).toContain("release 2 failed when it ran");
    await shop.mustRun("rollback shop");
    expect(await shop.levelEnvByService()).toEqual({ web: "1" });

    const pending = deployment("1", "late").replace('"image"', '"envFrom":[{"configMapRef":{"name":"web"}}],"image"');
    await cluster.post(`${deployPath}/apply`, {
      files: [{ path: "web.yaml", text: pending }],
      name: "late",
      namespace: "late",
    });
    expect(await shop.mustRun("releases late")).toMatch(/^1 +failed/m);
    await shop.mustRun("create configmap web -n late");
    await cluster.sleep(90_000);
    expect(await shop.mustRun("releases late")).toMatch(/^1 +deployed/m);
  },
);

scenario(
  "a new project gets rolling updates from every entry point, and an older one keeps its order (slow)",
  async (shop) => {
    const files = (level: string, more = {}) =>
      composeFile(serviceWithLevel("web", level, { ports: ["8080:80"], ...more }));
    const strategy = () => shop.mustRun("get deployment web -n shop -o jsonpath={.spec.strategy.type}");
    await composeUp(shop, files("1"));
    expect(await strategy()).toBe("RollingUpdate");
    await shop.deploy(files("2"));
    expect([await strategy(), await shop.levelEnvByService()]).toEqual(["RollingUpdate", { web: "2" }]);
    await shop.mustRun("rollback shop");
    expect(await strategy()).toBe("RollingUpdate");
    await shop.mustRun("compose down");
    // Without its record, the project is as an earlier release's `compose up` left it.
    await composeUp(shop, files("1", { deploy: { update_config: { order: "stop-first" } } }));
    await shop.mustRun("delete configmap wherry-project.shop -n shop");
    await shop.deploy(files("2"));
    expect(await strategy()).toBe("Recreate");
  },
);

for (const command of ["down", "stop"])
  scenario(`a rollback does not rerun a service that completed before compose ${command}`, async (shop) => {
    const files = (level: string) =>
      composeFile(
        serviceWithLevel("migrate", level, { restart: undefined, command: `sim print ${level} exit 0` }),
        serviceWithLevel("web", level, { volumes: ["./data:/data"] }),
      );
    await composeUp(shop, files("one"));
    await shop.cluster.sleep(5000);
    await shop.mustRun(`compose ${command}`);
    await composeUp(shop, files("two"));
    await shop.cluster.sleep(5000);
    expect(await shop.mustRun("rollback shop")).toContain("migrate is not restored");
    expect(await shop.mustRun("logs deployment/migrate -n shop")).toBe("two\n");
  });

scenario(
  "removing a Git source of plain manifests deletes its releases, but leaves the app running",
  async (shop, cluster) => {
    await shop.mustRun(`source add ${await cluster.push("shop", { "a.yaml": deployment("1") })} -n shop`);
    await shop.mustRun("source remove shop");
    expect(await shop.mustRun("get secrets -n shop -o name")).not.toContain("release");
    expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  },
);

scenario("deleting a project's record ConfigMap also deletes its release Secrets", async (shop) => {
  await composeUp(shop, composeFile(serviceWithLevel("web", "1")));
  await shop.mustRun("delete configmap wherry-project.shop -n shop");
  await shop.cluster.sleep(5000);
  expect(await shop.mustRun("get secrets -n shop -o name")).not.toContain("release");
});
