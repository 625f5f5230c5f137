/** Tests apps without a Dockerfile, from the command line, the console and Git. */
import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

const files = {
  "package.json": JSON.stringify({ scripts: { start: "node server.js" } }),
  "server.js": "",
  Procfile: "worker: node worker.js\n",
  ".gitignore": "*.log\n",
  ".env": "KEY=1",
  ".npmrc": "token",
  "debug.log": "",
};
const context = [".gitignore", "Procfile", "package.json", "server.js"].map((path) => `context/${path}`);

scenario("a directory without a Dockerfile is built, and its settings change without it", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { ...files, ".nvmrc": "22" });
  expect((await shop.run("deploy --volume data:/app")).stderr).toContain("would hide the code");
  const { stderr } = await shop.run("deploy -e VITE_URL=a -e SECRET=b");
  expect(stderr).toContain("Detected Node.js 22 with npm");
  expect(stderr.match(/has no volume, so SQLite files and uploads are lost/g)).toHaveLength(1);
  const [build] = cluster.node.builder.builds;
  expect([...(build?.files.keys() ?? [])].filter((path) => !path.endsWith("nvmrc")).sort()).toEqual(context);
  expect(build?.spec).toMatchObject({ secrets: { npmrc: btoa("token") } });
  expect(build?.spec.args).toEqual({ VITE_URL: "a" });

  await shop.mustRun("deploy --name shop --saved-files --scale worker=2 --start-command other");
  expect(await shop.mustRun("get deployment worker -n shop")).toContain("2/2");
  expect(await shop.mustRun("get deployment web -n shop -o yaml")).toContain("- other");
  expect((await shop.run("deploy --name shop --saved-files -e VITE_URL=b")).stderr).toContain("built again");

  await cluster.writeProjectFiles(projectDir, files);
  expect(await shop.mustRun("deploy --print-dockerfile")).toContain("FROM node:22-slim");
});

scenario("a front end's env file is named, but does not reach the build", async (shop, cluster) => {
  const client = { "client/package.json": "{}", "client/.env.local": "VITE_API=private" };
  await cluster.writeProjectFiles(projectDir, { ...files, ...client });
  expect((await shop.run("deploy")).stderr).toContain("lacks VITE_API. Add --env-file client/.env.local");
  expect([...(cluster.node.builder.builds[0]?.files.keys() ?? [])].join()).not.toContain(".env");
});

scenario("one note names the front end's variables in .env, without their values", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { ...files, ".env": "VITE_API=private\r\nKEY=private\r\n" });
  const { stderr } = await shop.run("deploy");
  expect(stderr.match(/\.env is not read.*/g)).toEqual([
    expect.stringContaining("lacks VITE_API. Add --env-file .env"),
  ]);
  expect(stderr).not.toContain("private");
});

scenario("the console and Git keep the version that was detected", async (shop, cluster) => {
  await shop.deploy({ ...files, ".nvmrc": "22" }, { name: "shop" });
  await shop.deploy(files, { name: "shop" });
  await shop.mustRun(
    `source add ${await cluster.push("shop", { ...files, "server.js": "1" })} --allow owner:project:shop`,
  );
  const builds = cluster.node.builder.builds.slice(1);
  expect(builds.map((build) => [...build.files.keys()].sort())).toEqual([
    context,
    [...context, "context/debug.log"].sort(),
  ]);
  for (const { spec } of builds) expect(spec.dockerfile).toContain("FROM node:22-slim");
  await cluster.writeProjectFiles(projectDir, files);
  expect(await shop.mustRun("deploy --name shop --print-compose")).toContain("worker.js");
});

scenario(
  "a Procfile beside a Dockerfile needs --procfile, and a lost Dockerfile is not replaced",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, { ...files, Dockerfile: "FROM base\n" });
    expect((await shop.run("deploy")).stderr).toContain("add --procfile");
    expect(await shop.mustRun("get deployments -n shop")).not.toContain("worker");
    await shop.mustRun("deploy --procfile");
    expect(await shop.mustRun("get deployments -n shop")).toContain("worker");
    await expect(shop.deploy(files, { name: "shop" })).rejects.toThrow("this app is built from one");
  },
);

scenario("a Procfile's release line takes a timeout, and a deleted line loses its service", async (shop, cluster) => {
  const command = JSON.stringify(["sim", "exit", "0"]);
  await cluster.writeProjectFiles(projectDir, files);
  expect((await shop.run("deploy --release-timeout 1h")).stderr).toContain("add one with --release-command");
  await cluster.writeProjectFiles(projectDir, { ...files, Procfile: `${files.Procfile}release: ${command}\n` });
  await shop.mustRun("deploy --release-timeout 1h");
  expect(await shop.mustRun("get job release -n shop -o yaml")).toContain("release-timeout: 1h");
  await shop.mustRun(`deploy --release-command ${command}`);
  await cluster.writeProjectFiles(projectDir, { ...files, Procfile: "" });
  await shop.mustRun("deploy --release-command=");
  expect(await shop.mustRun("get deployments,jobs -n shop -o name")).toBe("deployment.apps/web\n");
});

scenario("the worker of an earlier Compose file is not taken for a Procfile's", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, {
    Dockerfile: "FROM base\n",
    "compose.yaml": "services: {web: {build: .}, worker: {build: .}}",
  });
  for (const flags of ["", "-f Dockerfile", "-e A=1"]) await shop.mustRun(`deploy ${flags}`.trim());
  expect(await shop.mustRun("get deployments -n shop")).toContain("worker");
});

scenario(
  "a project in a subdirectory obeys the .gitignore above it, unless Git tracks the file",
  async (shop, cluster) => {
    const tree = {
      ".gitignore": "*.local.json\n",
      "web/package.json": files["package.json"],
      "web/a.local.json": "{}",
    };
    await cluster.writeProjectFiles(projectDir, tree);
    await shop.mustRun("deploy -f web/package.json");
    await shop.mustRun(`source add ${await cluster.push("site", tree)} --name site --path web/package.json`);
    const contexts = cluster.node.builder.builds.map((build) => [...build.files.keys()]);
    expect(contexts).toEqual([["context/package.json"], ["context/a.local.json", "context/package.json"]]);
  },
);

scenario("a development server is warned of once, also if it is set without the source code", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, files);
  const warningsOf = async (line: string) => (await shop.run(line)).stderr.match(/runs a development server/g)?.length;
  expect(await warningsOf("deploy")).toBeUndefined();
  expect(await warningsOf("deploy --name shop --saved-files --start-command nodemon")).toBe(1);
  expect(await warningsOf("deploy --name other --start-command nodemon")).toBe(1);
});

const advice = "Wherry chose Node.js 24. If the app needs another version, set it in .nvmrc";

scenario("a failed build shows its step, and the version that Wherry chose", async (shop, cluster) => {
  const broken = { "package.json": files["package.json"], "npm.fails": "" };
  await cluster.writeProjectFiles(projectDir, broken);
  await shop.run(`source add ${await cluster.push("site", broken)} --name site`);
  const inConsole = await shop.deploy(broken, { name: "web" }).catch(String);
  for (const text of [(await shop.run("deploy")).stderr, (await shop.run("source show site")).stdout, inConsole]) {
    expect(text).toMatch(/process .*npm install.*the Dockerfile that Wherry generated(?!:)/s);
    expect(text).toContain(advice);
    expect(text).not.toContain("Dockerfile line");
  }
  await cluster.writeProjectFiles(projectDir, { ...broken, ".nvmrc": "22.3" });
  expect((await shop.run("deploy")).stderr).not.toContain("Wherry chose");
});

scenario("a build error that no version would fix does not name the version", async (shop, cluster) => {
  for (const output of ["ERROR: Invalid requirement: 'a b'", "npm error code EUSAGE", "npm error code ENOTFOUND"]) {
    await cluster.writeProjectFiles(projectDir, { "package.json": files["package.json"], "npm.fails": output });
    const { stderr } = await shop.run("deploy");
    expect(stderr).toContain(output);
    expect(stderr).not.toContain("Wherry chose");
  }
});

scenario("only a first start that fails as on another version names the version", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { ...files, Procfile: "web: sim print oops exit 1\n" });
  expect((await shop.run("deploy")).stderr).toMatch(/^(?!.*Wherry chose).*has failed/s);
  const crashing = { ...files, Procfile: "web: sim print SyntaxError exit 1\n" };
  await cluster.writeProjectFiles(projectDir, crashing);
  expect((await shop.run("deploy")).stderr).toContain(advice);
  await shop.run(`source add ${await cluster.push("site", crashing)} --name site`);
  await cluster.sleep(120_000);
  expect((await shop.run("source show site")).stdout).toContain(advice);
  await cluster.writeProjectFiles(projectDir, { ...files, Procfile: "" });
  await shop.mustRun("deploy");
  await cluster.sleep(120_000);
  await cluster.writeProjectFiles(projectDir, crashing);
  expect((await shop.run("deploy")).stderr).toMatch(/^(?!.*Wherry chose).*has failed/s);
});

scenario("a first start gets the flag that its log asks for, in place of the version", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { ...files, Procfile: "web: sim print DATABASE_URL exit 1\n" });
  const { stderr } = await shop.run("deploy");
  expect(stderr).toContain("DATABASE_URL is not set. Add a database with --with postgres");
  expect(stderr).not.toContain("Wherry chose");
  expect((await shop.run("deploy -e DATABASE_URL=elsewhere")).stderr).not.toContain("is not set");
});

scenario("a first deploy that answers 500 shows its log and the advice", async (shop, cluster) => {
  const Procfile = "web: sim print DATABASE_URL listen 0.0.0.0:3000 500\n";
  await cluster.writeProjectFiles(projectDir, { ...files, Procfile });
  const { stderr } = await shop.run("deploy --host shop.example.com --port 3000");
  expect(stderr).toMatch(/warning: .*status 500\. Last log lines:\n +DATABASE_URL\n.*--with postgres/);
  expect(stderr).toContain("Deployed release 1");
});

scenario("a volume without a name brings no note about a Compose file", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, files);
  const { stderr } = await shop.run("deploy --dry-run --volume /data");
  expect(stderr).toContain("only the volume at /data is kept");
  expect(stderr).not.toContain("volumes_from");
});

scenario("files in subdirectories stop no first deploy", async (shop, cluster) => {
  const cases = [
    ["examples/compose.yaml", "services: {db: {image: postgres}}", "--host shop.test"],
    ["k8s/pod.yaml", "apiVersion: v1\nkind: Pod\n", ""],
    ["k8s/pod.yaml", "apiVersion: v1\nkind: Pod\n", "--name shop -e A=1"],
  ] as const;
  for (const [path, text, flags] of cases) {
    await cluster.writeProjectFiles(projectDir, { ...files, [path]: text });
    expect(await shop.mustRun(`deploy --dry-run ${flags}`.trim())).toContain("web would be built");
  }
});

scenario("an app keeps its Compose file in a subdirectory when source code appears", async (shop, cluster) => {
  const compose = { "ops/compose.yaml": Object.values(composeFile(service("api")))[0] ?? "" };
  await cluster.writeProjectFiles(projectDir, compose);
  await shop.mustRun("deploy");
  await cluster.writeProjectFiles(projectDir, { ...files, ...compose });
  expect(await shop.mustRun("deploy")).toContain("up to date");
});
