// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
/** Tests that an invited user deploys their code, and not their own configuration. */
import { expect } from "bun:test";
import type { Files } from "../../workloads/deploys/cluster.ts";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { Job } from "./people.test_support.ts";

const clone = { host: "laptop", project: "clone" } as const;
const onServer = { host: "node", project: "shop" } as const;

/** Without WHERRY_ACCESS, a job's token stands for a person's login. */
function colleagueOf(cluster: SimCluster, { secret }: Job, nameFlags = ["--name", "shop"]) {
  return async (files: Files, flags: readonly string[] = [], expectedCode = 0): Promise<string> => {
    await cluster.writeProjectFiles(clone, files);
    const { code, stdout, stderr } = await cluster.wherry(
      clone,
      ["deploy", "--token", secret, ...nameFlags, ...flags],
      600_000,
    );
    expect(code, stdout + stderr).toBe(expectedCode);
    return stderr;
  };
}

async function mounted({ cluster }: Shop, ...paths: string[]): Promise<(string | undefined)[]> {
  await cluster.sleep(3000);
  const [container] = await cluster.containers("shop");
  return Promise.all(paths.map(async (path) => container?.read(path)));
}

scenario("a colleague keeps the mounted files that Git ignores, and a job's replace them", async (shop, cluster) => {
  const volumes = ["./settings.php:/settings.php:ro", "./conf:/conf:ro", "./dist:/www:ro"];
  const code = (version: string, more: readonly string[] = []) => ({
    "compose.yaml": JSON.stringify({
      services: service("web", { volumes: [...volumes, ...more], configs: ["site"], labels: { key: "${KEY:-}" } }),
      configs: { site: { file: "./site.ini" } },
    }),
    ".gitignore": ".env\n*.php\n*.ini\ndist/\n",
    "conf/routes": version,
  });
  const own = (text: string) => ({
    "settings.php": text,
    "site.ini": text,
    "conf/db.ini": text,
    "dist/index": text,
    ".env": `KEY=${text}`,
  });
  const live = () => mounted(shop, "/conf/routes", "/conf/db.ini", "/conf/debug.ini", "/www/index");
  const hasCopyOf = async (text: string) =>
    (await shop.mustRun("get secrets -n shop -l !wherry.io/release -o json")).split(`"${btoa(text)}"`).length - 1;
  await cluster.writeProjectFiles(projectDir, { ...code("1"), ...own("production") });
  await shop.mustRun("deploy");
  const job = await Job.invite(shop, "github --app shop --role deploy");
  const colleague = colleagueOf(cluster, job);
  const containers = await shop.containerIds();
  const development = { ...own("development"), "conf/debug.ini": "development" };

  for (const flags of [["--dry-run"], []]) {
    const notes = await colleague({ ...code("1"), ...development }, flags);
    expect(notes).toContain("shop keeps its own settings.php, conf/db.ini, site.ini, which Git ignores\n");
    expect(notes).toMatch(/keeps its own dist, .* --allow replace:dist\n/);
    expect(notes).toMatch(/does not get your conf\/debug.ini, .* --allow replace:conf\/debug.ini\n/);
  }
  const compose = async (line: string) => {
    const args = ["compose", "--token", job.secret, "-p", "shop", ...line.split(" ")];
    const { code: exitCode, stderr } = await cluster.wherry(clone, args, 600_000);
    expect(exitCode, stderr).toBe(0);
    return stderr;
  };
  const ran = await compose("run -d --name once web sim exit 0");
  expect([await hasCopyOf("development"), await hasCopyOf("production")]).toEqual([0, 4]);
  expect(ran).toContain("that shop was deployed with, not with yours");
  await shop.mustRun("delete pod once -n shop");
  const [, replacedByUp = ""] = /in place of the app's (.*)\. To keep/.exec(await compose("up --dry-run")) ?? [];
  expect(replacedByUp.split(", ").sort()).toEqual(["KEY", "conf/db.ini", "dist/index", "settings.php", "site.ini"]);
  const once = "compose -p shop run -d --name once web sim exit 0";
  for (const changed of [code("bad"), { ...code("1"), "site.ini": "stand-in" }]) {
    await job.checkOut(changed);
    expect(await job.mustFail(once)).toMatch(/would replace files that the app's running .*--allow data:web:run/s);
  }
  await job.checkOut(code("1"));
  expect(await job.mustRun(once)).toContain("keeps its own settings.php, conf/db.ini, dist, site.ini");
  expect([await live(), await hasCopyOf("production")]).toEqual([["1", "production", undefined, "production"], 4]);
  await shop.mustRun("delete pod once -n shop");
  expect(await job.mustRun("deploy")).toContain("keeps its own settings.php, conf/db.ini, dist, site.ini");
  expect(await shop.containerIds()).toEqual(containers);

  await colleague({ ...code("2"), ...development });
  expect(await live()).toEqual(["2", "production", undefined, "production"]);
  cluster.typedInput = "n\n";
  expect(await colleague({ ...code("2"), ...development })).toContain("Git ignores dist, and yours differs");
  expect(await hasCopyOf("development")).toBe(0);
  cluster.typedInput = "y\n";
  await colleague({ ...code("2"), ...development });
  cluster.typedInput = undefined;
  expect([await live(), await hasCopyOf("development")]).toEqual([["2", "production", undefined, "development"], 1]);
  const rebuilt = { ...code("3", ["./new.ini:/new.ini:ro"]), ...development, "dist/index": "built", "new.ini": "new" };
  const notes = await colleague(rebuilt, ["--allow", "replace:dist", "--allow", "replace:typo"]);
  expect(notes).toMatch(/replaces the app's dist .*shop has no new.ini yet.*replaces nothing at typo/s);
  expect(await live()).toEqual(["3", "production", undefined, "built"]);

  expect(await compose("restart web")).not.toContain("compose up");

  await job.checkOut({ ...code("4"), ...own("pipeline"), "site.ini": "production" });
  const replaced = await job.mustRun("deploy");
  expect(replaced).toContain("replaces the app's settings.php, conf/db.ini, dist with");
  expect(replaced).toContain("replace those that shop runs with, for: KEY\n");
  expect([await live(), await hasCopyOf("pipeline")]).toEqual([["4", "pipeline", undefined, "pipeline"], 3]);
  await shop.mustRun("rollback shop");
  await colleague({ ...code("5"), ...development });
  expect([await live(), await hasCopyOf("production")]).toEqual([["5", "production", undefined, "built"], 3]);
  expect(await shop.mustRun("deploy")).not.toContain("Git ignores");
  expect(await hasCopyOf("production")).toBe(4);
});

scenario(
  "files that are mounted from the server stay there, and need no --force if read-only",
  async (shop, cluster) => {
    const code = (version: string, ...more: string[]) => ({
      "compose.yaml": JSON.stringify({
        services: service("web", { volumes: ["./html:/www:ro", "./settings.php:/settings.php:ro", ...more] }),
      }),
      ".gitignore": "*.php\n",
      "html/index": version,
    });
    const deployOnServer = async (...more: string[]) => {
      const own = { "settings.php": "production", "html/db.php": "production", "state.php": "production" };
      await cluster.writeProjectFiles(onServer, { ...code("1", ...more), ...own });
      const { code: exitCode, stderr } = await cluster.wherry(onServer, ["deploy"], 600_000);
      expect(exitCode, stderr).toBe(0);
    };
    const state = "./state.php:/state.php";
    await deployOnServer(".:/project:ro", state);
    const refusal = (await shop.run("invite ada --app shop --role deploy")).stderr;
    expect(refusal).toContain(
      "has read access to the server's /srv/shop, write access to the server's /srv/shop/state.php.",
    );
    await deployOnServer();
    const job = await Job.invite(shop, "github --app shop --role deploy");
    const allowed = await cluster.wherry(
      onServer,
      ["access", "allow", "shop", "write access to the server's /srv/shop/state.php"],
      600_000,
    );
    expect(allowed.code, allowed.stderr).toBe(0);
    await deployOnServer(state);
    const containers = await shop.containerIds();
    const colleague = colleagueOf(cluster, job);
    await colleague({ ...code("1", state), "settings.php": "development", "state.php": "development" });
    await job.checkOut(code("1", state));
    await job.mustRun("deploy");
    await job.mustRun("deploy --saved-files");
    expect(await shop.containerIds()).toEqual(containers);

    await job.checkOut({ ...code("1", state), "state.php": "pipeline" });
    expect(await job.mustFail("deploy")).toMatch(/If this deploy goes ahead, .* --allow data:web:\/state.php/s);

    // The simulator has no exec, so the files that the app has now cannot be read.
    const changed = { ...code("2", state), "html/db.php": "development" };
    expect(await colleague(changed, [], 1)).toContain("add: --allow copy:html");
    expect(await colleague(changed, ["--allow", "copy:html"])).not.toContain("matches no hazard");
    expect(await mounted(shop, "/www/index", "/www/db.php")).toEqual(["2", "production"]);
    const [{ mounts = [] } = {}] = (await shop.deploymentRecord("shop", "project.shop")).services;
    expect(mounts.map(({ backing }) => (backing.type === "hostPath" ? backing.path : backing.type))).toEqual([
      "copy",
      "/srv/shop/settings.php",
      "/srv/shop/state.php",
    ]);
    expect((await shop.run("invite ada --app shop --role deploy")).stderr).toContain("shop has write access");
  },
);

scenario("a checkout needs no --name in its app's repository", async (shop, cluster) => {
  const files = (level: number) => ({
    Dockerfile: `FROM base\nENV PROJECT=shop SERVICE=web\nENV LEVEL=${level}\nEXPOSE 80`,
    ".git/HEAD": "",
  });
  let firstCommit: string | undefined = "a1";
  cluster.clientPrograms = {
    start: (_, args) => ({
      output: (async function* () {
        if (args.includes("rev-parse")) yield Buffer.from(`${firstCommit === undefined}\n`);
        if (args.includes("rev-list")) yield Buffer.from(`${firstCommit}\n`);
      })(),
      exited: Promise.resolve({ code: 0, stderr: "" }),
    }),
  };
  await cluster.writeProjectFiles(projectDir, files(1));
  await shop.mustRun("deploy");
  const job = await Job.invite(shop, "ada --app shop --role deploy");
  const colleague = colleagueOf(cluster, job, []);
  // Neither another repository nor a shallow clone selects the app, although the files are the same.
  for (firstCommit of ["b2", undefined]) expect(await colleague(files(1), [], 1)).toContain("add --name shop");
  // Nor does the app forget its repository if Git gives the owner no answer.
  await cluster.writeProjectFiles(projectDir, files(4));
  await shop.mustRun("deploy");
  await job.checkOut(files(3));
  for (const flags of ["", " --dry-run"])
    expect(await job.mustFail(`deploy --name shopp${flags}`)).toMatch(
      /^error: you may only deploy shop\. .*--name shop$/m,
    );
  await job.mustRun("deploy");
  firstCommit = "a1";
  await colleague(files(2));
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  firstCommit = "b2";
  expect(await colleague(files(2), [], 1)).toContain("add --name shop");
  firstCommit = "a1";
  await shop.mustRun("deploy --name staging");
  await Job.invite(shop, "ada --app staging --role deploy");
  expect(await colleague(files(1), [], 1)).toContain(
    "you may only deploy shop and staging. If this directory is one of those apps, add --name APP, where APP is shop or staging\n",
  );
});
