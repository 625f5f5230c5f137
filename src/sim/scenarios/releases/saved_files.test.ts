// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
/** Tests that each release keeps its files and settings, so that the app can be changed without its directory. */
import { expect } from "bun:test";
import { gunzipSync } from "node:zlib";
import { composeFile, configMap, projectDir, savedRequest, scenario, service } from "../shop.test_support.ts";

const dockerfile = (...lines: string[]) =>
  ["FROM base", "ENV PROJECT=shop SERVICE=web", "EXPOSE 80", ...lines].join("\r\n");
const environment = { PROJECT: "shop", SERVICE: "web", LEVEL: "${LEVEL:?}" };
const applyPath = "/wherry/v1/deploy/apply";

scenario(
  "a variable changes without the directory or a build, and only its service restarts",
  async (shop, cluster) => {
    const web = { build: { context: ".", args: { TOKEN: "${TOKEN:?}" } }, restart: "always", environment };
    const db = service("db", { volumes: ["./conf:/conf:ro"], hostname: "${DB_NAME}" });
    const app = { ...composeFile({ web }, db), Dockerfile: dockerfile(), "conf/a": "1", "conf/.gitkeep": "" };
    const dotEnv = "\ufeffLEVEL=1\r\nDB_NAME=db1\r\nTOKEN=for-builds\r\nOTHER=unrelated\r\n";
    const inApp = Object.entries({ ...app, ".env": dotEnv }).map(([path, text]) => [`app/${path}`, text]);
    await cluster.writeProjectFiles(projectDir, Object.fromEntries(inApp));
    await shop.mustRun("deploy app --name shop");
    const dbSpec = () => shop.mustRun("get deployment db -n shop -o jsonpath={.spec}");
    const before = await dbSpec();
    await shop.mustRun("deploy --name shop -e LEVEL=2");
    await cluster.sleep(10_000);
    expect([(await shop.levelEnvByService()).web, await dbSpec()]).toEqual(["2", before]);
    expect(cluster.node.builder.builds).toHaveLength(1);
    expect((await shop.run("deploy --name shop -e TOKEN=new")).stderr).toContain("would have to be built again");
    const request = await savedRequest(cluster);
    expect(request.files.map(({ path }: { path: string }) => path)).toContain("conf/a");
    const release = JSON.parse(await shop.mustRun("get secret wherry-project.shop.release-1 -n shop -o json"));
    const content = Buffer.from(gunzipSync(Buffer.from(release.data["content.json.gz"], "base64"))).toString();
    expect(content).not.toMatch(/for-builds|unrelated/);
    expect(await cluster.post(applyPath, { ...request, variables: { LEVEL: "3" } })).toContain('"isOk":true');
    await shop.mustRun("deploy app --name shop");
    await cluster.sleep(10_000);
    expect([(await shop.levelEnvByService()).web, await dbSpec()]).toEqual(["3", before]);
  },
);

scenario("a script deploys its current directory, unless it asks for the saved files (slow)", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { "app/Dockerfile": dockerfile(), Dockerfile: dockerfile("RUN exit 1") });
  await shop.mustRun("deploy app --name blog -n shop");
  await shop.mustRun("deploy --name blog -n shop -e LEVEL=2 --saved-files");
  expect((await savedRequest(cluster, "blog")).variables).toEqual({ LEVEL: "2" });
  expect(cluster.node.builder.builds).toHaveLength(1);
  await cluster.writeProjectFiles(projectDir, { Dockerfile: dockerfile("RUN true") });
  expect(await shop.mustRun("deploy --name blog -n shop -e LEVEL=3")).toMatch(
    /--saved-files\nDeploying blog from Dockerfile/,
  );
  expect(cluster.node.builder.builds).toHaveLength(2);
});

scenario("a Dockerfile app's flags survive a failed build, and reach the build and the pod", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { "web/Dockerfile": dockerfile("RUN exit 1") });
  const flags = "-f web/Dockerfile --build-context . --build-arg URL=u -v data:/data --port 81 -e LEVEL=1";
  expect((await shop.run(`deploy ${flags} --host shop.example.com --probe /up`)).stderr).toContain("cannot build");
  await cluster.writeProjectFiles(projectDir, { "web/Dockerfile": dockerfile() });
  await shop.mustRun("deploy -f web/Dockerfile --no-cache");
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  expect(cluster.node.builder.builds.at(-1)?.spec).toMatchObject({ args: { URL: "u" }, noCache: true });
  expect(await shop.mustRun("get deployment web -n shop -o yaml")).toMatch(
    /name: PORT\s+value: "81".*claimName: data/s,
  );
  expect(await shop.mustRun("get ingress -n shop -o yaml")).toContain("wherry.io/check: /up");
});

scenario(
  "a source takes the app's variables, passes them to .env, and needs no --tls of a removed domain (slow)",
  async (shop, cluster) => {
    const files = composeFile(
      service("web", { expose: [80], env_file: ".env", environment: { PROJECT: "shop", SERVICE: "web" } }),
    );
    await cluster.writeProjectFiles(projectDir, { ...files, ".env": "LEVEL=mine" });
    await shop.mustRun("deploy --host shop.example.com --tls internal");
    expect(await shop.mustRun("deploy --no-host -e SERVICE=other")).toContain("does not use SERVICE");
    const url = await cluster.push("shop", { ...files, ".env": "LEVEL=template" });
    await shop.mustRun(`source add ${url} --allow owner:project:shop`);
    expect(await shop.levelEnvByService()).toEqual({ web: "mine" });
    await shop.mustRun("source set shop -e LEVEL=new");
    expect(await shop.levelEnvByService()).toEqual({ web: "new" });
    const { status } = JSON.parse(await shop.mustRun("source show shop -o json"));
    expect(status.history[0]).toMatchObject({ isOk: true, release: expect.any(Number) });
    expect(await savedRequest(cluster)).toBeUndefined();
  },
);

scenario("saved files hold only what the namespace's editors may write", async (shop, cluster) => {
  const role = JSON.stringify({ apiVersion: "rbac.authorization.k8s.io/v1", kind: "Role", metadata: { name: "r" } });
  await shop.deploy({ "a.yaml": configMap("a") }, { name: "shop", namespace: "shop" });
  const request = await savedRequest(cluster);
  const edited = { ...request, files: [...request.files, { path: "b.yaml", text: role }], paths: undefined };
  expect(await cluster.post(applyPath, edited)).toContain("Role/r cannot be deployed from saved files");
  expect(await cluster.post(applyPath, { ...edited, saved: undefined })).toContain("not saved for later editing");
  expect(await savedRequest(cluster)).toBeUndefined();
});

scenario(
  "changes without the directory are applied, rejected or named, and never silently lost",
  async (shop, cluster) => {
    const web = service("web", { env_file: "app.env", environment: { ...environment, LEVEL: "${LEVEL:-default}" } });
    const admin = service("admin", { profiles: ["admin"], volumes: ["./admin:/admin"] });
    const db = service("db", { volumes: ["./data:/data"] });
    const files = { ...composeFile(web, admin, db), "app.env": "A=1", "admin/page": "text" };
    await cluster.writeProjectFiles(projectDir, files);
    await shop.mustRun("deploy -e LEVEL=debug");
    expect((await shop.run("deploy --name shop --saved-files --profile admin")).stderr).toContain(
      "no earlier deploy has read it",
    );
    expect(await shop.mustRun("deploy --name shop --saved-files -e A=2")).toContain("does not use A");
    expect(await shop.mustRun("deploy --name shop --saved-files -e LEVEL-")).not.toContain("no saved value");
    for (const files of ["--saved-files", "."])
      expect(await shop.mustRun(`deploy --name shop ${files} -e LEVEL-`)).toContain("LEVEL has no saved value");
    expect(await shop.levelEnvByService()).toEqual({ web: "default" });
    for (const flags of ["--host a.test --no-host", "--no-port --port 81", "--probe /a --no-probe", "-v a:/d -v b:/d"])
      expect(await shop.run(`deploy ${flags}`)).toMatchObject({
        code: 2,
        stderr: expect.stringContaining("contradict"),
      });
    await shop.deploy({ ...files, "app.env": "A=console" });
    expect(await shop.mustRun("deploy")).toContain("replaces app.env of release");
  },
);

scenario("wherry deploy continues what compose up began in the same directory", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web")));
  await shop.mustRun("compose up -d");
  await shop.mustRun("deploy");
});

scenario("a missing build context or an oversized file changes nothing", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { Dockerfile: dockerfile(), "large.yaml": "#".repeat(17 << 20) });
  expect((await shop.run("deploy -f large.yaml")).stderr).toContain("large.yaml is larger than 16 MiB");
  await cluster.writeProjectFiles(projectDir, { Dockerfile: dockerfile(), "large.yaml": "" });
  await shop.mustRun("deploy");
  expect((await shop.run("deploy --build-context nope -e LEVEL=1")).stderr).toContain("is not a directory");
  expect(await shop.mustRun("deploy")).not.toContain("Kept from");
  expect(await shop.releaseOutcomes()).toEqual(["1 deployed"]);
});
