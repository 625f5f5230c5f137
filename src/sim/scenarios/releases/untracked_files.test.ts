/** Tests which files that Git does not track enter a build with the owner's Dockerfile, and who is asked. */
import { expect } from "bun:test";
import type { Files } from "../../workloads/deploys/cluster.ts";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { Job } from "../access/people.test_support.ts";
import { projectDir, type Shop, scenario } from "../shop.test_support.ts";

const clone = { host: "laptop", project: "clone" } as const;

const code = (version: number, steps = "COPY . /app") => ({
  Dockerfile: `FROM base\n${steps}\nENV PROJECT=shop SERVICE=web LEVEL=${version}\nEXPOSE 80`,
  ".gitignore": ".env\ndist/\nlocal.ini\nnode_modules\n.idea\n*.log\nforced.ini\n",
  "forced.ini": "",
  "test.env": "",
});
const repository = { ".git/HEAD": "", ".git/config": "token" };

interface GitBehavior {
  /** What a rule outside of .gitignore names. */
  readonly excluded?: string;
  readonly failure?: string;
}

function useGit(cluster: SimCluster, { excluded, failure }: GitBehavior = {}): void {
  const tracked = [...Object.keys(code(0)), "compose.yaml", ".dockerignore"].join("\0");
  cluster.clientPrograms = {
    start: (_, args) => ({
      output: (async function* () {
        if (args.includes("ls-files")) yield Buffer.from(tracked);
        if (args.includes("status") && excluded !== undefined) yield Buffer.from(`!! ${excluded}\0`);
      })(),
      exited: Promise.resolve({ code: failure === undefined ? 0 : 128, stderr: failure ?? "" }),
    }),
  };
}

async function mustFail(shop: Shop, command: string): Promise<string> {
  const { code: exitCode, stderr } = await shop.run(command);
  expect(exitCode, stderr).not.toBe(0);
  return stderr;
}

const offered = (text: string) => [...text.matchAll(/add: --allow (\S+)/g)].map(([, id]) => id).sort();

/** The files of the last build other than `code`, with their texts. */
function extraFiles(cluster: SimCluster): Record<string, string> {
  const files = [...(cluster.node.builder.builds.at(-1)?.files ?? [])];
  const named = files.map(([path, text]) => [path.replace("context/", ""), text] as const);
  expect(named.map(([path]) => path)).toEqual(expect.arrayContaining(Object.keys(code(0))));
  return Object.fromEntries(named.filter(([path]) => !(path in code(0)) && !/^(compose|\.dockerignore)/.test(path)));
}

scenario(
  "an untracked env file is asked about once, and again only if a build would lose it",
  async (shop, cluster) => {
    useGit(cluster);
    const write = (files: Files) => cluster.writeProjectFiles(projectDir, { ...repository, ...files });
    const own = { ".env": "production", "api/.env.local": "local", "node_modules/lib/.env": "sample" };
    await write({ ...code(1), ...own });
    for (const command of ["deploy", "deploy --dry-run", "build"]) {
      const refusal = await mustFail(shop, command);
      expect(refusal).toMatch(/--env-file.*--build-arg/);
      expect(offered(refusal)).toEqual(["build-with:.env,api/.env.local", "build-without:.env,api/.env.local"]);
      expect(refusal).not.toMatch(/test\.env|node_modules/);
    }
    expect(await mustFail(shop, "deploy --allow build-with:.env --allow build-without:.env")).toContain(
      "Give only one",
    );
    expect(cluster.buildCount()).toBe(0);

    // A failed build keeps the answers.
    await write({ ...code(1, "COPY . /app\nRUN exit 1"), ...own });
    const failure = await mustFail(shop, "deploy --allow build-with:.env --allow build-without:api/.env.local");
    expect(failure).toMatch(/The build had no \.git\. .*"!\.git".*\n.*The build had no api\/\.env\.local/);
    await write({ ...code(1), ...own });
    await shop.mustRun("deploy");
    expect(extraFiles(cluster)).toEqual({ ".env": "production", "node_modules/lib/.env": "sample" });
    expect(await shop.mustRun("deploy")).not.toContain(".env.local");
    await shop.mustRun("env shop KEY=1");

    await write(code(2));
    expect(await mustFail(shop, "deploy")).toMatch(/last build had \.env.*--allow build-without:\.env/s);
    await write(code(2, "COPY test.env /app/"));
    await shop.mustRun("deploy");
    // The release that a rollback restores has the file.
    await shop.mustRun("rollback shop");
    await write(code(3));
    await mustFail(shop, "deploy");
    cluster.typedInput = "y\n";
    expect(await shop.mustRun("deploy")).toContain("Build without it?");
    cluster.typedInput = undefined;
    await write({ ...code(4), ".env": "development" });
    await shop.mustRun("deploy");
    expect(extraFiles(cluster)).toEqual({});
  },
);

scenario("without Git only .env counts, and only if a step may read it", async (shop, cluster) => {
  const own = { ".env": "A=1", "production.env": "" };
  const compose = { "compose.yaml": "services: {web: {build: .}}" };
  await cluster.writeProjectFiles(projectDir, { ...code(1, "COPY forced.ini /"), ...own, ...compose });
  await shop.mustRun("compose build --builder cluster");
  await cluster.writeProjectFiles(projectDir, { ...code(1), ...own, ...compose, ".dockerignore": ".env" });
  await shop.mustRun("compose build --builder cluster");
  await cluster.writeProjectFiles(projectDir, { ...code(1), ...own, ...compose });
  for (const command of ["build", "build --builder local", "up -d --build", "run --build web"])
    expect(await mustFail(shop, `compose ${command}`)).toContain("--allow build-without:.env");
  cluster.typedInput = "\n";
  await mustFail(shop, "compose build --builder cluster");
  cluster.typedInput = "n\n";
  await shop.mustRun("compose build --builder cluster");
  cluster.typedInput = undefined;
  await shop.mustRun("deploy");
  expect(extraFiles(cluster)).toEqual({ "production.env": "" });
});

scenario(".git enters a build only as a source or by an exception", async (shop, cluster) => {
  useGit(cluster);
  const built = async (files: Files) => {
    await cluster.writeProjectFiles(projectDir, { ...repository, "lib/.git": "", ...files });
    await shop.mustRun("build");
    return Object.keys(extraFiles(cluster)).sort();
  };
  expect(await built(code(1))).toEqual([]);
  expect(await built({ ...code(1), ".dockerignore": "*\n!**" })).toEqual([]);
  expect(await built(code(1, "COPY .git/HEAD /\nCOPY . /app"))).toEqual([".git/HEAD"]);
  expect(await built(code(1, "RUN --mount=source=.git,target=/g echo"))).toEqual([".git/HEAD", ".git/config"]);
  expect(await built({ ...code(1), ".dockerignore": "!.git\r\n" })).toEqual([".git/HEAD", ".git/config"]);
});

scenario("a colleague and an agent build without ignored files, and a job with them", async (shop, cluster) => {
  useGit(cluster);
  const disposable = { "node_modules/a.js": "", ".idea/a.xml": "", "debug.log": "" };
  const own = (text: string) => ({ ".env": text, "dist/app.js": text, ...disposable });
  await cluster.writeProjectFiles(projectDir, { ...repository, ...code(1), ...own("owner") });
  await shop.mustRun("deploy --allow build-with:.env");
  const job = await Job.invite(shop, "github --app shop --role deploy");
  // Without WHERRY_ACCESS, a job's token stands for a person's login.
  const colleague = async (files: Files, expectedCode: number, ...allow: string[]) => {
    await cluster.writeProjectFiles(clone, { ...repository, ...files });
    const flags = ["--token", job.secret, "--name", "shop", ...allow.flatMap((id) => ["--allow", id])];
    const result = await cluster.wherry(clone, ["deploy", ...flags], 600_000);
    expect(result.code, result.stderr).toBe(expectedCode);
    return result.stderr;
  };

  expect(offered(await colleague(code(2), 1))).toEqual(["build-without:.env,dist"]);
  expect(await colleague({ ...code(2), "dist/app.js": "ada" }, 1)).toContain(
    "To build with it, add: --allow replace:dist --allow build-without:.env\n",
  );
  const development = { ...own("ada"), "local.ini": "ada" };
  expect(offered(await colleague({ ...code(2), ...development }, 1))).toEqual([
    "build-without:.env,dist",
    "replace:.env,dist",
  ]);
  const notes = await colleague({ ...code(2), ...development }, 0, "build-without:.env", "replace:dist");
  expect(notes).toContain("the build leaves out .env, local.ini,");
  expect(notes).not.toMatch(/replaces nothing|matches no hazard/);
  expect(await colleague({ ...code(3), ...development }, 0)).not.toContain("leaves out");
  expect(extraFiles(cluster)).toEqual({ "dist/app.js": "ada" });

  await job.checkOut({ ...repository, ...code(4), ...own("job") });
  await job.mustRun("deploy");
  expect(extraFiles(cluster)).toEqual(own("job"));

  // The agent hands its question to the owner, whose command answers for it.
  await cluster.writeProjectFiles(projectDir, { ...repository, ...code(5), ...own("owner") });
  cluster.isCodingAgent = true;
  expect(offered(await mustFail(shop, "deploy"))).toContain("replace:.env,dist");
  cluster.isCodingAgent = false;
  await shop.mustRun("deploy --allow replace:.env,dist");
  cluster.isCodingAgent = true;
  await shop.mustRun("deploy");
  expect(extraFiles(cluster)).toEqual({ ".env": "owner", "dist/app.js": "owner" });
});

scenario("an upload's .env is a hazard with two answers, and its saved files never ask", async (shop, cluster) => {
  const request = (version: number, more: object = {}) => ({
    name: "shop",
    files: Object.entries({ ...code(version), ".env": "A=1" }).map(([path, text]) => ({ path, text })),
    ...more,
  });
  const hazardsOf = async (body: object) =>
    JSON.parse(await cluster.post("/wherry/v1/deploy/preview", body)).preview.hazards;
  const apply = (body: object) => cluster.post("/wherry/v1/deploy/apply", body);
  expect(await hazardsOf(request(1))).toMatchObject([{ id: "build-with:.env", alternativeId: "build-without:.env" }]);
  expect(await apply(request(1))).toContain("build-with:.env");
  expect(cluster.buildCount()).toBe(0);

  await apply(request(1, { allow: ["build-without:.env"] }));
  expect(extraFiles(cluster)).toEqual({});
  expect(await hazardsOf(request(2))).toEqual([]);
  await shop.mustRun("env shop KEY=1");
  expect(cluster.buildCount()).toBe(1);

  await apply(request(2, { allow: ["build-with:.env"], variables: { KEY: "1" } }));
  expect(extraFiles(cluster)).toEqual({ ".env": "A=1" });
  await shop.mustRun("env shop KEY=2");
  expect(cluster.buildCount()).toBe(2);
  const withoutEnv = { name: "shop", files: request(3).files.filter(({ path }) => path !== ".env") };
  expect(await hazardsOf(withoutEnv)).toContainEqual(expect.objectContaining({ id: "build-without:.env" }));
});

scenario("a source asks before it takes over an app that was built with an env file", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { ...code(1), ".env": "A=1" });
  await shop.mustRun("deploy --allow build-with:.env");
  const add = `source add ${await cluster.push("shop", code(2))} --allow owner:project:shop`;
  expect(await mustFail(shop, add)).toContain("--allow build-without:.env");
  await shop.mustRun(`${add} --allow build-without:.env`);
  await shop.mustRun("source sync shop");
  await cluster.push("shop", code(3));
  await shop.mustRun("source sync shop");
  expect(await shop.levelEnvByService()).toEqual({ web: "3" });
});

const writeCheckout = (cluster: SimCluster, files: Files) =>
  cluster.writeProjectFiles(projectDir, { ...repository, ...files });

scenario("an agent asks about what an earlier stage of an unrecorded build may have read", async (shop, cluster) => {
  useGit(cluster);
  const stages = "COPY . /app\nFROM base\nCOPY --from=0 /app/out /www";
  await writeCheckout(cluster, { ...code(1, stages), ".env": "A=1", "local.ini": "" });
  await shop.mustRun("deploy --allow build-with:.env");
  await shop.mustRun("delete configmap wherry-builds.shop -n shop");
  cluster.isCodingAgent = true;
  const refusal = await mustFail(shop, "deploy");
  expect(refusal).toContain("may have been built with .env, local.ini");
  expect(offered(refusal)).toEqual(["build-without:.env,local.ini", "replace:.env,local.ini"]);
});

scenario("after a rollback to a build with a file, an earlier answer does not drop it", async (shop, cluster) => {
  useGit(cluster);
  await writeCheckout(cluster, { ...code(1), ".env": "A=1" });
  await shop.mustRun("deploy --allow build-with:.env");
  await shop.mustRun("deploy --allow build-without:.env");
  await shop.mustRun("rollback shop");
  expect(await mustFail(shop, "deploy")).toContain("The running image was built with .env");
  await writeCheckout(cluster, code(2));
  expect(await mustFail(shop, "deploy")).toContain("last build had .env");
});

scenario("a file of --env-file stays an env file, and the owner can leave out any path", async (shop, cluster) => {
  useGit(cluster);
  const own = { "env.production": "A=1", "local.ini": "" };
  await writeCheckout(cluster, { ...code(1, "COPY forced.ini /"), ...own });
  await shop.mustRun("deploy --env-file env.production");
  await writeCheckout(cluster, { ...code(2), ...own });
  expect(offered(await mustFail(shop, "deploy"))).toContain("build-without:env.production");
  await shop.mustRun("deploy --allow build-without:env.production,local.ini");
  await writeCheckout(cluster, { ...code(3), ...own });
  await shop.mustRun("deploy");
  expect(extraFiles(cluster)).toEqual({});
  await shop.mustRun("deploy --allow build-with:local.ini");
  await shop.mustRun("deploy");
  expect(extraFiles(cluster)).toEqual({ "local.ini": "" });

  await writeCheckout(cluster, { ...code(3), ...own, secrets: "B=1" });
  await shop.mustRun("env shop --env-file secrets");
  expect(offered(await mustFail(shop, "deploy"))).toContain("build-without:secrets");
});

scenario("if Git fails, every file with an env file's name is asked about", async (shop, cluster) => {
  useGit(cluster, { failure: "fatal: detected dubious ownership" });
  await writeCheckout(cluster, { ...code(1), ".env": "", ".env.production": "" });
  const refusal = await mustFail(shop, "deploy");
  expect(offered(refusal)).toContain("build-with:.env,.env.production,test.env");
  expect(refusal).toContain("dubious ownership");
  expect(refusal).not.toContain("does not track");
});

scenario("the choice to leave out env files keeps the app's variables", async (shop, cluster) => {
  useGit(cluster);
  await writeCheckout(cluster, { ...code(1), ".env": "KEY=1\nPORT=80", ".env.local": "KEY=2", ".env.test": "KEY=3" });
  const choice = "--allow build-without:.env,.env.local,.env.test --env-file .env";
  expect(await mustFail(shop, "deploy")).toContain(`To leave it out, add: ${choice}\n`);
  const withVariables = await mustFail(shop, "deploy --env-file .env");
  expect(withVariables).toContain("has the variables already");
  expect(withVariables).not.toContain("--env-file .env");
  // The file's values must not replace others.
  expect(await mustFail(shop, "deploy -e KEY=production")).not.toContain("--env-file .env");
  cluster.typedInput = "\n";
  expect(await mustFail(shop, "deploy")).toMatch(/lacks KEY.*press Enter and add: .*run without its variables \(n\)/s);
  cluster.typedInput = undefined;
  await shop.mustRun(`deploy ${choice}`);
  await shop.mustRun("deploy");
  expect(extraFiles(cluster)).toEqual({});
  expect(await shop.mustRun("env shop --values")).toMatch(/KEY +web +1/);
});

scenario("leaving out an env file that a build stage copies is not called safer", async (shop, cluster) => {
  useGit(cluster);
  const stages = "COPY . /app\nFROM base\nCOPY --from=0 /app/dist /www";
  await writeCheckout(cluster, { ...code(1, stages), ".env": "VITE_API=1" });
  for (const command of ["deploy", "deploy --env-file .env"]) {
    const question = await mustFail(shop, command);
    expect(question).toContain("--env-file does not reach a build");
    expect(question).not.toContain("safer");
  }
});

scenario("an agent asks about an ignored path that the Dockerfile names, and no other", async (shop, cluster) => {
  useGit(cluster, { excluded: "notes/" });
  await writeCheckout(cluster, { ...code(1, "COPY . /app\nCOPY dist /www"), "dist/a.js": "", "notes/a.txt": "" });
  cluster.isCodingAgent = true;
  expect(offered(await mustFail(shop, "deploy"))).toEqual(["build-without:dist", "replace:dist"]);
  expect(cluster.buildCount()).toBe(0);
  await shop.mustRun("deploy --allow replace:dist");
  expect(extraFiles(cluster)).toEqual({ "dist/a.js": "" });
});

scenario("a file that builds have left out before is not named again", async (shop, cluster) => {
  const Dockerfile = "FROM base\nCOPY . .\nENV PROJECT=shop SERVICE=web";
  const deploy = async (files: Record<string, string>, flags = "") => {
    await cluster.writeProjectFiles(projectDir, { Dockerfile, ...files });
    const { code, stderr } = await shop.run(`deploy${flags}`);
    expect(code).toBe(0);
    return stderr;
  };
  expect(await deploy({ page: "1", ".env": "A=1" }, " --allow build-without:.env")).toContain("leaves out .env");
  await deploy({ page: "2" });
  expect(await deploy({ page: "3", ".env": "A=1" })).not.toContain("leaves out");
});
