/** Tests Git sources (repositories that Wherry polls and deploys from) whose images are built in the cluster. */
import { expect } from "bun:test";
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import { SourceInspection, sourceInspectionPath } from "../../../apps/sources/definition/source.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

/** The environment variable LEVEL shows which version of the app is running. */
const dockerfile = (level: number, ...steps: string[]) =>
  ["FROM scratch", "COPY . /", `ENV PROJECT=shop SERVICE=web LEVEL=${level}`, "EXPOSE 3000", ...steps].join("\n");
const pushApp = ({ cluster }: Shop, level: number, ...steps: string[]) =>
  cluster.push("shop", { Dockerfile: dockerfile(level, ...steps) });
const builtImageNames = ({ cluster }: Shop) => cluster.node.builder.builds.map(({ spec }) => spec.name);

scenario(
  "a Dockerfile becomes an app with a domain, and is built only when its files change",
  async (shop, cluster) => {
    const url = await pushApp(shop, 1, "RUN echo compiled", "VOLUME /data");
    const output = await shop.mustRun(`source add ${url} --host shop.example.com`);
    expect(output).toContain("https://shop.example.com");
    expect(output.match(/#\d compiled/g)).toHaveLength(1);
    const before = await shop.containerIds();
    await cluster.restartServer();
    await shop.mustRun("source sync shop");
    expect(await shop.containerIds()).toEqual(before);
    expect(await cluster.respondingService({ host: "shop.example.com" })).toBe("shop/web");
    expect(await shop.mustRun("source logs shop")).toContain("compiled");
    expect(await shop.mustRun("source set shop -e LEVEL=2")).not.toContain("compiled");
    expect([await shop.levelEnvByService(), builtImageNames(shop)]).toEqual([{ web: "2" }, ["shop-web"]]);
    expect(await shop.mustRun("source sync shop --rebuild")).toContain("compiled");
    await shop.mustRun("source set shop --no-host");
    await pushApp(shop, 1, "RUN echo changed", "VOLUME /data");
    await shop.mustRun("source sync shop");
    expect(cluster.node.builder.builds.map(({ spec }) => spec.noCache)).toEqual([undefined, true, undefined]);
    expect(await shop.mustRun("source set shop --tls internal").catch(String)).toContain("applies only to a domain");
    await cluster.sleep(5000);
    expect(await cluster.respondingService({ host: "shop.example.com" })).toBeUndefined();

    cluster.git.remove(url);
    await cluster.restartServer();
    await shop.mustRun("delete pods --all -n shop");
    await cluster.sleep(30_000);
    expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  },
);

scenario(
  "a domain keeps routing to its service after a second service is added, and keeps the old port if a version with a new port crashes",
  async (shop, cluster) => {
    const web = service("web", { image: undefined, build: "." });
    const url = await cluster.push("shop", { Dockerfile: dockerfile(1), ...composeFile(web) });
    await shop.mustRun(`source add ${url} --host shop.example.com`);
    const admin = service("admin", { image: undefined, build: ".", expose: [9000] });
    await cluster.push("shop", { Dockerfile: dockerfile(1), ...composeFile(web, admin) });
    await shop.mustRun("source sync shop");
    expect(await shop.mustRun("get ingress -n shop -o jsonpath={.items[*].metadata.name}")).toBe("web-routes");

    const crashing = service("web", { image: undefined, build: ".", command: "sim exit 1" });
    await cluster.push("shop", { Dockerfile: dockerfile(1), ...composeFile(crashing) });
    await shop.run("source set shop --no-auto-rollback --port 4000 --timeout 5s");
    const backend = await shop.mustRun("get ingress web-routes -n shop -o jsonpath={..backend.service.name}");
    const slices = `get endpointslices -n shop -l kubernetes.io/service-name=${backend}`;
    expect(await shop.mustRun(`${slices} -o jsonpath={..ports[*].port}`)).toContain("3000");
    await shop.mustRun("source set shop --no-host --timeout 0");
  },
);

scenario(
  "a builder starts during the fetch only while the source builds, and is removed if unused",
  async (shop, cluster) => {
    const { builder } = cluster.node;
    const push = (web: object, level: number, notes: string) =>
      cluster.push("shop", {
        "web/Dockerfile": dockerfile(level),
        "notes.md": notes,
        ...composeFile(service("web", web)),
      });
    const countsAfter = async (...commit: Parameters<typeof push>) => {
      await push(...commit);
      await shop.mustRun("source sync shop");
      await cluster.sleep(3000);
      expect(builder.hasBuilder).toBe(false);
      return { builders: builder.startCount, builds: builder.builds.length };
    };
    const built = { image: undefined, build: "web" };
    await shop.mustRun(`source add ${await push(built, 1, "")}`);
    expect(await countsAfter(built, 2, "")).toEqual({ builders: 2, builds: 2 });
    expect(await countsAfter(built, 2, "outside the context")).toEqual({ builders: 3, builds: 2 });
    const { builders } = await countsAfter({}, 2, "");
    expect(await countsAfter({}, 3, "")).toEqual({ builders, builds: 2 });
  },
);

scenario("a sync rebuilds an image that was deleted from the node", async (shop, cluster) => {
  await shop.mustRun(`source add ${await pushApp(shop, 1)}`);
  const image = await shop.mustRun("get deployment web -n shop -o jsonpath={.spec.template.spec.containers[0].image}");
  await shop.mustRun("delete deployment web -n shop --cascade=foreground");
  await cluster.sleep(5000);
  const { docker } = cluster.node;
  expect(docker.removeImage(image)).toBe(true);
  await shop.mustRun("source sync shop");
  expect([await shop.levelEnvByService(), builtImageNames(shop).length]).toEqual([{ web: "1" }, 2]);
  await shop.mustRun("source sync shop");
});

scenario("a commit rebuilds only the services whose inputs it changes", async (shop, cluster) => {
  const builtService = (name: string) =>
    service(name, { image: undefined, build: { context: `../${name}`, args: ["KEY"] } });
  const files = {
    "deploy/compose.yaml": composeFile(builtService("web"), builtService("api"))["compose.yaml"],
    "web/Dockerfile": dockerfile(1),
    "api/Dockerfile": dockerfile(1, "ARG KEY", "RUN echo $KEY"),
    "api/.dockerignore": "*.md",
  };
  const url = await cluster.push("shop", { ...files, "web/page": "one" });
  expect(await shop.mustRun(`source add ${url} --path deploy -e KEY=hunter22`)).not.toContain("hunter22");
  const before = await shop.containerIds();
  await cluster.push("shop", { ...files, "web/page": "two", "api/README.md": "text" });
  await cluster.sleep(120_000);
  expect(builtImageNames(shop).slice(2)).toEqual(["shop-web"]);
  expect((await shop.containerIds()).filter((id) => before.includes(id))).toHaveLength(1);
  await shop.mustRun("source set shop -e KEY=other");
  expect(builtImageNames(shop)).toHaveLength(5);
});

scenario(
  "a commit whose build fails is recorded once as a failed release, and the old version keeps running",
  async (shop, cluster) => {
    await shop.mustRun(`source add ${await pushApp(shop, 1)} --interval 10s`);
    const before = await shop.containerIds();
    await pushApp(shop, 2, "RUN exit 3");
    await cluster.sleep(40_000);
    await cluster.restartServer();
    await cluster.sleep(40_000);
    expect([builtImageNames(shop).length, await shop.releaseOutcomes()]).toEqual([2, ["2 failed", "1 deployed"]]);
    expect(await shop.containerIds()).toEqual(before);
    expect((await shop.run("status")).stdout).toMatch(
      /cannot deploy the commit \w+: cannot build web: Dockerfile line 5/,
    );
    expect((await shop.run("source sync shop")).code).toBe(1);
    await pushApp(shop, 1);
    await shop.mustRun("source sync shop");
    expect([builtImageNames(shop).length, await shop.containerIds()]).toEqual([3, before]);
  },
);

scenario(
  "a build is cancelled by a newer commit or by pausing or removing the source, but not by a sync",
  async (shop, cluster) => {
    await shop.mustRun(`source add ${await pushApp(shop, 1, "RUN hang")} --interval 10s --timeout 0`);
    await cluster.sleep(5000);
    expect((await shop.run("source sync shop --timeout 5s")).stderr).toContain("RUN hang");
    expect([builtImageNames(shop).length, await shop.mustRun("source list")]).toEqual([
      1,
      expect.stringContaining("Building"),
    ]);
    await pushApp(shop, 2);
    await cluster.sleep(30_000);
    await pushApp(shop, 3, "RUN hang");
    for (const command of ["pause", "remove"]) {
      await shop.run("source resume shop --timeout 0");
      await cluster.sleep(15_000);
      expect(cluster.node.builder.hasBuilder).toBe(true);
      await shop.mustRun(`source ${command} shop`);
      await cluster.sleep(2000);
      expect(cluster.node.builder.hasBuilder).toBe(false);
    }
    expect([await shop.levelEnvByService(), await shop.releaseOutcomes()]).toEqual([{ web: "2" }, ["1 deployed"]]);
  },
);

scenario(
  "a build is retried after a server restart, and is retried with backoff if the builder crashes",
  async (shop, cluster) => {
    await shop.mustRun(`source add ${await pushApp(shop, 1, "RUN sleep 20")} --interval 24h --timeout 0`);
    await cluster.sleep(5000);
    await cluster.restartServer();
    await cluster.sleep(50_000);
    expect([await shop.levelEnvByService(), (await shop.gitSource("shop")).status.build?.attempt]).toEqual([
      { web: "1" },
      2,
    ]);
    await pushApp(shop, 2, "RUN crash");
    await shop.mustRun("source sync shop --timeout 0");
    await cluster.sleep(60_000);
    expect([(await shop.gitSource("shop")).status.build?.attempt, await shop.releaseOutcomes()]).toEqual([
      4,
      ["1 deployed"],
    ]);
  },
);

scenario("a commit whose app crashes is rolled back while the next commit is still building", async (shop, cluster) => {
  await shop.mustRun(`source add ${await pushApp(shop, 1)} --interval 5s`);
  await cluster.sleep(70_000);
  await pushApp(shop, 2, "CMD sim sleep 10000 exit 1");
  await cluster.sleep(9000);
  await pushApp(shop, 3, "RUN hang");
  await cluster.sleep(200_000);
  expect(await shop.releaseOutcomes()).toEqual(["3 deployed", "2 failed", "1 deployed"]);
  expect([await shop.levelEnvByService(), cluster.node.builder.hasBuilder]).toEqual([{ web: "1" }, true]);
});

scenario(
  "a crashing rollout is reported although the old pod is healthy, and the generated password is masked in its logs",
  async (shop, cluster) => {
    const environment = { DATABASE_URL: "postgres://shop:$SERVICE_PASSWORD_DB@db" };
    const push = (...steps: string[]) =>
      cluster.push("shop", {
        Dockerfile: dockerfile(1, ...steps),
        ...composeFile(service("web", { build: ".", expose: [3000], environment })),
      });
    await shop.mustRun(`source add ${await push()} --interval 5s`);
    const password = atob(await shop.mustRun("get secret wherry-generated-shop -n shop -o jsonpath={.data.*}"));
    const url = await push(`CMD sim print rejected-${password} exit 1`);
    // Its third crash would roll it back.
    await cluster.sleep(15_000);
    for (const command of ["status", "why web -n shop"])
      expect((await shop.run(command)).stdout).toMatch(/(degraded: a container|in shop: a pod) is failing during the/);
    cluster.git.remove(url);
    await cluster.restartServer();
    await cluster.sleep(60_000);
    expect((await shop.gitSource("shop")).status.applied?.error?.logLines).toEqual(["rejected-***"]);
  },
);

scenario(
  "approving a commit that changes a VOLUME path deploys the image that was already built",
  async (shop, cluster) => {
    await shop.mustRun(`source add ${await pushApp(shop, 1, "VOLUME /data")}`);
    await pushApp(shop, 2, "VOLUME /other");
    await shop.run("source sync shop");
    await cluster.restartServer();
    await shop.mustRun(`source approve shop ${(await shop.gitSource("shop")).status.error?.commit?.id}`);
    expect([await shop.levelEnvByService(), builtImageNames(shop).length]).toEqual([{ web: "2" }, 2]);
  },
);

scenario(
  "a source builds only while its creator has the build permission, and reading its log requires access to Secrets",
  async (shop, cluster) => {
    const grant = async (user: string, resource: string) => {
      const rules = [{ apiGroups: ["wherry"], resources: [resource], verbs: ["*"] }];
      await cluster.post("/apis/rbac.authorization.k8s.io/v1/namespaces/shop/roles", {
        metadata: { name: resource },
        rules,
      });
      await shop.mustRun(`create rolebinding ${user}-${resource} -n shop --role ${resource} --user ${user}`);
    };
    await shop.mustRun("create namespace shop");
    await shop.mustRun("create rolebinding ann -n shop --clusterrole edit --user ann");
    for (const user of ["ann", "bob"]) await grant(user, "sources");
    const add = `source add ${await pushApp(shop, 1)} -n shop --interval 10s --as ann`;
    expect((await shop.run(add)).stderr).toContain('ann cannot create resource "builds"');
    await grant("ann", "builds");
    await shop.mustRun(add);
    expect((await shop.run("source logs shop --as bob")).stderr).toContain("the right to get Secrets");
    await shop.mustRun("delete rolebinding ann-builds -n shop");
    await pushApp(shop, 2);
    await cluster.sleep(30_000);
    expect(cluster.node.builder.startCount).toBe(1);
    expect([(await shop.gitSource("shop")).status.error?.reason, builtImageNames(shop).length]).toEqual([
      "Forbidden",
      1,
    ]);
    await grant("ann", "builds");
    await cluster.sleep(60_000);
    expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  },
);

scenario(
  "inspecting a repository reports its variables and the services to build, without creating any object",
  async (shop, cluster) => {
    const files = composeFile(
      service("web", { build: "." }),
      service("db", { command: `sim print \${KEY:?}`, image: "db" }),
    );
    const url = await cluster.push("shop", { ...files, Dockerfile: dockerfile(1) });
    const inspect = async (request: object) =>
      SourceInspection.parse(JSON.parse(await cluster.post(sourceInspectionPath, { url, ...request })));
    const { problem, detected, variables } = await inspect({});
    expect([problem, detected, variables[0]?.name]).toEqual([expect.stringContaining("KEY"), "compose", "KEY"]);
    const builtServices = async (buildsNamedImages?: boolean) =>
      (await inspect({ variables: { KEY: "a" }, buildsNamedImages })).services.filter(({ isBuilt }) => isBuilt);
    expect([await builtServices(), await builtServices(false)]).toEqual([[{ name: "web", isBuilt: true }], []]);
    expect(await shop.mustRun("get namespaces,secrets -A -o name")).not.toContain("shop");
  },
);

scenario(
  "a Git source can take over an app from `wherry deploy`, and then switch it to a Compose file",
  async (shop, cluster) => {
    const Dockerfile = dockerfile(1, "VOLUME /data");
    const settings = "--host shop.example.com -e LEVEL=2";
    await cluster.writeProjectFiles(projectDir, { Dockerfile });
    await shop.mustRun(`deploy ${settings}`);
    const before = await shop.containerIds();
    const url = await cluster.push("shop", { Dockerfile });
    const { code, stderr } = await shop.run(`source add ${url}`);
    expect([code, stderr]).toEqual([1, expect.stringContaining("saved settings: --host. ")]);
    // The source takes the saved variable, so the pod stays.
    await shop.mustRun(`source add ${url} --host shop.example.com --allow owner:project:shop`);
    expect(await shop.containerIds()).toEqual(before);
    const web = service("web", { image: undefined, build: ".", environment: ["LEVEL"] });
    await cluster.push("shop", { Dockerfile, ...composeFile(web) });
    await shop.mustRun("source set shop --path compose.yaml");
    expect([await shop.levelEnvByService(), (await shop.gitSource("shop")).isDockerfileApp]).toEqual([
      { web: "2" },
      undefined,
    ]);
  },
);

scenario("a source reuses the image that an upload of the same files has built", async (shop, cluster) => {
  const files = [{ path: "Dockerfile", text: dockerfile(1) }];
  expect(await cluster.post(`${deployPath}/apply`, { name: "shop", files })).toContain('"isOk":true');
  const before = await shop.containerIds();
  await shop.mustRun(`source add ${await pushApp(shop, 1)} --allow owner:project:shop`);
  expect([builtImageNames(shop), await shop.containerIds()]).toEqual([["shop-web"], before]);
});

scenario("a node keeps the images of six releases, and none of a deleted app (slow)", async (shop, cluster) => {
  const builtImages = () => cluster.node.docker.images().filter(({ tags }) => tags[0]?.startsWith("wherry.invalid/"));
  await shop.mustRun(`source add ${await pushApp(shop, 1)}`);
  for (let level = 2; level <= 8; level++) {
    await pushApp(shop, level);
    await shop.mustRun("source sync shop");
  }
  await cluster.sleep(60_000);
  expect(builtImages()).toHaveLength(6);
  expect((await shop.run("rollback shop 1 --dry-run")).stderr).toContain("the image of web has been removed");
  await shop.mustRun("source remove shop");
  await shop.mustRun("delete namespace shop");
  await cluster.sleep(60_000);
  expect(builtImages()).toHaveLength(6);
  await shop.mustRun("delete secrets -n kube-system -l wherry.io/deletion");
  await cluster.sleep(120_000);
  expect(builtImages()).toEqual([]);
});
