/** Tests the commands that take an app's name, and that the daily tasks need no Kubernetes term. */
import { expect } from "bun:test";
import { kubernetesTermsIn } from "../../../lib/kubernetes_terms.test_support.ts";
import { composeFile, image, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const web = service("web", {
  expose: [80],
  environment: { PROJECT: "shop", SERVICE: "web", LEVEL: "$LEVEL" },
  volumes: ["data:/data"],
});
const worker = service("worker", { command: "sim print started $SCRIPT" });
const withVolume = (...services: object[]) => ({
  "compose.yaml": `${composeFile(...services)["compose.yaml"]}\nvolumes: {data: }`,
});
const deployShop = async (shop: Shop) => {
  await shop.cluster.writeProjectFiles(projectDir, withVolume(web, worker));
  await shop.mustRun("deploy -e LEVEL=1 -e SCRIPT=exit-on-sigterm");
};
const failure = (text: string, code = 1) => ({ code, stderr: expect.stringContaining(text) });

scenario("the daily tasks, with a failing service among them, print no Kubernetes term", async (shop, cluster) => {
  const transcript: string[] = [];
  const run = async (line: string | readonly string[], code = 0) => {
    const argv = typeof line === "string" ? line.split(" ") : line;
    const { stdout, stderr, ...result } = await cluster.wherry(projectDir, argv, 900_000);
    transcript.push(`$ wherry ${argv.join(" ")}\n${stderr}${stdout}`);
    expect(result.code, transcript.join("")).toBe(code);
    return stderr + stdout;
  };
  cluster.typedInput = "y\n";
  await run("apps");
  await cluster.writeProjectFiles(projectDir, withVolume(web, worker));
  await run("deploy -e LEVEL=1 -e SCRIPT=exit-on-sigterm");
  expect(await run("apps")).toMatch(/^shop +healthy +1 +-$/m);
  expect(await run("why shop")).toContain("No problems found.");
  expect(await run("logs shop")).toMatch(/worker-1 +\| .*started/);
  await run("env shop LEVEL=2");
  await run("env shop");
  await run("restart shop");
  await run("deploy --name shop --scale worker=2");
  expect(await run("status shop")).toMatch(/worker +healthy, 2 of 2 ready/);
  await run("rollback shop");

  const crash = ["env", "shop", "SCRIPT=print missing-setting exit 1"];
  expect(await run(crash, 1)).toMatch(/has failed: service worker: it keeps crashing[\s\S]*Rolled back/);
  expect(await run("status shop")).toContain("wherry releases shop 5\n");
  await run("releases shop");
  expect(await shop.mustRun("deploy --dry-run")).not.toContain("failed deploy");
  expect(await run("releases shop 5")).toContain("the command of worker");
  await run(["deploy", "--no-auto-rollback", "-e", "SCRIPT=print missing-setting exit 1", "--scale", "worker=1"], 1);
  expect(await run("apps")).toMatch(/^shop +down /m);
  expect(await run("status shop", 1)).toContain("wherry why shop/worker\n");
  await run("status shop/web");
  for (const target of ["shop", "shop/worker"])
    expect(await run(`why ${target}`)).toMatch(/missing-setting[\s\S]*wherry rollback shop\n/);
  expect(await run("logs shop/worker --previous")).toBe("started\nmissing-setting\n");
  expect(await run("exec shop/worker sh -x", 2)).toContain("put -- before");
  expect(await run("exec shop/worker -- sh", 1)).toContain("worker is not running");
  await run("rollback shop");

  expect(await run("deploy --name shop --host shop.example.com")).toContain("shop.example.com is pending");
  expect(await run("apps")).toContain(" https://shop.example.com\n");
  expect(await run("why shop")).toContain("has no address in DNS");
  await run("stop shop");
  expect(await run("why shop")).toContain("wherry start shop");
  await run("logs shop");
  await run("start shop");
  await run("stop shop/worker");
  expect(await run("env shop LEVEL=3")).toContain("starts the stopped services");
  await run("remove shop");
  expect(kubernetesTermsIn(transcript.join(""))).toEqual([]);
  expect(transcript.join("")).not.toMatch(/ -n |wherry compose/);
});

scenario("`why` advises starting a stopped service that the site may need", async (shop, cluster) => {
  const command = "sim listen 0.0.0.0:80 200 sleep 30000 listen 0.0.0.0:80 500";
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: [80], command }), service("db")));
  await shop.mustRun("deploy --host web=shop.example.com");
  await cluster.sleep(90_000);
  expect(await shop.mustRun("why shop")).toContain("--probe");
  await shop.mustRun("stop shop/db");
  for (const target of ["shop", "shop/web"]) {
    const text = await shop.mustRun(`why ${target}`);
    expect(text).toContain("db is stopped, which can cause this. Start it:\n  wherry start shop\n");
    expect(text).not.toContain("--probe");
  }
});

for (const entry of ["a directory", "the console", "Git"])
  scenario(`env and remove keep the variables of an app from ${entry}, until --volumes`, async (shop, cluster) => {
    const files = composeFile(service("web", { environment: { PROJECT: "shop", SERVICE: "web", LEVEL: "$LEVEL" } }));
    await cluster.writeProjectFiles(projectDir, files);
    if (entry === "a directory") await shop.mustRun("deploy -e LEVEL=first -e OLD=1");
    else if (entry === "the console") await shop.deploy(files, { variables: { LEVEL: "first", OLD: "1" } });
    else await shop.mustRun(`source add ${await cluster.push("shop", files)} -e LEVEL=first -e OLD=1`);
    const names = await shop.mustRun("env shop");
    expect(names).toMatch(/^LEVEL +web\nOLD +-\n/m);
    expect(names + (await shop.mustRun("env shop -o json"))).not.toContain("first");

    await cluster.writeProjectFiles(
      projectDir,
      composeFile(service("unfinished", { environment: { PROJECT: "shop" } })),
    );
    expect(kubernetesTermsIn(await shop.mustRun("env shop LEVEL=second OLD-"))).toEqual([]);
    expect(await shop.levelEnvByService()).toEqual({ web: "second" });
    expect(await shop.containerIds()).toHaveLength(1);
    expect(await shop.mustRun("env shop --values")).toMatch(/^LEVEL +web +second\nPROJECT/m);
    expect(await shop.releaseOutcomes()).toEqual(["2 deployed", "1 deployed"]);
    expect(await shop.mustRun("env shop TYPO=1\n2\u009b")).toMatch(/note: .*TYPO/);
    // Only a Git source itself has the value of a variable that no service uses.
    const typo = entry === "Git" ? /^TYPO +- +<unknown>$/m : /^TYPO +- +"1\\n2\\u009b"$/m;
    expect(await shop.mustRun("env shop --values")).toMatch(typo);
    expect(await shop.mustRun("env shop SERVICE=other")).toContain("web keeps the value of SERVICE");

    cluster.typedInput = "\n";
    expect(await shop.run("remove shop")).toMatchObject(failure("variables and releases stay"));
    if (entry === "Git") expect(await shop.run("remove shop --volumes")).toMatchObject(failure("Git source shop goes"));
    await shop.mustRun(`remove ${entry === "the console" ? "shop/web" : "shop"} --yes`);
    await cluster.sleep(10_000);
    expect(await shop.containerIds()).toEqual([]);
    expect(await shop.mustRun("apps")).toContain("There are no apps");
    await cluster.writeProjectFiles(projectDir, files);
    const again = { Git: "source resume shop", "the console": "deploy --name shop --saved-files" }[entry];
    const advice = again ?? "deploy --name shop /home/ada/shop";
    expect(await shop.mustRun("why shop")).toContain(`\n  wherry ${advice}\n`);
    await shop.mustRun(advice);
    expect(await shop.levelEnvByService()).toEqual({ web: "second" });
    if (entry !== "Git") await shop.mustRun("remove shop --yes");
    await shop.mustRun("remove shop --yes --volumes");
    expect(await shop.mustRun("get secrets,configmaps -n shop -o name")).not.toContain("wherry");
    expect(await shop.run("env shop")).toMatchObject(failure('there is no app "shop"'));
  });

for (const cause of ["a rollback", "a failed commit", "a commit that needs approval"] as const)
  scenario(`env deploys only its change of a Git app, also after ${cause}`, async (shop, cluster) => {
    const files = (version: string, fields = {}) =>
      withVolume(
        service("web", {
          ...web.web,
          environment: { PROJECT: "shop", SERVICE: "web", LEVEL: `${version}-$LEVEL` },
          ...fields,
        }),
      );
    await shop.mustRun(`source add ${await cluster.push("shop", files("v1"))} -e LEVEL=a`);
    const fields = {
      "a rollback": {},
      "a failed commit": { command: "sim exit 1" },
      "a commit that needs approval": { volumes: [] },
    };
    await cluster.push("shop", files("v2", fields[cause]));
    expect((await shop.run("source sync shop")).code).toBe(cause === "a rollback" ? 0 : 1);
    if (cause === "a rollback") await shop.mustRun("rollback shop");
    for (const level of ["b", "c"]) {
      expect(await shop.mustRun(`env shop LEVEL=${level}`)).toMatch(/note: .*wherry source (resume|sync) shop/);
      await cluster.sleep(180_000);
      expect(await shop.levelEnvByService()).toEqual({ web: `v1-${level}` });
    }
    expect((await shop.run("status shop")).stdout.includes("paused")).toBe(cause === "a rollback");
    await cluster.push("shop", files("v3"));
    await shop.mustRun(`source ${cause === "a rollback" ? "resume" : "sync"} shop`);
    expect(await shop.levelEnvByService()).toEqual({ web: "v3-c" });
  });

scenario("remove asks first, and keeps the volumes unless it gets --volumes", async (shop, cluster) => {
  await deployShop(shop);
  const claims = () => shop.mustRun("get pvc -n shop -o name");
  await (await cluster.containers("shop")).find((one) => one.environment.SERVICE === "web")?.write("/data/a", "kept");
  expect(await shop.run("remove shop")).toMatchObject(failure("use --yes", 2));
  cluster.typedInput = "\n";
  expect(await shop.run("remove shop --volumes")).toMatchObject(failure("Volumes to delete: data"));
  expect(await shop.containerIds()).toHaveLength(2);
  await shop.mustRun("remove shop/worker --yes --volumes");
  expect([await shop.containerIds(), await claims()]).toEqual([[expect.any(String)], "persistentvolumeclaim/data\n"]);
  await shop.mustRun("remove shop --yes");
  expect(await shop.mustRun("apps --all")).toMatch(/^shop +removed/m);
  expect(await shop.run("env shop LEVEL=2")).toMatchObject(failure("has no services"));
  await shop.mustRun("deploy");
  const restarted = (await cluster.containers("shop")).find((one) => one.environment.SERVICE === "web");
  expect(await restarted?.read("/data/a")).toBe("kept");
  expect(await shop.mustRun("remove shop --yes --volumes")).toContain("wherry undelete app shop -n shop");
  expect(await claims()).toBe("");
});

scenario("kubectl's reading of a name wins, and an unknown app gets the nearest names", async (shop) => {
  await deployShop(shop);
  for (const line of ["logs shpo", "why shpo", "exec shpo -- sh", "status shpo", "stop shpo/web", "rollback shpo"])
    expect(await shop.run(line), line).toMatchObject(failure('did you mean "shop"?'));
  for (const line of ["run shpo -- sh", "logs shpo/web"])
    expect(await shop.run(line), line).toMatchObject(failure('did you mean "shop"?', 2));
  expect((await shop.run("logs other")).stderr).toMatch(
    /^Error from server \(NotFound\): pods "other" not found\n.*wherry apps\n$/,
  );
  expect(await shop.run("logs shop/wbe")).toMatchObject(failure("Its services are: web, worker"));
  expect(await shop.run("run shop --port 80 -- sh")).toMatchObject(failure("--image", 2));
  const complete = (words: string) => shop.mustRun(`__complete -- ${words}`);
  expect([await complete("restart s"), await complete("logs shop/wo")]).toEqual(["shop\n", "shop/worker\n"]);

  await shop.mustRun(`run shop --image ${image} --command -- sim print from-the-pod`);
  await shop.cluster.sleep(10_000);
  expect(await shop.mustRun("logs shop")).toBe("from-the-pod\n");
  expect(await shop.mustRun("why shop")).toMatch(/^pod\/shop in default[\s\S]*wherry why compose\/shop/);
  expect(await shop.mustRun("logs compose/shop/worker")).toBe("started\n");

  // An app may have the name of a resource type.
  await shop.mustRun("deploy --name node -e LEVEL=1 -e SCRIPT=exit-on-sigterm");
  expect(await shop.mustRun("logs node/worker")).toBe("started\n");
});

scenario("a name means the app in its own namespace, and never one of several others", async (shop) => {
  await deployShop(shop);
  for (const namespace of ["staging", "testing"]) {
    await shop.mustRun(`create namespace ${namespace}`);
    await shop.mustRun(`deploy --name shop -n ${namespace} -e LEVEL=1 -e SCRIPT=exit-on-sigterm`);
  }
  await shop.mustRun("stop shop");
  expect(await shop.mustRun("apps")).toMatch(/^shop +stopped .*\nshop -n staging +healthy/m);
  await shop.mustRun("remove shop --yes --volumes");
  expect(await shop.run("stop shop")).toMatchObject(failure("compose/shop -n staging\n  compose/shop -n testing"));
  await shop.mustRun("remove shop -n testing --yes --volumes");
  await shop.mustRun("stop shop/web");
  expect(await shop.mustRun("why shop")).toContain("wherry start shop -n staging");
});

scenario("a user with rights in only the app's namespace finds it, and sees no values", async (shop) => {
  await deployShop(shop);
  await shop.mustRun("create rolebinding ada -n shop --clusterrole view --user ada");
  await shop.cluster.sleep(1000);
  for (const line of ["status shop", "why shop", "logs shop/worker", "env shop", "releases shop", "apps -n shop"])
    await shop.mustRun(`${line} --as ada`);
  expect(await shop.run("env shop --values --as ada")).toMatchObject(failure("you may not see the values"));
  for (const line of ["stop shop", "env shop LEVEL=2", "remove shop --yes"])
    expect((await shop.run(`${line} --as ada`)).code).not.toBe(0);
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
});

scenario("an app of manifests has a status, logs and a removal", async (shop, cluster) => {
  const labels = { app: "api" };
  const containers = [{ name: "main", image, command: ["sim", "print", "started"] }];
  const spec = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: { containers } } };
  const manifest = { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "api" }, spec };
  await cluster.writeProjectFiles(projectDir, { "api.yaml": JSON.stringify(manifest) });
  await shop.mustRun("deploy --name shop");
  expect(await shop.mustRun("status shop")).toMatch(/api +healthy/);
  expect(await shop.mustRun("logs shop")).toBe("started\n");
  expect(await shop.run("restart shop")).toMatchObject(failure("wherry rollout restart deployment/api"));
  expect(await shop.mustRun("releases shop --namespace=")).toMatch(/^1 /m);
  expect(await shop.run("remove shop --yes --namespace=")).toMatchObject({ code: 2 });
  expect(await shop.mustRun("remove shop --yes")).toContain("wherry delete pvc");
  expect(await shop.mustRun("get deployments -A -o name")).toBe("");
  expect(await shop.run("remove shop --yes --volumes")).toMatchObject(failure("wherry delete pvc"));
});

scenario("a deploy by name does not take another project from a subdirectory", async (shop, cluster) => {
  await deployShop(shop);
  await shop.mustRun("remove shop --yes");
  const home = { host: "laptop", project: "home" } as const;
  await cluster.writeProjectFiles(home, { "blog/compose.yaml": composeFile(service("blog"))["compose.yaml"] });
  expect(await cluster.wherry(home, ["deploy", "--name", "shop"], 60_000)).toMatchObject(failure("add --saved-files"));
  expect(await shop.containerIds()).toEqual([]);
  await cluster.writeProjectFiles(home, { "shop/compose.yaml": withVolume(web, worker)["compose.yaml"] });
  expect(await cluster.wherry(home, ["deploy", "--name", "shop"], 600_000)).toMatchObject({ code: 0 });
});

scenario("a variable that fails a Git app is taken back, so that the next commit works", async (shop, cluster) => {
  const files = (level: string) =>
    composeFile(
      service("web", {
        command: "sim print started $SCRIPT",
        environment: { PROJECT: "shop", SERVICE: "web", LEVEL: level },
      }),
    );
  await shop.mustRun(`source add ${await cluster.push("shop", files("1"))} -e SCRIPT=exit-on-sigterm`);
  const failed = await cluster.wherry(projectDir, ["env", "shop", "SCRIPT=exit 1"], 900_000);
  expect(failed).toMatchObject(failure("The variables are as they were"));
  await cluster.push("shop", files("2"));
  await shop.mustRun("source sync shop");
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
});

const withSavedFiles = "deploy --saved-files --name shop";

for (const [command, changed, query, expected] of [
  ["env shop LEVEL=2", "LEVEL", "env shop --values", /LEVEL +web +2/],
  ["env shop LEVEL=2 ADDED=1", "LEVEL, ADDED", "env shop --values", /ADDED +web +1/],
  ["env shop LEVEL-", "LEVEL", "env shop --values", /^(?![\s\S]*LEVEL)/],
  [`${withSavedFiles} --memory 256M`, "--memory", "deploy", /--memory 256M/],
  [`${withSavedFiles} --probe /up`, "--probe", "deploy", /--probe \/up/],
] as const)
  scenario(`a deploy does not undo "${command}" that ran during its build`, async (shop, cluster) => {
    const write = (step: string) =>
      cluster.writeProjectFiles(projectDir, {
        Dockerfile: `FROM scratch\nRUN ${step}\nCMD ["sim", "sleep", "99999999"]`,
      });
    await write("sleep 1");
    await shop.mustRun("deploy -e LEVEL=1 -e OTHER=1");
    await write("sleep 40");
    const deploying = cluster.wherry(projectDir, ["deploy"], 900_000);
    while (cluster.node.builder.builds.length < 2) await cluster.sleep(1000);
    await shop.mustRun(command);
    expect(await deploying).toMatchObject(failure(`has changed ${changed} since`));
    expect(await cluster.wherry(projectDir, ["deploy"], 900_000)).toMatchObject({ code: 0 });
    expect(await shop.mustRun(query)).toMatch(expected);
  });
