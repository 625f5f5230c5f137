/** A database's whole life under a stream of numbered orders: mistakes, imports, a major upgrade and lost servers. */
import assert from "node:assert/strict";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { rfc3339 } from "../../../src/env/clock.ts";
import { WalStatus } from "../../../src/wherry_api/storage/continuous_backup.ts";
import { eventually } from "../../e2e/support/command.ts";
import { DocPage } from "../../e2e/support/doc_page.ts";
import { compileProgram } from "../../e2e/support/program_image.ts";
import type { SystemdHost } from "../../e2e/support/systemd_host.ts";
import { buildImages } from "../load_images.ts";
import { shopDomain } from "./customers.ts";
import type { Lab, Stages } from "./lab.ts";

type Destination = "directory" | "s3";

/** The shorter outage is just long enough for the alert. */
const outageMinutesOf = (destination: Destination) =>
  z.coerce
    .number()
    .positive()
    .parse(process.env.OUTAGE_MINUTES ?? (destination === "s3" ? 60 : 7));
const images = { "postgres:17-trixie": "postgres:17", "postgres:18": "postgres:18", "redis:8": "redis:7" };
const dockerfile = 'FROM redis:8\nCOPY order_server /\nEXPOSE 8080\nENTRYPOINT ["/order_server"]\nCMD []\n';
const Status = z.object({ continuousBackups: z.array(WalStatus) });

/** The script has $TO, and the variables of a bucket. */
const run = (lab: Lab, host: SystemdHost, script: string) => lab.run(host, `. /shared/destination; ${script}`);
const sql = async (host: SystemdHost, statement: string, namespace = "shop") =>
  (await host.run(`wherry db shell shop -n ${namespace} -- -qAt`, statement)).trim();
const readStatus = async (host: SystemdHost) =>
  Status.parse(JSON.parse((await host.attempt("wherry status -o json")).stdout));

class Orders {
  readonly attempts: { number: string; startMs: number; endMs: number; isConfirmed: boolean }[] = [];
  /** The server that the customers use. */
  host: SystemdHost;

  private constructor(host: SystemdHost) {
    this.host = host;
  }

  static async during(lab: Lab, host: SystemdHost, work: (orders: Orders) => Promise<void>): Promise<void> {
    const orders = new Orders(host);
    let isOver = false;
    const keepOrdering = async () => {
      for (let count = Date.now(); !isOver; await Bun.sleep(100)) {
        const [number, startMs] = [`n${count++}`, Date.now()];
        const visitor = Object.assign(lab.visitor(shopDomain, orders.host.address), { timeoutSeconds: 10 });
        const { status } = await visitor.request(`/orders/${number}`, ["--data", number]);
        orders.attempts.push({ number, startMs, endMs: Date.now(), isConfirmed: status === 201 });
      }
    };
    const ordering = keepOrdering();
    try {
      await orders.untilServed();
      await work(orders);
    } finally {
      isOver = true;
      await ordering;
    }
  }

  async untilServed(): Promise<void> {
    const sinceMs = Date.now();
    const isServed = () => this.attempts.some(({ startMs, isConfirmed }) => isConfirmed && startMs > sinceMs);
    await eventually("an order to be confirmed", isServed, 600_000);
  }

  /** Returns a whole second that has orders before and after it. */
  async markSecond(): Promise<number> {
    await this.untilServed();
    const atMs = Math.ceil(Date.now() / 1000) * 1000;
    await Bun.sleep(atMs - Date.now());
    await this.untilServed();
    return atMs;
  }

  /** The orders that were confirmed until `atMs` and are not stored, and those that began after it and are. */
  async compare(atMs = Date.now(), namespace = "shop") {
    const read = () => sql(this.host, "SELECT number FROM orders", namespace);
    const stored = new Set((await eventually("the stored orders", read, 300_000)).split("\n"));
    return {
      missing: this.attempts.filter((one) => one.isConfirmed && one.endMs <= atMs && !stored.has(one.number)),
      later: this.attempts.filter((one) => one.startMs > atMs && stored.has(one.number)),
    };
  }
}

/** Waits for a period that runs until now, and that began after `sinceMs` if that is given. */
function untilRecoverable(host: SystemdHost, sinceMs = 0) {
  const isRecoverable = async () => {
    await Bun.sleep(3000);
    const [status] = (await readStatus(host)).continuousBackups;
    const last = status?.periods.at(-1);
    return last !== undefined && last.to === undefined && Date.parse(last.from) >= sinceMs && !status?.problem;
  };
  return eventually("a period that can be recovered", isRecoverable, 900_000);
}

async function expectForkAt(lab: Lab, orders: Orders, atMs: number): Promise<void> {
  await run(lab, orders.host, `wherry fork shop shop-before --at ${rfc3339(atMs)} --timeout 10m`);
  assert.deepEqual(await orders.compare(atMs, "shop-before"), { missing: [], later: [] });
  await run(lab, orders.host, "wherry exec shop/postgres -n shop-before -- pg_amcheck -U app --install-missing app");
}

/** Drops the table, and gets it back with the commands of the guide. */
async function dropAndRecover(lab: Lab, host: SystemdHost): Promise<void> {
  await Orders.during(lab, host, async (orders) => {
    const atMs = await orders.markSecond();
    await sql(host, "DROP TABLE orders");
    await expectForkAt(lab, orders, atMs);
    await run(lab, host, new DocPage("guides/databases").script("pg_dump -U app -t orders"));
    assert.deepEqual((await orders.compare(atMs)).missing, []);
    await orders.untilServed();
  });
}

/** Cuts the power once the command has printed `line`. */
async function cutPowerAfter(lab: Lab, host: SystemdHost, command: string, line: string): Promise<void> {
  await host.run(": >/srv/output");
  const running = run(lab, host, `${command} >/srv/output 2>&1 || true; echo ENDED >>/srv/output`).catch(
    () => undefined,
  );
  const wait = `timeout 900 grep -m1 -e '${line}' -e ENDED < <(tail -n+1 -f /srv/output 2>&-) | grep -v ENDED || { cat /srv/output; false; }`;
  await lab.run(host, wait);
  await host.reboot({ isPowerCut: true });
  await running;
}

async function install(lab: Lab, destination: Destination, serverCount: 1 | 3): Promise<void> {
  const [first, ...others] = lab.hosts;
  await lab.create();
  await lab.loadImages([first], buildImages(images));
  const directory = lab.sharePackage("current");
  for (const host of lab.hosts) await lab.install(host, directory, "apt install ./wherry_*.deb btrfs-progs");
  await first.run("systemctl enable --now wherry");
  await lab.untilStatus(first, "single server", ["backup"]);
  for (const host of others.slice(0, serverCount - 1)) await lab.join(host, "server");
  let variables = { TO: "/mnt/backups" };
  if (destination === "s3") {
    const { S3Server } = await import("../../e2e/support/s3_server.ts");
    // It ends with the lab's network.
    const server = await S3Server.start({ namespace: lab.network.name, address: "192.0.2.1", keptIn: lab.shared });
    await server.createBucket("backups");
    variables = { ...server.variables, TO: "s3://backups/shop" };
  }
  const exports = Object.entries(variables).map(([name, value]) => `export ${name}='${value}'\n`);
  writeFileSync(join(lab.shared, "destination"), exports.join(""));
}

async function deploy(lab: Lab): Promise<void> {
  const [first] = lab.hosts;
  await lab.internet.point(shopDomain, [first.address]);
  copyFileSync(await compileProgram("order_server"), join(lab.shared, "order_server"));
  await first.run("mkdir -p /srv/shop; cp /shared/order_server /srv/shop; cat >/srv/shop/Dockerfile", dockerfile);
  const flags = "--tls internal --with postgres --volume uploads:/uploads --volume /data";
  await run(lab, first, "docker build -q -t shop:1 shop");
  await run(lab, first, `wherry deploy --name shop --image shop:1 --host ${shopDomain} ${flags}`);
  const started = () => sql(first, "SELECT pg_postmaster_start_time()");
  const before = await started();
  await run(lab, first, 'wherry backup schedule @weekly --to "$TO" --keep 1');
  await untilRecoverable(first);
  assert.equal(await started(), before, "the database has restarted");
}

/** One server, whose loss is the last stage. */
export const databaseStages = (destination: Destination): Stages => ({
  install: (lab) => install(lab, destination, 1),
  deploy,
  drop: (lab) => dropAndRecover(lab, lab.hosts[0]),

  async idle(lab) {
    const [first] = lab.hosts;
    // The first base precedes every upload, and a drill fails a volume that comes back empty.
    await run(lab, first, "wherry backup now");
    const archived = () => sql(first, "SELECT archived_count FROM pg_stat_archiver");
    // Autovacuum may still commit after the last orders.
    const staysIdle = async () => (await archived()) === (await Bun.sleep(130_000).then(archived));
    await eventually("two minutes without a segment", staysIdle, 600_000);
    assert.equal((await readStatus(first)).continuousBackups[0]?.periods.at(-1)?.to, undefined);
    assert.match(await run(lab, first, "wherry backup drill shop"), /the database is at/);
  },

  async "in-place"(lab) {
    const [first] = lab.hosts;
    const startMs = Date.now();
    await Orders.during(lab, first, async (orders) => {
      const atMs = await orders.markSecond();
      await sql(first, "DROP TABLE orders");
      const placed = orders.attempts.map(({ number }) => number);
      await run(lab, first, `wherry restore "$TO" -n shop --in-place --at ${rfc3339(atMs)}`);
      const { missing, later } = await orders.compare(atMs);
      assert.deepEqual([...missing, ...later.filter(({ number }) => placed.includes(number))], []);
    });
    await untilRecoverable(first, startMs);
    await dropAndRecover(lab, first);
  },

  async "import-cuts"(lab) {
    const [first] = lab.hosts;
    const fill = "CREATE TABLE stock AS SELECT n, 'dump' AS side FROM generate_series(1, 300000) n";
    await sql(first, `DROP TABLE IF EXISTS stock; ${fill}`);
    await first.run("wherry db dump shop | gzip >/srv/shop.sql.gz");
    const command = "wherry db import shop shop.sql.gz --yes";
    const sides = () => sql(first, "SELECT side, count(*) FROM stock GROUP BY 1");
    for (const line of ["loading the dump", "stopping web", "replaced the database"]) {
      await sql(first, "UPDATE stock SET side = 'live'");
      await cutPowerAfter(lab, first, command, line);
      await Orders.during(lab, first, async () => assert.match(await sides(), /^(live|dump)\|300000$/));
    }
    assert.equal(await sides(), "dump|300000");
    assert.match(await run(lab, first, command), /shop serves again/);
    assert.equal(await sql(first, "SELECT count(*) FROM pg_database WHERE datname LIKE 'wherry%'"), "0");
  },

  async outage(lab) {
    const [first] = lab.hosts;
    const outageMinutes = outageMinutesOf(destination);
    // The customers come from the bucket's address, so only its port is closed.
    const rule = (verb: string) => `iptables ${verb} OUTPUT -p tcp --dport "\${AWS_ENDPOINT_URL##*:}" -j DROP`;
    const [start, end] =
      destination === "s3" ? [rule("-I"), rule("-D")] : ["mount -t tmpfs none /mnt/backups", "umount /mnt/backups"];
    await untilRecoverable(first);
    await Orders.during(lab, first, async (orders) => {
      const startMs = Date.now();
      await run(lab, first, start);
      const atMs = await orders.markSecond();
      await Bun.sleep(outageMinutes * 60_000);
      if (outageMinutes > 6)
        assert.equal((await readStatus(first)).continuousBackups[0]?.problem?.reason, "ContinuousBackupBehind");
      await run(lab, first, end);
      assert.deepEqual(
        orders.attempts.filter((one) => one.startMs > startMs && !one.isConfirmed),
        [],
      );
      await untilRecoverable(first);
      await expectForkAt(lab, orders, atMs);
      await run(lab, first, "wherry fork delete shop-before");
    });
  },

  async upgrade(lab) {
    const [first] = lab.hosts;
    const command = "wherry deploy --name shop --saved-files --with postgres:18 --allow data:postgres:version";
    const major = (namespace?: string) =>
      sql(first, "SELECT current_setting('server_version_num')::int / 10000", namespace);
    await Orders.during(lab, first, async (orders) => {
      for (const line of ["stopping web", "copying the data", "without visitors"]) {
        await cutPowerAfter(lab, first, `${command} --skip-rehearsal`, line);
        await orders.untilServed();
        assert.deepEqual([await major(), (await orders.compare()).missing], ["17", []]);
      }
      await untilRecoverable(first);
      const atMs = await orders.markSecond();
      // With S3, the upgrade is rehearsed and runs to its end. Otherwise the power fails just after its commit.
      if (destination === "s3")
        console.log(`   ${/upgraded to .*? stop of [^.]*/.exec(await run(lab, first, command))}`);
      else await cutPowerAfter(lab, first, `${command} --skip-rehearsal`, "has its data in PostgreSQL 18");
      await orders.untilServed();
      assert.deepEqual([await major(), (await orders.compare()).missing], ["18", []]);
      await run(lab, first, command);
      await untilRecoverable(first, atMs);
      await expectForkAt(lab, orders, atMs);
      assert.equal(await major("shop-before"), "17");
      await run(lab, first, "wherry fork delete shop-before");
    });
    await dropAndRecover(lab, first);
  },

  async "lost-server"(lab) {
    const [first, second] = lab.hosts;
    await untilRecoverable(first);
    await Orders.during(lab, first, async (orders) => {
      await Bun.sleep(60_000 * (2 + Math.random()));
      const cutMs = Date.now();
      await first.cutPower(lab.network);
      orders.host = second;
      await run(lab, second, 'wherry restore "$TO"; systemctl enable --now wherry');
      await orders.untilServed();
      await expectLastMinute(orders, cutMs);
      await run(lab, second, "wherry backup adopt");
      await untilRecoverable(second, cutMs);
    });
    await dropAndRecover(lab, second);
  },
});

async function expectLastMinute(orders: Orders, cutMs: number): Promise<void> {
  const { missing } = await orders.compare(cutMs);
  const lostSeconds = (cutMs - (missing[0]?.endMs ?? cutMs)) / 1000;
  console.log(`   ${missing.length} orders of the last ${lostSeconds.toFixed(0)} s were lost`);
  assert(lostSeconds <= 60, "more than a minute was lost");
}

/** Three servers: first a local volume on a dead node, and then a failover. */
export const databaseClusterStages = (destination: Destination): Stages => {
  const holderAndOther = async ({ hosts }: Lab) => {
    const node = await hosts[0].run("wherry get pods -n shop -l app.kubernetes.io/name=postgres -o wide");
    const holder = hosts.find(({ name }) => node.includes(name)) ?? assert.fail(node);
    return [holder, hosts[holder === hosts[0] ? 1 : 0]] as const;
  };
  return {
    install: (lab) => install(lab, destination, 3),
    deploy,

    async "dead-node"(lab) {
      const [holder, other] = await holderAndOther(lab);
      await Orders.during(lab, other, async (orders) => {
        await Bun.sleep(60_000 * (2 + Math.random()));
        const cutMs = Date.now();
        await holder.cutPower(lab.network);
        await eventually("the node's deletion", () => other.run(`wherry delete node ${holder.name}`), 300_000);
        await run(lab, other, 'wherry restore "$TO" -n shop --in-place');
        await orders.untilServed();
        await expectLastMinute(orders, cutMs);
      });
      await holder.create(lab.network);
      await lab.untilStatus(other, "Recovery:");
    },

    async failover(lab) {
      await run(lab, lab.hosts[0], "wherry deploy --name shop --saved-files --failover");
      await lab.untilStatus(lab.hosts[0], "Recovery:");
      const [holder, other] = await holderAndOther(lab);
      await untilRecoverable(other);
      const cutMs = Date.now();
      await holder.cutPower(lab.network);
      await untilRecoverable(other, cutMs);
      await dropAndRecover(lab, other);
    },
  };
};
