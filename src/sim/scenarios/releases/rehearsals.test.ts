/** Tests `wherry deploy --rehearse` and `wherry rollback --with-data`, from each entry point. */
import { expect } from "bun:test";
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import { composeFile, image, projectDir, type Shop, savedRequest, scenario, service } from "../shop.test_support.ts";

const host = "shop.example.com";
const labels = {
  "traefik.http.routers.web.rule": `Host(\`${host}\`)`,
  "traefik.http.services.web.loadbalancer.server.port": "3000",
};

function files(LEVEL: string, { migration = "exit 0", status = 200, signals = "", volumes = ["data:/data"] } = {}) {
  const versioned = (name: string, fields: object) =>
    service(name, { volumes, environment: { PROJECT: "shop", SERVICE: name, LEVEL }, ...fields });
  const depends_on = { migrate: { condition: "service_completed_successfully" } };
  const services = {
    ...versioned("migrate", { restart: "no", command: `sim ${migration}` }),
    ...versioned("web", { command: `sim ${signals}listen 0.0.0.0:3000 ${status}`, labels, depends_on }),
  };
  return { "compose.yaml": JSON.stringify({ name: "shop", services, volumes: { data: {} } }) };
}

async function web({ cluster }: Shop) {
  const [container, ...others] = (await cluster.containers("shop")).filter((one) => one.environment.SERVICE === "web");
  if (container === undefined || others.length > 0) throw new Error("expected one container of web");
  return container;
}

const state = async (shop: Shop) => {
  const { environment, read } = await web(shop);
  return `version ${environment.LEVEL} on ${await read("/data/rows")}`;
};

async function deploy(shop: Shop, texts: ReturnType<typeof files>, line = "deploy") {
  await shop.cluster.writeProjectFiles(projectDir, texts);
  const { code, stdout, stderr } = await shop.run(line);
  return { code, output: stdout + stderr };
}

async function addRowsAndBackups(shop: Shop): Promise<void> {
  await (await web(shop)).write("/data/rows", "old rows");
  await shop.mustRun("backup schedule @daily --to /mnt/backups --keep 1");
}

async function install(shop: Shop, first = files("1")): Promise<void> {
  expect(await deploy(shop, first, "deploy --rehearse")).toEqual({
    code: 0,
    output: expect.stringContaining("shop is new"),
  });
  await addRowsAndBackups(shop);
}

/** Deploys version 2, whose migration changes the rows. */
async function migrate(shop: Shop, second = files("2")): Promise<void> {
  const { code, output } = await deploy(shop, second);
  expect(code, output).toBe(0);
  await (await web(shop)).write("/data/rows", "new rows");
}

/** Collects what each container finds when it starts. */
function watchStarts({ cluster }: Shop): string[] {
  const starts: string[] = [];
  cluster.onStart(({ environment: { SERVICE, LEVEL }, read }) => {
    if (LEVEL !== undefined) void read("/data/rows").then((rows) => starts.push(`${SERVICE} ${LEVEL} on ${rows}`));
  });
  return starts;
}

const expectNoFork = async (shop: Shop) => expect(await shop.mustRun("get namespaces")).not.toContain("rehearsal");

scenario("a migration that fails on the real rows is stopped, and production is not touched", async (shop) => {
  await install(shop);
  const containers = await shop.containerIds();
  const starts = watchStarts(shop);
  const { code, output } = await deploy(shop, files("2", { migration: "print duplicate-key exit 3" }));
  expect(code).toBe(1);
  expect(output).toMatch(/rehearsal of shop has failed: service migrate.*\nLast log lines:\n +duplicate-key\n/);
  expect(starts).toContain("migrate 2 on old rows");
  expect(await shop.containerIds()).toEqual(containers);
  expect(await shop.releaseOutcomes()).toEqual(["1 deployed"]);
  await expectNoFork(shop);
});

scenario(
  "a version that answers 500 fails in every entry point, even without data or backups",
  async (shop, cluster) => {
    const version = (level: string, status: number) => files(level, { status, volumes: [] });
    await deploy(shop, version("1", 200), "deploy --rehearse");
    const containers = await shop.containerIds();
    const broken = version("2", 500);
    const cause = `${host} answers with status 500`;
    for (const line of ["deploy --timeout 10s", "compose up -d"])
      expect(await deploy(shop, broken, line)).toEqual({ code: 1, output: expect.stringContaining(cause) });
    const upload = Object.entries(broken).map(([path, text]) => ({ path, text }));
    expect(await cluster.post(`${deployPath}/apply`, { files: upload })).toContain(cause);
    expect(await shop.containerIds()).toEqual(containers);
    expect(await savedRequest(cluster)).toMatchObject({ rehearse: true });
    for (const line of ["deploy", "compose stop", "compose up -d", "compose down", "deploy"])
      expect(await deploy(shop, version("1", 200), line)).toEqual({
        code: 0,
        output: expect.not.stringContaining("Rehearsing"),
      });
  },
);

scenario("a rollback with data restores both, from a backup that retention has kept", async (shop, cluster) => {
  await install(shop);
  await migrate(shop);
  const { backup } = JSON.parse(await shop.mustRun("releases shop 2 -o json"));
  cluster.clock.jumpWallClock(3 * 86_400_000);
  await shop.mustRun("backup schedule @hourly");
  await cluster.sleep(20_000);
  expect([...(await cluster.node.hostDisk.list("/mnt/backups"))]).toContain(backup);
  const dryRun = await shop.mustRun("rollback shop --with-data --dry-run");
  expect(dryRun).toContain("every write since then is lost");
  expect(dryRun).not.toContain("keeps its data");
  expect(await state(shop)).toBe("version 2 on new rows");
  const starts = watchStarts(shop);
  expect(await shop.mustRun("rollback shop --with-data")).toMatch(
    /in the trash[\s\S]*release too: wherry rollback shop 2[\s\S]*is lost.*\n +volume shop\/data/,
  );
  expect(await state(shop)).toBe("version 1 on old rows");
  expect(starts).toEqual(["migrate 1 on old rows", "web 1 on old rows"]);
  await shop.mustRun("undelete pvc data -n shop --replace");
  const repeated = await shop.mustRun("rollback shop --with-data");
  expect(repeated).toContain("back to release 1.");
  expect(repeated).not.toContain("release too");
  expect(await state(shop)).toBe("version 1 on old rows");
  expect((await deploy(shop, files("3"))).output).toContain("The rehearsal has passed");
});

scenario("an interrupted rollback never mixes code and data, and can be run again", async (shop, cluster) => {
  // The first kill comes while version 2 stops, and the second while the step of version 1 runs.
  await install(shop, files("1", { migration: "sleep 8000 exit 0" }));
  await migrate(shop, files("2", { signals: "ignore-sigterm " }));
  const starts = watchStarts(shop);
  const argv = ["rollback", "shop", "--with-data"];
  expect((await cluster.wherry(projectDir, argv, 5000)).stderr).toEndWith("stopping shop\n");
  await cluster.sleep(10_000);
  expect(await shop.run("status")).toMatchObject({
    code: 1,
    stdout: expect.stringContaining("rollback shop 1 --with-data"),
  });
  for (const line of ["compose start", "deploy", "rollback shop 1"])
    expect(await shop.run(line)).toMatchObject({ code: 1, stderr: expect.stringContaining("has not finished") });
  expect((await cluster.wherry(projectDir, argv, 5000)).stderr).toContain("waiting for migrate");
  expect(await shop.mustRun(argv.join(" "))).toContain("restored already");
  expect(await state(shop)).toBe("version 1 on old rows");
  expect(starts).toEqual(["migrate 1 on old rows", "web 1 on old rows"]);
});

scenario("an interrupted rehearsal leaves no fork, and an editor never deploys unrehearsed", async (shop, cluster) => {
  await install(shop);
  await cluster.writeProjectFiles(projectDir, files("2", { migration: "sleep 60000 exit 0" }));
  expect((await cluster.wherry(projectDir, ["deploy"], 15_000)).stderr).toContain("deploying the new version");
  await cluster.sleep(75_000);
  await expectNoFork(shop);
  await shop.mustRun("create rolebinding editor -n shop --clusterrole edit --user editor");
  const asEditor = (flags: string) => deploy(shop, files("2"), `deploy -n shop --as editor${flags}`);
  expect(await asEditor("")).toEqual({ code: 1, output: expect.stringContaining("only administrators can rehearse") });
  expect(await state(shop)).toBe("version 1 on old rows");
  expect(await asEditor(" --no-rehearse")).toEqual({ code: 0, output: expect.stringContaining("no longer rehearsed") });
  expect(await asEditor(" --rehearse")).toEqual({ code: 1, output: expect.stringContaining("only administrators") });
  // The server has saved the data for the editor's deploy too.
  expect(await shop.mustRun("rollback shop --with-data")).toContain("goes back to release 1");
});

scenario("one rehearsal can be skipped, and later ones reach what was allowed (slow)", async (shop, cluster) => {
  const version = (level: string) => files(level, { volumes: [] });
  const egress = "--allow-egress s3.example.com:443";
  expect((await deploy(shop, version("1"), `deploy ${egress}`)).output).toContain("applies only to a rehearsal");
  await deploy(shop, version("1"), `deploy --rehearse ${egress}`);
  expect(await deploy(shop, version("2"), "deploy --skip-rehearsal")).toEqual({
    code: 0,
    output: expect.not.stringContaining("Rehearsing"),
  });
  const third = deploy(shop, version("3"));
  await cluster.sleep(5000);
  expect(await shop.mustRun("get namespaces -l wherry.io/fork-of -o json")).toContain("s3.example.com:443");
  expect((await third).output).toContain("The rehearsal has passed");
});

scenario("a source rehearses each commit once", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("shop", files("1"))} --rehearse --interval 10s`);
  await addRowsAndBackups(shop);
  const starts = watchStarts(shop);
  await cluster.push("shop", files("2", { migration: "print duplicate-key exit 3" }));
  await cluster.sleep(50_000);
  const { error } = (await shop.gitSource("shop")).status;
  expect(error).toMatchObject({ reason: "RehearsalFailed", message: expect.stringContaining("duplicate-key") });
  expect(starts.filter((start) => start.startsWith("migrate 2"))).toHaveLength(1);
  await cluster.push("shop", files("3"));
  await shop.mustRun("source sync shop");
  expect(await shop.mustRun("source logs shop")).toMatch(/Rehearsing on a copy.*The rehearsal has passed/s);
  expect(await shop.mustRun("rollback shop --with-data")).toContain("the source shop is paused");
  expect(await state(shop)).toBe("version 1 on old rows");
});

scenario(
  "a source's log can be followed through a rehearsal, and ends with a power cut (slow)",
  async (shop, cluster) => {
    await shop.mustRun(`source add ${await cluster.push("shop", files("1"))} --rehearse --interval 10s`);
    await addRowsAndBackups(shop);
    const pushUntilRehearsing = async (level: string) => {
      await cluster.push("shop", files(level));
      const isRehearsing = async () =>
        /Rehearsing on a copy(?!.*The rehearsal has passed)/s.test(await shop.mustRun("source logs shop"));
      for (let seconds = 0; !(await isRehearsing()); await cluster.sleep(1000)) expect(seconds++).toBeLessThan(120);
    };
    await pushUntilRehearsing("2");
    expect(await shop.mustRun("source logs shop -f")).toMatch(/deploying \w+ at .*The rehearsal has passed/s);

    await pushUntilRehearsing("3");
    cluster.node.cutPower();
    await cluster.start();
    await shop.mustRun("source pause shop");
    expect(await shop.mustRun("source logs shop -f")).toContain("Rehearsing on a copy");
  },
);

scenario("sync and logs -f wait for the rehearsal that follows a build (slow)", async (shop, cluster) => {
  const pushWithBuild = (level: string, migration: string) => {
    const project = JSON.parse(files(level, { migration })["compose.yaml"]);
    Object.assign(project.services.web, { image: undefined, build: "." });
    const Dockerfile = `FROM scratch\nRUN echo ${level}\nRUN sleep 10`;
    return cluster.push("shop", { Dockerfile, "compose.yaml": JSON.stringify(project) });
  };
  await shop.mustRun(`source add ${await pushWithBuild("1", "exit 0")} --rehearse`);
  await addRowsAndBackups(shop);
  for (const [level, migration, code, lastLine] of [
    ["2", "exit 3", 1, "has failed"],
    ["3", "exit 0", 0, "The rehearsal has passed"],
  ] as const) {
    await pushWithBuild(level, migration);
    const sync = shop.run("source sync shop");
    await cluster.sleep(5000);
    expect(await shop.mustRun("source logs shop -f")).toContain(lastLine);
    expect(await sync).toMatchObject({ code, stderr: expect.stringContaining(lastLine) });
  }
  expect(await state(shop)).toBe("version 3 on old rows");
});

scenario("named manifests are rehearsed, and start again after a rollback with data", async (shop, cluster) => {
  const manifests = (LEVEL: string) => {
    const env = Object.entries({ PROJECT: "shop", SERVICE: "web", LEVEL }).map(([name, value]) => ({ name, value }));
    const container = { name: "web", image, env, volumeMounts: [{ name: "data", mountPath: "/data" }] };
    const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    const spec = {
      selector: { matchLabels: { app: "web" } },
      template: {
        metadata: { labels: { app: "web" } },
        spec: { terminationGracePeriodSeconds: 1, containers: [container] },
      },
      volumeClaimTemplates: [{ metadata: { name: "data" }, spec: claim }],
    };
    return {
      "web.yaml": JSON.stringify({ apiVersion: "apps/v1", kind: "StatefulSet", metadata: { name: "web" }, spec }),
    };
  };
  await cluster.writeProjectFiles(projectDir, manifests("1"));
  await shop.mustRun("deploy --name shop -n shop");
  await (await web(shop)).write("/data/rows", "old rows");
  await cluster.writeProjectFiles(projectDir, manifests("2"));
  expect((await shop.run("deploy --name shop -n shop --rehearse")).stderr).toMatch(/--to s3:\/\/BUCKET"\nTo deploy/);
  await addRowsAndBackups(shop);
  await shop.mustRun("deploy --name shop -n shop --rehearse");
  await (await web(shop)).write("/data/rows", "new rows");
  const starts = watchStarts(shop);
  await shop.mustRun("rollback shop -n shop --with-data");
  expect(starts).toEqual(["web 1 on old rows"]);
});

scenario("an unchanged service is excused only if it failed before the update too (slow)", async (shop, cluster) => {
  const version = (LEVEL: string) =>
    composeFile(service("db", { environment: { PROJECT: "shop", LEVEL } }), service("web"), service("worker"));
  await deploy(shop, version("1"), "deploy --rehearse");
  const { docker } = cluster.node;
  const production = await shop.containerIds();
  cluster.onStart(({ id, environment: { SERVICE, LEVEL } }, running) => {
    if (SERVICE === "worker") docker.kill(id, 1);
    if (LEVEL !== "3" && !running.some(({ environment }) => environment.LEVEL === "3")) return;
    for (const one of running)
      if (one.environment.SERVICE === "web" && !production.includes(one.id)) docker.kill(one.id, 1);
  });
  expect(await deploy(shop, version("3"))).toEqual({
    code: 1,
    output: expect.stringMatching(/has failed: service web.*may have broken/),
  });
  expect(await deploy(shop, version("2"))).toEqual({
    code: 0,
    output: expect.stringContaining("before the update too: service worker"),
  });
});

scenario(
  "a rollback with data never replaces mounted code, and is not promised for a moved directory",
  async (shop, cluster) => {
    const onNode = { host: "node", project: "shop" } as const;
    const run = async (line: string, code = 0) => {
      const { stdout, stderr, ...result } = await cluster.wherry(onNode, line.split(" "), 600_000);
      expect(result.code, stdout + stderr).toBe(code);
      return stdout + stderr;
    };
    const update = async (level: string, data: string, flags = "") => {
      await cluster.writeProjectFiles(onNode, {
        ...files(level, { volumes: [".:/app", `${data}:/data`] }),
        "start.sh": level,
      });
      return run(`deploy --rehearse${flags}`);
    };
    await update("1", "./data");
    await addRowsAndBackups(shop);
    await update("2", "./data");
    await (await web(shop)).write("/data/rows", "new rows");
    await (await web(shop)).write("/app/start.sh", "checked out");
    expect(await run("rollback shop --with-data", 1)).toMatch(
      /code.* from \/srv\/shop,[\s\S]*--allow data:mounted-code/,
    );
    await run("rollback shop --with-data --allow data:mounted-code");
    expect([await state(shop), await (await web(shop)).read("/app/start.sh")]).toEqual([
      "version 1 on old rows",
      "checked out",
    ]);
    expect(await update("3", "./data18", " --allow data:web:/data --allow data:migrate:/data")).not.toContain(
      "--with-data",
    );
  },
);
