/** Cuts the power and the cables of servers while customers write, first without `--sync-writes` and then with it. */
import assert from "node:assert/strict";
import { copyFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { z } from "zod";
import { eventually } from "../../e2e/support/command.ts";
import { compileProgram } from "../../e2e/support/program_image.ts";
import type { SystemdHost } from "../../e2e/support/systemd_host.ts";
import { installWordpress } from "../apps/wordpress.ts";
import { buildImages } from "../load_images.ts";
import { Customers, shopDomain } from "./customers.ts";
import { installServers } from "./install_servers.ts";
import type { Lab, Stages } from "./lab.ts";
import { wordpressDomain } from "./sites.ts";

const cuts = z.coerce.number().int().positive().default(20).parse(process.env.CUTS);
const roles = ["holder", "standby", "leader"] as const;
export const shopImages = { "postgres:17-trixie": "postgres:15", "redis:8": "redis:7" };
const images = { ...shopImages, "wordpress:6": "wordpress:6", "mariadb:10": "mariadb:10" };
const dockerfile = 'FROM redis:8\nCOPY order_server /\nEXPOSE 8080\nENTRYPOINT ["/order_server"]\nCMD []\n';
/** WordPress's files are in its image's VOLUME, which no manifest names. */
const blog = {
  services: {
    web: {
      ...{ image: "wordpress:6", restart: "always", depends_on: ["db"] },
      environment: {
        WORDPRESS_DB_HOST: "db",
        WORDPRESS_DB_NAME: "blog",
        WORDPRESS_DB_USER: "blog",
        WORDPRESS_DB_PASSWORD: "secret",
      },
    },
    db: {
      ...{ image: "mariadb:10", restart: "always", volumes: ["db:/var/lib/mysql"] },
      environment: {
        MARIADB_DATABASE: "blog",
        MARIADB_USER: "blog",
        MARIADB_PASSWORD: "secret",
        MARIADB_ROOT_PASSWORD: "secret",
      },
    },
  },
  volumes: { db: {} },
};
const allowFloods = "<?php add_filter('wp_is_comment_flood', '__return_false', 99);";

const Status = z.object({
  cluster: z.object({ members: z.object({ name: z.string(), isLeader: z.boolean() }).array() }),
  survival: z.object({ apps: z.object({ survives: z.boolean(), promise: z.string().optional() }).array() }),
  volumes: z
    .object({ namespace: z.string(), node: z.string(), replication: z.object({ standby: z.string() }) })
    .array(),
});
export type FailoverPromise = "lastSeconds" | "inSync";

type Servers = Record<(typeof roles)[number], SystemdHost> & { readonly holders: readonly SystemdHost[] };

/** Waits until every app would survive with that promise, and returns the shop's servers. */
export function untilPromised(lab: Lab, promise: FailoverPromise): Promise<Servers> {
  const hostOf = (name: string | undefined) => lab.hosts.find((host) => host.name === name) ?? assert.fail();
  const check = async () => {
    await Bun.sleep(2000);
    const { cluster, survival, volumes } = Status.parse(
      JSON.parse((await lab.hosts[0].attempt("wherry status -o json")).stdout),
    );
    assert(
      survival.apps.length > 0 && survival.apps.every((app) => app.survives && app.promise === promise),
      JSON.stringify(survival),
    );
    const ofShop = volumes.filter(({ namespace }) => namespace === "shop");
    const holders = ofShop.map(({ node }) => hostOf(node));
    const standbys = ofShop.map(({ replication }) => hostOf(replication.standby));
    // If possible, one whose loss makes nothing fail over.
    const standby = standbys.find((host) => !holders.includes(host)) ?? standbys[0] ?? assert.fail();
    const leader = hostOf(cluster.members.find(({ isLeader }) => isLeader)?.name);
    return { holder: holders[Math.floor(holders.length * Math.random())] ?? assert.fail(), holders, standby, leader };
  };
  return eventually(`the promise ${promise}`, check, 420_000);
}

export const otherThan = ({ hosts }: Lab, host: SystemdHost) => hosts[host === hosts[0] ? 1 : 0];

export async function withCustomers(
  lab: Lab,
  work: (customers: Customers) => Promise<void>,
  domains = [shopDomain, wordpressDomain],
): Promise<void> {
  const customers = new Customers(lab, domains);
  customers.start();
  try {
    await customers.untilServed();
    await work(customers);
  } finally {
    await customers.stop();
  }
}

/** Cuts one server off, and resolves to the function that brings it back. */
async function cut(lab: Lab, host: SystemdHost, what: "power" | "cable"): Promise<() => Promise<void>> {
  await (what === "power" ? lab.cutPowerAndPool(host) : lab.network.setLink(host.name, "down"));
  return () => (what === "power" ? host.create(lab.network) : lab.network.setLink(host.name, "up"));
}

/** Seconds until the shop has read from all its stores. Each attempt is short, because one to a lost pod can hang. */
async function secondsUntilAnswer(lab: Lab, host: SystemdHost, sinceMs: number): Promise<number> {
  const visitor = lab.visitor(shopDomain, host.address);
  visitor.timeoutSeconds = 2;
  await eventually("the shop to answer", () => visitor.read("/orders"), 280_000);
  return Math.round((Date.now() - sinceMs) / 1000);
}

/** The kind of cut alternates, and the role changes with each. Stops at the first losses, and returns them. */
async function cutServers(lab: Lab, promise: FailoverPromise): Promise<string[]> {
  let missing: string[] = [];
  const longWaits: number[] = [];
  await withCustomers(lab, async (customers) => {
    for (let count = 0; count < cuts && missing.length === 0; count++) {
      const [role = "holder", what] = [roles[count % roles.length], count % 2 === 0 ? "power" : "cable"] as const;
      const servers = await untilPromised(lab, promise);
      const [lost, other] = [servers[role], otherThan(lab, servers[role])];
      await Bun.sleep(5000 * Math.random());
      const cutMs = Date.now();
      const bringBack = await cut(lab, lost, what);
      const [answerSeconds] = await Promise.all([secondsUntilAnswer(lab, other, cutMs), customers.untilServed()]);
      [missing] = await Promise.all([customers.missing(other), bringBack()]);
      const [pauseSeconds, isHolder] = [customers.longestPauseSeconds(cutMs), servers.holders.includes(lost)];
      if (!isHolder && pauseSeconds > 10) longWaits.push(count + 1);
      const confirmed = customers.attempts.filter(({ error }) => error === undefined).length;
      const also = [isHolder && "holder", lost === servers.leader && "leader"].filter((one) => one && one !== role);
      console.log(
        `   ${count + 1}. ${new Date(cutMs).toISOString().slice(11, 19)} ${what} of ${lost.name} (${[role, ...also].join(", ")}): answers after ${answerSeconds} s, ${pauseSeconds} s without an order, ${missing.length} of ${confirmed} confirmed writes lost, load ${loadavg()[0]?.toFixed(1)}`,
      );
    }
    await untilPromised(lab, promise);
    assert.deepEqual(await customers.missing(lab.hosts[0]), missing);
  });
  assert.deepEqual(longWaits, [], "these cuts have stopped the orders for more than 10 s, without a failover");
  return missing;
}

/** Runs the commands that `wherry status` prints. */
async function findInKeptData(lab: Lab, missing: readonly string[]): Promise<void> {
  const orders = missing.flatMap((one) => /^orders (.*)/.exec(one)?.[1] ?? []);
  assert(orders.length > 0, "no order was lost");
  const [first] = lab.hosts;
  const commands = async () =>
    /(wherry fork shop .*?) +#.*: (.*)/.exec((await first.attempt("wherry status")).stdout) ?? undefined;
  const [, fork, deletion] = await eventually("the warning about kept data", commands, 120_000);
  await lab.run(first, `${fork} --timeout 5m`);
  const rows = await lab.run(
    first,
    "wherry exec shop/postgres -n shop-kept -- psql -U app -Atc 'select * from orders'",
  );
  const files = await lab.run(first, "wherry exec shop/web -n shop-kept -- ls /uploads");
  assert.deepEqual(
    orders.filter((id) => !rows.includes(id)),
    [],
  );
  // The shop syncs no upload, so the power cut has dropped the last ones.
  assert(
    orders.some((id) => files.includes(id)),
    "the fork has none of the lost uploads",
  );
  await lab.run(first, `wherry fork delete shop-kept; ${deletion} --yes`);
  console.log(`   a fork from the kept data has the ${orders.length} lost orders`);
}

export async function deployShop(lab: Lab): Promise<void> {
  const [first] = lab.hosts;
  await lab.internet.point(
    shopDomain,
    lab.hosts.map(({ address }) => address),
  );
  copyFileSync(await compileProgram("order_server"), join(lab.shared, "order_server"));
  await first.run("mkdir -p /srv/shop; cp /shared/order_server /srv/shop; cat >/srv/shop/Dockerfile", dockerfile);
  // Wherry might build on another server, which lacks the base image.
  await lab.run(first, "docker build -q -t shop:1 shop");
  const shopFlags = "--port 8080 --with postgres --with redis --volume uploads:/uploads --volume /data";
  await lab.run(
    first,
    `wherry deploy --image shop:1 --name shop --host web=${shopDomain} --tls internal ${shopFlags} --failover`,
  );
}

export const orderStages: Stages = {
  install: (lab) => installServers(lab, buildImages(images)),

  async deploy(lab) {
    const [first] = lab.hosts;
    await deployShop(lab);
    await lab.internet.point(
      wordpressDomain,
      lab.hosts.map(({ address }) => address),
    );
    await first.run("mkdir -p /srv/blog; cat >/srv/blog/compose.yaml", JSON.stringify(blog));
    await lab.run(first, `wherry deploy blog --host web=${wordpressDomain} --tls internal`);
    await installWordpress(lab.visitor(wordpressDomain, first.address));
    const plugins = "wp-content/mu-plugins";
    await first.run(`wherry exec -i blog/web -- sh -c 'mkdir -p ${plugins}; cat >${plugins}/floods.php'`, allowFloods);
    await lab.run(first, "wherry deploy --name blog --failover");
    await untilPromised(lab, "lastSeconds");
  },

  async "cuts-without"(lab) {
    lab.notes.lostWrites = await cutServers(lab, "lastSeconds");
    assert(lab.notes.lostWrites.length > 0, "the check cannot see lost writes");
  },

  kept: (lab) => findInKeptData(lab, lab.notes.lostWrites),

  async "sync-writes"(lab) {
    const [first] = lab.hosts;
    for (const app of ["shop", "blog"])
      assert.match(await lab.run(first, `wherry deploy --name ${app} --sync-writes`), /loses no write/);
    assert.match(await lab.run(first, "wherry exec shop/redis -- redis-cli config get appendfsync"), /always/);
  },

  async cuts(lab) {
    assert.deepEqual(await cutServers(lab, "inSync"), [], "confirmed writes are missing");
  },
};
