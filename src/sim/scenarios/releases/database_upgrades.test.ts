/** Tests major upgrades of PostgreSQL while visitors and a worker write numbered orders. */
import { expect } from "bun:test";
import { sharedPath } from "../../../apps/apply/databases/upgrade_job.ts";
import type { Container } from "../../workloads/deploys/cluster.ts";
import { projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const host = "shop.example.com";
const upgrade = "deploy --allow data:db:version";
const untried = `${upgrade} --skip-rehearsal`;

function files(
  major: number,
  { level = "1", status = 200, port = "8080:3000", source = "data", mounts = [] as string[] } = {},
) {
  const environment = (SERVICE: string) => ({ PROJECT: "shop", SERVICE, LEVEL: level, WORD: "$WORD" });
  const labels = {
    "traefik.http.routers.web.rule": `Host(\`${host}\`)`,
    "traefik.http.services.web.loadbalancer.server.port": "3000",
  };
  const services = {
    ...service("web", {
      command: `sim listen 0.0.0.0:3000 ${status}`,
      labels,
      ports: [port],
      depends_on: ["worker"],
      environment: environment("web"),
    }),
    ...service("worker", { environment: environment("worker") }),
    ...service("db", {
      image: `postgres:${major}`,
      volumes: [`${source}:/var/lib/postgresql${major < 18 ? "/data" : ""}`, ...mounts],
      healthcheck: { test: ["CMD", "pg_isready"], interval: "2s" },
    }),
  };
  return { "compose.yaml": JSON.stringify({ name: "shop", services, volumes: { data: {}, extra: {} } }) };
}

const dataOf = ({ writableMounts }: Container) =>
  [...writableMounts].find(([path]) => path.includes("postgresql")) ?? [];
const fileOf = (database: Container) => `${dataOf(database)[0]}/orders`;
const isInJob = ({ writableMounts }: Container) => writableMounts.has(sharedPath);

/** Plays PostgreSQL, the Job's scripts and the customers. */
class Orders {
  readonly confirmed: string[] = [];
  /** The moments of the upgrade that production has reached. */
  readonly moments = new Set<string>();
  fault: "copy" | "app" | undefined;
  copyMs = 6000;
  readonly #shop: Shop;
  /** When each new version's container started, or "loaded". */
  readonly #copies = new Map<string, number | "loaded">();
  #isRunning = true;
  #loop: Promise<void> | undefined;

  constructor(shop: Shop) {
    this.#shop = shop;
  }

  static async install(shop: Shop): Promise<Orders> {
    const orders = new Orders(shop);
    const { cluster } = shop;
    const { docker, proxy } = cluster.node;
    for (const major of [17, 18]) docker.addRegistryImage(`postgres:${major}`);
    docker.programs.set("pg_isready", () => ["sim", "exit", "0"]);
    docker.programs.set("bash", ({ pod }) => ["sim", "exit", orders.#copies.get(pod.uid) === "loaded" ? "0" : "1"]);
    const { statusAt } = proxy;
    proxy.statusAt = (...at) =>
      orders.fault === "app" && orders.moments.has("judging") && orders.#hasJob ? 500 : statusAt(...at);
    await cluster.writeProjectFiles(projectDir, files(17));
    await shop.mustRun("deploy -e WORD=first");
    orders.#loop = orders.#run();
    await cluster.sleep(2000);
    await cluster.writeProjectFiles(projectDir, files(18));
    return orders;
  }

  #hasJob = false;
  #podOf = ({ id }: Container) => this.#shop.cluster.node.docker.containers.get(id)?.config.pod;

  async #run(): Promise<void> {
    const { cluster } = this.#shop;
    for (; this.#isRunning; await cluster.sleep(200)) {
      const all = await cluster.containers("shop");
      for (const one of all.filter((each) => isInJob(each) && each.image.includes("18"))) await this.#copy(one, all);
      const running = all.filter((one) => this.#podOf(one)?.namespace === "shop");
      const has = (name: string) => running.some(({ environment }) => environment.SERVICE === name);
      const servers = running.filter(({ environment }) => environment.SERVICE === "db");
      const directories = servers.map((one) => dataOf(one)[1]);
      if (new Set(directories).size < directories.length) this.moments.add("two servers on one directory");
      this.#hasJob = servers.some(isInJob);
      if (has("worker") && this.#hasJob) this.moments.add("a worker before the commit");
      if (!has("worker") && !this.#hasJob) this.moments.add("stopping");
      if (this.#hasJob) this.moments.add(has("web") ? "judging" : "copying");
      if (!this.#hasJob && servers.some(({ image }) => image.includes("18"))) this.moments.add("committed");
      const database = servers.find(
        (one) =>
          !isInJob(one) || (this.#copies.get(this.#podOf(one)?.uid ?? "") === "loaded" && one.image.includes("18")),
      );
      if (database === undefined || !(has("worker") || (has("web") && this.#isOpen))) continue;
      const order = `${this.confirmed.length + 1}`;
      await database.write(fileOf(database), `${(await database.read(fileOf(database))) ?? ""}${order} `);
      this.confirmed.push(order);
    }
  }

  async #copy(next: Container, all: readonly Container[]): Promise<void> {
    const { cluster } = this.#shop;
    const uid = this.#podOf(next)?.uid ?? "";
    const startedMs = this.#copies.get(uid) ?? cluster.nowMs();
    const old = all.find((one) => one !== next && this.#podOf(one)?.uid === uid);
    this.#copies.set(uid, startedMs);
    if (startedMs === "loaded" || old === undefined || cluster.nowMs() - startedMs < this.copyMs) return;
    if (this.fault === "copy") return cluster.node.docker.kill(next.id, 3);
    await next.write(fileOf(next), (await old.read(fileOf(old))) ?? "");
    this.#copies.set(uid, "loaded");
  }

  get #isOpen(): boolean {
    const { cluster } = this.#shop;
    const hosts = cluster.node.proxy.state?.http?.listeners.flatMap((listener) => listener.hosts) ?? [];
    const [backend] = hosts.find(({ name }) => name === host)?.routes[0]?.backends ?? [];
    const servesDomain = Boolean(backend?.endpoints.length) && !backend?.filters?.some(({ type }) => type === "answer");
    return servesDomain || cluster.backendsOf({ address: "node", port: 8080 }).length > 0;
  }

  async until(moment: string): Promise<void> {
    while (!this.moments.has(moment)) await this.#shop.cluster.sleep(100);
  }

  /** Checks that the app takes orders again, has all of them, and has nothing left of the pause. */
  async expectServing(major: number, claims: string): Promise<void> {
    const shop = this.#shop;
    const count = this.confirmed.length;
    await shop.cluster.sleep(15_000);
    expect([this.#isOpen, this.confirmed.length > count]).toEqual([true, true]);
    const running = await shop.cluster.containers("shop");
    expect(running.map(({ environment }) => environment.SERVICE).sort()).toEqual(["db", "web", "worker"]);
    const [database] = running.filter(({ environment }) => environment.SERVICE === "db");
    expect(database?.image).toContain(`${major}`);
    const confirmed = this.confirmed.slice(0, -1).join(" ");
    expect(database && (await database.read(fileOf(database)))).toStartWith(confirmed);
    expect(this.moments).not.toContain("two servers on one directory");
    expect((await shop.run("get pvc,jobs -n shop -o jsonpath={.items[*].metadata.name}")).stdout).toBe(claims);
    expect(await shop.mustRun("get deployments,services,pvc -n shop -o json")).not.toMatch(
      /wherry.io\/(closed|database-pause)/,
    );
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#loop;
  }
}

const withOrders = (title: string, work: (shop: Shop, orders: Orders) => Promise<void>) =>
  scenario(title, async (shop) => {
    const orders = await Orders.install(shop);
    await work(shop, orders).finally(() => orders.stop());
  });

async function failureOf(shop: Shop, line: string): Promise<string> {
  const { code, stdout, stderr } = await shop.run(line);
  expect(code, stdout + stderr).not.toBe(0);
  return stdout + stderr;
}

withOrders("an upgrade is rehearsed, loses no order, and outlives a rollback", async (shop, orders) => {
  expect(await failureOf(shop, "deploy")).toContain("--allow data:db:version");
  expect(await failureOf(shop, upgrade)).toMatch(/backup schedule.*--skip-rehearsal/s);
  await shop.mustRun("backup schedule @daily --to /mnt/backups");
  const output = await shop.mustRun(upgrade);
  expect(output).toMatch(/will stop shop for about \d+s.*db is upgraded to PostgreSQL 18/s);
  expect([...orders.moments]).toEqual(["stopping", "copying", "judging", "committed"]);
  await orders.expectServing(18, "data-pg18");
  expect(await shop.mustRun("deploy")).toContain("up to date");
  expect(await failureOf(shop, "rollback shop --with-data")).toContain("restore --at");
  expect(await shop.mustRun("rollback shop")).toContain("db stays on postgres:18");
  await shop.mustRun("env shop WORD=other");
  await orders.expectServing(18, "data-pg18");
});

for (const [fault, cause] of [
  ["copy", "the copy has failed"],
  ["app", "the app fails with the new version"],
] as const)
  withOrders(
    `if the ${fault} fails, the old version serves with its data${fault === "app" ? " (slow)" : ""}`,
    async (shop, orders) => {
      orders.fault = fault;
      await shop.cluster.writeProjectFiles(projectDir, files(18, { level: "2" }));
      expect(await failureOf(shop, untried)).toMatch(new RegExp(`keeps PostgreSQL 17.*${cause}`, "s"));
      await orders.expectServing(17, "data");
      expect(await shop.levelEnvByService()).toEqual({ web: "1", worker: "1" });
      orders.fault = undefined;
      await shop.mustRun(untried);
      await orders.expectServing(18, "data-pg18");
    },
  );

withOrders("a service with a port of the host is not started before the commit (slow)", async (shop, orders) => {
  const deploy = async (major: number) => {
    await shop.cluster.writeProjectFiles(projectDir, files(major, { port: "127.0.0.1:8080:3000" }));
    return shop.run(untried);
  };
  await deploy(17);
  expect((await deploy(18)).stderr).toContain("web cannot be checked during the stop");
  expect([...orders.moments]).not.toContain("judging");
  await orders.expectServing(18, "data-pg18");
});

withOrders("a Git source upgrades once it is approved, and a push meanwhile waits (slow)", async (shop, orders) => {
  const { cluster } = shop;
  const repository = await cluster.push("shop", files(17));
  await shop.mustRun(`source add ${repository} --interval 10s -e WORD=first --allow owner:project:shop`);
  await cluster.push("shop", files(18));
  const refusal = await failureOf(shop, "source sync shop --skip-rehearsal");
  const [, approve = ""] = /run: wherry (source approve .*)/.exec(refusal) ?? [];
  orders.copyMs = 30_000;
  const sync = shop.run(approve);
  await orders.until("copying");
  expect((await shop.run("status shop")).stdout).toContain("paused for the upgrade of db");
  expect(await shop.mustRun("source logs shop")).toContain("copying the data of db");
  await cluster.push("shop", files(18, { level: "2" }));
  await orders.until("committed");
  expect((await sync).stderr).toMatch(/copying the data of db.*db is upgraded to PostgreSQL 18, after a stop/s);
  await shop.mustRun("source sync shop");
  await orders.expectServing(18, "data-pg18");
  expect(await shop.levelEnvByService()).toEqual({ web: "2", worker: "2" });
});

withOrders("a Git source that cannot rehearse its upgrade names its own command (slow)", async (shop, orders) => {
  const repository = await shop.cluster.push("shop", files(17));
  await shop.mustRun(`source add ${repository} -e WORD=first --allow owner:project:shop`);
  await shop.cluster.push("shop", files(18));
  const [, approve = ""] = /run: wherry (source approve .*)/.exec(await failureOf(shop, "source sync shop")) ?? [];
  const [, skip = ""] = /untried with "wherry (.*)"/.exec(await failureOf(shop, approve)) ?? [];
  expect(skip).toBe("source sync shop --skip-rehearsal");
  expect(await failureOf(shop, skip)).toContain(approve);
  await shop.mustRun(approve);
  await orders.expectServing(18, "data-pg18");
});

withOrders("a restore from before the upgrade names the way back (slow)", async (shop, orders) => {
  await shop.mustRun("backup now --to /mnt/backups --volumes");
  await shop.mustRun(untried);
  await orders.stop();
  const { stderr } = await shop.run("restore /mnt/backups -n shop --in-place");
  const [, command = ""] = /STILL RUNS ON ITS NEWER DATABASE.*run: wherry (.*)/.exec(stderr) ?? [];
  expect(await shop.mustRun(command)).toContain("lacks every write since the upgrade");
  expect(await shop.mustRun("get deployment db -n shop -o jsonpath={..image}")).toBe("postgres:17");
});

async function restoreAfterUpgrade(shop: Shop, dataEntry: string) {
  const mounts = ["extra:/extra"];
  await shop.cluster.writeProjectFiles(projectDir, files(17, { mounts }));
  await shop.mustRun("deploy");
  await shop.mustRun("backup now --to /mnt/backups --volumes");
  await shop.cluster.writeProjectFiles(projectDir, files(18, { mounts }));
  await shop.mustRun(untried);
  const database = (await shop.cluster.containers("shop")).find(({ environment }) => environment.SERVICE === "db");
  await shop.cluster.node.files.makeDirectory(`${database && dataOf(database)[1]}/${dataEntry}`, 0o700);
  return shop.run("restore /mnt/backups -n shop --in-place");
}

withOrders("a second mount does not prevent a restore from before the upgrade (slow)", async (shop, orders) => {
  const { code, stderr } = await restoreAfterUpgrade(shop, "pg_tblspc");
  expect([code, stderr]).toEqual([0, expect.stringContaining("STILL RUNS ON ITS NEWER DATABASE")]);
  await orders.expectServing(18, "data data-pg18 extra");
});

for (const link of ["pg_tblspc/16385", "18/docker/pg_tblspc/16385"])
  withOrders(`the tablespace ${link} is not replaced under the upgraded database (slow)`, async (shop, orders) => {
    const { code, stderr } = await restoreAfterUpgrade(shop, link);
    expect([code, stderr]).toEqual([1, expect.stringContaining("nothing was restored")]);
    await orders.expectServing(18, "data-pg18 extra");
  });

withOrders("an undelete of the old volume does not bring a failed copy along (slow)", async (shop, orders) => {
  orders.fault = "copy";
  await failureOf(shop, untried);
  orders.fault = undefined;
  await shop.mustRun(untried);
  await shop.cluster.sleep(10_000);
  await shop.mustRun("undelete pvc data -n shop");
  await orders.expectServing(18, "data data-pg18");
});

withOrders("a release that fails after the commit is rolled back without the database (slow)", async (shop, orders) => {
  await shop.cluster.writeProjectFiles(projectDir, files(18, { level: "2", status: 500 }));
  expect(await failureOf(shop, untried)).toMatch(/(?<!not )rolled back/i);
  await orders.expectServing(18, "data-pg18");
  expect(await shop.levelEnvByService()).toEqual({ web: "1", worker: "1" });
});

withOrders("on a terminal, the owner can decline the stop after the rehearsal (slow)", async (shop, orders) => {
  await shop.mustRun("backup schedule @daily --to /mnt/backups");
  shop.cluster.typedInput = "n\n";
  expect(await failureOf(shop, upgrade)).toMatch(/will stop shop for about.*was not upgraded/s);
  expect([...orders.moments]).toEqual([]);
});

for (const moment of ["stopping", "copying", "judging", "committed"]) {
  const [major, claim] = moment === "committed" ? [18, "data-pg18"] : [17, "data"];
  withOrders(
    `a power cut while ${moment} leaves one complete database${moment === "judging" ? "" : " (slow)"}`,
    async (shop, orders) => {
      const { cluster } = shop;
      const deploy = shop.run(untried);
      await orders.until(moment);
      cluster.stallClients(700_000);
      cluster.node.cutPower();
      cluster.node.docker.restart();
      await cluster.start();
      await cluster.sleep(120_000);
      await orders.expectServing(major, claim);
      await deploy;
    },
  );

  withOrders(`a client that stalls while ${moment} loses no order when it goes on (slow)`, async (shop, orders) => {
    const deploy = shop.run(untried);
    await orders.until(moment);
    shop.cluster.stallClients(60_000);
    await deploy;
    await shop.mustRun(untried);
    await orders.expectServing(18, "data-pg18");
  });
}

async function interruptCopy(shop: Shop, orders: Orders) {
  // The inspection of the database ends at once.
  shop.cluster.node.docker.programs.set("sh", () => ["sim", "exit", "1"]);
  orders.copyMs = 100_000;
  await shop.cluster.wherry(projectDir, untried.split(" "), 40_000);
  expect(orders.moments).toContain("copying");
}

withOrders("an interrupted upgrade can be repeated while the server rolls it back (slow)", async (shop, orders) => {
  await shop.mustRun("backup schedule @daily --to /mnt/backups");
  await interruptCopy(shop, orders);
  expect(await shop.mustRun(upgrade)).not.toContain("Saved volume shop/data-pg18");
  await orders.expectServing(18, "data-pg18");
});

withOrders("an interrupted upgrade into a directory can be repeated at once (slow)", async (shop, orders) => {
  await shop.cluster.writeProjectFiles(projectDir, files(18, { source: "./pg18" }));
  await interruptCopy(shop, orders);
  expect(await shop.mustRun(untried)).toContain("db is upgraded");
});

withOrders("after a cut that follows the commit, down and up keep the new data (slow)", async (shop, orders) => {
  const deploy = shop.run(untried);
  await orders.until("committed");
  await shop.cluster.restartServer();
  await shop.mustRun("compose down");
  await deploy;
  await shop.mustRun("compose up -d");
  await orders.expectServing(18, "data-pg18");
});

withOrders("another deploy waits for a long upgrade, and a stop undoes it (slow)", async (shop, orders) => {
  orders.copyMs = 400_000;
  const deploy = shop.run(untried);
  await orders.until("copying");
  await failureOf(shop, "env shop WORD=other");
  expect(await shop.mustRun("get jobs -n shop")).toContain("db-upgrade");
  await shop.mustRun("compose stop");
  expect((await deploy).code).not.toBe(0);
  expect(await shop.containerIds()).toEqual([]);
  await shop.mustRun("compose start");
  await orders.expectServing(17, "data");
});
