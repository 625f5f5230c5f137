/** Tests when two versions of a service share its volumes, and when a volume prevents a rollback. */
import { expect } from "bun:test";
import { composeFile, projectDir, type Shop, savedRequest, scenario, service } from "../shop.test_support.ts";

const host = "--host shop.test";
const crashes = '["sim","exit","1"]';
const answers = (status: number) => `["sim","listen","0.0.0.0:80","${status}"]`;
const dockerfile = (level: number, command = answers(200), more = "") => ({
  Dockerfile: `FROM base\nENV PROJECT=shop SERVICE=web LEVEL=${level}\nEXPOSE 80\nCMD ${command}\n${more}`,
});

/** `overlaps` is whether two versions of web have run at once, and `wasDown` whether none has. */
async function deploy({ cluster }: Shop, files: Record<string, string>, flags = "") {
  const { docker } = cluster.node;
  for (const image of ["postgres:17-trixie", "redis:8"]) docker.addRegistryImage(image);
  for (const check of ["pg_isready", "/bin/sh"]) docker.programs.set(check, () => ["sim", "exit", "0"]);
  await cluster.writeProjectFiles(projectDir, files);
  const counts = new Set<number>();
  let isDone = false;
  const count = async () => {
    for (; !isDone; await cluster.sleep(200))
      counts.add((await cluster.containers("shop")).filter(({ environment }) => environment.SERVICE === "web").length);
  };
  const run = cluster.wherry(projectDir, `deploy ${flags}`.trim().split(" "), 900_000).finally(() => (isDone = true));
  const [{ code, stdout, stderr }] = await Promise.all([run, count()]);
  const output = stdout + stderr;
  const ending = /Rolled back|not rolled back|up to date/.exec(output)?.[0];
  return { code, output, ending, overlaps: counts.has(2), wasDown: counts.has(0) };
}

const claims = (shop: Shop) => shop.mustRun("get pvc -n shop -o name");

scenario("a Dockerfile app with a database and a volume shows no visitor a bad version", async (shop) => {
  const first = await deploy(shop, dockerfile(1), `${host} --with postgres -v media:/media`);
  expect(first.output).toMatch(/two versions of web share the volume media\..*--update-order/);
  const bad = await deploy(shop, dockerfile(2, answers(500)));
  expect(bad).toMatchObject({ code: 1, ending: "Rolled back", overlaps: true, wasDown: false });
  expect(bad.output).not.toContain("--update-order");
  const crashed = await deploy(shop, dockerfile(3, crashes));
  expect(crashed).toMatchObject({ ending: "Rolled back", wasDown: false });
  expect(crashed.output).not.toContain("--update-order");
  const locked = await deploy(shop, dockerfile(3, '["sim","print","locked","exit","1"]'));
  expect(locked.output).toContain("--update-order web=stop-first");
  expect(await deploy(shop, dockerfile(4))).toMatchObject({ code: 0, overlaps: true, wasDown: false });

  // The setting withdraws the assumption, also for the rollback, and it is saved.
  expect(await deploy(shop, dockerfile(5), "--update-order web=stop-first")).toMatchObject({ overlaps: false });
  await shop.mustRun("rollback shop");
  expect(await shop.mustRun("get deploy/web -n shop -o jsonpath={.spec.strategy.type}")).toBe("Recreate");
  expect((await shop.run("deploy --print-compose")).stdout).toContain("order: stop-first");
  expect(await deploy(shop, dockerfile(6, crashes))).toMatchObject({ ending: "not rolled back", overlaps: false });
  expect((await deploy(shop, dockerfile(7), "--update-order start-first")).output).not.toMatch(/Kept.*--update-order/);
  expect(await savedRequest(shop.cluster)).toMatchObject({ updateOrder: { web: "start-first" } });
  expect(await deploy(shop, dockerfile(8))).toMatchObject({ code: 0, overlaps: true });
  expect((await deploy(shop, dockerfile(8), "--update-order postgres=start-first")).output).toContain("is a database");
});

scenario(
  "if the old version gets worse beside the new one, the deploy names what they share (slow)",
  async (shop, cluster) => {
    await deploy(shop, dockerfile(1), `${host} --with postgres -v media:/media`);
    const { proxy } = cluster.node;
    const direct = proxy.statusAt;
    /** Makes the running pod answer with 500 from the time at which a new one has started. */
    const deployHarmful = async (files: Record<string, string>) => {
      const old = await shop.mustRun(
        "get pods -n shop -l app.kubernetes.io/name=web -o jsonpath={.items[0].status.podIP}",
      );
      const count = (await shop.containerIds()).length;
      const deploying = deploy(shop, files, "--timeout 60s");
      while ((await shop.containerIds()).length === count) await cluster.sleep(100);
      proxy.statusAt = (address, port) => (address === old.trim() ? 500 : direct(address, port));
      return deploying;
    };
    const shared = "shares the volume media and the database postgres";
    const slow = await deployHarmful(dockerfile(2, '["sim","sleep","20000","listen","0.0.0.0:80","200"]'));
    expect(slow.output).toMatch(new RegExp(`warning: visitors got errors.*${shared}.*\nDeployed`));
    proxy.statusAt = direct;
    await cluster.sleep(70_000);
    const { output } = await deployHarmful(dockerfile(3, answers(500)));
    expect(output).toMatch(new RegExp(`has failed: .*${shared}`));
    expect(output).not.toMatch(/kept from visitors|--no-probe|stop-first/);
  },
);

scenario("a restart ends when the old container has gone, or fails and leaves only that one", async (shop, cluster) => {
  const { docker } = cluster.node;
  const webIds = async () =>
    (await cluster.containers("shop")).flatMap(({ id, environment }) => (environment.SERVICE === "web" ? id : []));
  for (const word of ["broken", "locked"]) {
    docker.onStart = () => undefined;
    await deploy(shop, dockerfile(1, `["sim","print","${word}"]`), `${host} --with postgres -v media:/media`);
    const before = await webIds();
    await shop.mustRun("restart shop/web");
    const ids = await webIds();
    expect(ids.map((id) => before.includes(id))).toEqual([false]);
    await cluster.sleep(70_000);

    docker.onStart = (id) =>
      void cluster.sleep(50).then(async () => (await webIds()).includes(id) && docker.kill(id, 1));
    const { code, stderr } = await shop.run("restart shop/web");
    expect(`${stderr}${code}`).toMatch(new RegExp(`not restarted.*crash.*Last log lines:\\s+${word}.*1$`, "s"));
    expect(stderr.includes("stop-first")).toBe(word === "locked");
    await cluster.sleep(15_000);
    expect(await webIds()).toEqual(ids);
    expect((await shop.mustRun("get pods -n shop -l app.kubernetes.io/name=web -o name")).trim()).not.toContain("\n");
  }
  const request = { namespace: "shop", project: "shop", restarts: true };
  expect(await cluster.post("/wherry/v1/deploy/start", request)).toMatch(/web was not restarted.*"isOk":false/s);
});

scenario("two versions share the data in an image's VOLUME, and so does a later stop-first", async (shop) => {
  const version = (level: number, command?: string) => dockerfile(level, command, "VOLUME /media");
  await deploy(shop, version(1), `${host} --with postgres`);
  const before = await claims(shop);
  const ids = await shop.containerIds();
  expect(await deploy(shop, version(1))).toMatchObject({ ending: "up to date" });
  expect(await shop.containerIds()).toEqual(ids);
  expect(await deploy(shop, version(2, answers(500)))).toMatchObject({ ending: "Rolled back", wasDown: false });
  expect(await deploy(shop, version(3))).toMatchObject({ code: 0, overlaps: true, wasDown: false });
  expect(await deploy(shop, version(3))).toMatchObject({ ending: "up to date" });
  expect(await deploy(shop, version(4), "--update-order stop-first")).toMatchObject({ code: 0, overlaps: false });
  expect(await deploy(shop, version(5), "--update-order=")).toMatchObject({ code: 0, overlaps: true });
  expect(await claims(shop)).toBe(before);
});

scenario("an app that moves from SQLite to PostgreSQL stops first once, and is then not rolled back", async (shop) => {
  await deploy(shop, dockerfile(1), `${host} -v data:/data --with redis`);
  expect(await deploy(shop, dockerfile(2, crashes))).toMatchObject({ ending: "not rolled back", overlaps: false });
  await deploy(shop, dockerfile(3));
  await shop.cluster.sleep(70_000);
  const moved = await deploy(shop, dockerfile(4, answers(500)), "--with postgres");
  expect(moved).toMatchObject({ ending: "not rolled back", overlaps: false });
  await deploy(shop, dockerfile(5), "--with postgres");
  expect(await deploy(shop, dockerfile(6))).toMatchObject({ code: 0, overlaps: true });
});

scenario("a release that adds a volume is rolled back, and the volume stays", async (shop) => {
  await deploy(shop, dockerfile(1), host);
  for (const level of [2, 3])
    expect(await deploy(shop, dockerfile(level, crashes), "-v data:/data")).toMatchObject({ ending: "Rolled back" });
  expect(await claims(shop)).toContain("/data");
});

scenario(
  "an app of an earlier release keeps its order, is told once, and is rolled back (slow)",
  async (shop, cluster) => {
    await deploy(shop, dockerfile(1), `${host} --with postgres -v media:/media`);
    const { overlapsOnVolumes: _, ...record } = await shop.deploymentRecord("shop", "project.shop");
    const patch = JSON.stringify({ data: { "record.json": JSON.stringify(record) } });
    await cluster.wherry(projectDir, ["patch", "configmap/wherry-project.shop", "-n", "shop", "-p", patch], 60_000);
    const ids = await shop.containerIds();
    expect((await deploy(shop, dockerfile(1))).output).toContain("--update-order start-first");
    expect(await shop.containerIds()).toEqual(ids);
    const bad = await deploy(shop, dockerfile(2, crashes));
    expect(bad).toMatchObject({ ending: "Rolled back", overlaps: false });
    expect(bad.output).not.toContain("--update-order");
    await deploy(shop, dockerfile(3), "--update-order start-first");
    expect(await shop.mustRun("rollback shop")).toContain("also undoes --update-order web=start-first");
  },
);

scenario("a Compose service with a volume overlaps only if the setting names it (slow)", async (shop) => {
  const files = (LEVEL: number) =>
    composeFile(
      service("web", {
        expose: [80],
        volumes: ["/data"],
        depends_on: ["postgres"],
        environment: { PROJECT: "shop", SERVICE: "web", LEVEL },
      }),
      service("postgres", { volumes: ["/data"] }),
      service("debug", { ports: ["127.0.0.1:9000:80"] }),
      service("worker"),
    );
  await deploy(shop, files(1));
  const bare = await deploy(shop, files(2), "--update-order start-first");
  expect(bare).toMatchObject({ code: 0, overlaps: false });
  expect(bare.output).toContain("--update-order web=start-first");
  expect(await deploy(shop, files(3), "--update-order web=start-first")).toMatchObject({ code: 0, overlaps: true });
  expect(await shop.mustRun("get deploy/postgres -n shop -o jsonpath={.spec.strategy.type}")).toBe("Recreate");
  for (const [value, cause] of [
    ["api=stop-first", "no such service"],
    ["debug=start-first", "same port of the host"],
    ["web=first", "must be stop-first or start-first"],
    ["worker=stop-first", "applies to no service"],
  ] as const)
    expect((await deploy(shop, files(3), `--update-order ${value}`)).output).toMatch(new RegExp(`error: .*${cause}`));
});

scenario(
  "a built Compose service that stops first only for its volume is told so once (slow)",
  async (shop, cluster) => {
    cluster.node.docker.addRegistryImage("postgres:17");
    const files = (level: number) => {
      const built = { build: ".", volumes: ["uploads:/uploads"], depends_on: ["db"] };
      const worker = { ...built, command: "sim sleep 9000000", environment: { SERVICE: "worker" } };
      const services = { web: built, worker, db: { image: "postgres:17" } };
      return {
        ...dockerfile(level),
        "compose.yaml": JSON.stringify({ name: "shop", services, volumes: { uploads: {} } }),
      };
    };
    const first = await deploy(shop, files(1), "--host web=shop.test");
    expect(first.output.match(/--update-order \S+/g)).toEqual(["--update-order web=start-first"]);
    const second = await deploy(shop, files(2));
    expect(second).toMatchObject({ code: 0, overlaps: false });
    expect(second.output).not.toMatch(/--update-order|waiting for web-/);
    expect(await deploy(shop, files(3), "--update-order web=start-first")).toMatchObject({ code: 0, overlaps: true });
  },
);
