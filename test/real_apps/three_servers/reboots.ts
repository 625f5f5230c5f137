/** Reboots and shuts down servers while customers order, first without `--sync-writes` and then with it. */
import assert from "node:assert/strict";
import { loadavg } from "node:os";
import { maxHoldMs } from "../../../src/wherry_api/networking/holds.ts";
import type { SystemdHost } from "../../e2e/support/systemd_host.ts";
import { buildImages } from "../load_images.ts";
import { type Attempt, type Customers, shopDomain } from "./customers.ts";
import { installServers } from "./install_servers.ts";
import type { Lab, Stages } from "./lab.ts";
import { deployShop, type FailoverPromise, otherThan, shopImages, untilPromised, withCustomers } from "./orders.ts";

/** Longer than a failover takes. */
const longAbsenceMs = 60_000;
const secondsSince = (startMs: number) => Math.round((Date.now() - startMs) / 1000);

const withOrders = (work: (lab: Lab, customers: Customers) => Promise<void>) => (lab: Lab) =>
  withCustomers(lab, (customers) => work(lab, customers), [shopDomain]);

/** Unplugs the host afterwards, because its network namespace would still answer. */
async function shutDown(lab: Lab, host: SystemdHost, verb: "reboot" | "poweroff"): Promise<void> {
  const startMs = Date.now();
  await host.stopBySystemctl(verb);
  await lab.network.setLink(host.name, "down");
  console.log(`   ${verb} of ${host.name}: off after ${secondsSince(startMs)} s`);
}

async function boot(lab: Lab, host: SystemdHost): Promise<void> {
  await lab.network.setLink(host.name, "up");
  await host.reboot();
}

/** Nothing may be lost, and on the other servers an order may fail only while the app starts after the hold's end. */
async function checkOrders(lab: Lab, customers: Customers, host: SystemdHost, sinceMs: number): Promise<void> {
  await customers.untilServed();
  const attempts = customers.attempts.filter((one) => one.host !== host && one.endMs > sinceMs);
  const failed = attempts.filter(({ error }) => error !== undefined);
  const pauseSeconds = customers.longestPauseSeconds(sinceMs);
  console.log(
    `   ${failed.length} of ${attempts.length} orders failed, ${pauseSeconds} s without one, load ${loadavg()[0]?.toFixed(1)}`,
  );
  assert.deepEqual(await customers.missing(otherThan(lab, host)), []);
  const holdEndMs = sinceMs + maxHoldMs;
  const backMs = attempts.find(({ error, endMs }) => error === undefined && endMs > holdEndMs)?.endMs ?? 0;
  const isExcused = ({ startMs, endMs }: Attempt) =>
    pauseSeconds * 1000 >= maxHoldMs && endMs >= holdEndMs && startMs < backMs;
  const describe = ({ host, startMs, endMs, error }: Attempt) =>
    `${new Date(startMs).toISOString()} ${host.name}, after ${endMs - startMs} ms: ${error?.slice(0, 80)}`;
  assert.deepEqual(failed.filter((one) => !isExcused(one)).map(describe), [], "requests have failed");
}

const rebootInTurn = (promise: FailoverPromise) =>
  withOrders(async (lab, customers) => {
    let roles = await untilPromised(lab, promise);
    for (const host of lab.hosts) {
      const startMs = Date.now();
      const held = roles.holders.filter((one) => one === host).length;
      console.log(`   ${host.name} holds ${held} volumes${roles.leader === host ? ", and is the leader" : ""}`);
      await shutDown(lab, host, "reboot");
      await customers.untilServed();
      await boot(lab, host);
      roles = await untilPromised(lab, promise);
      await checkOrders(lab, customers, host, startMs);
    }
  });

const allAtOnce = (promise: FailoverPromise, holderDelayMs: number) =>
  withOrders(async (lab, customers) => {
    const { holder } = await untilPromised(lab, promise);
    await Promise.all(lab.hosts.map((host) => shutDown(lab, host, "poweroff")));
    await Promise.all(
      lab.hosts.map((host) => Bun.sleep(host === holder ? holderDelayMs : 0).then(() => boot(lab, host))),
    );
    const bootMs = Date.now();
    await customers.untilServed();
    console.log(`   the first order was confirmed ${secondsSince(bootMs)} s after the last boot`);
    await untilPromised(lab, promise);
    assert.deepEqual(await customers.missing(holder), []);
  });

/** The holder and the standby of the volume `uploads`. */
async function serversOfUploads(lab: Lab): Promise<[SystemdHost, SystemdHost]> {
  const line = /^.*uploads.*$/m.exec(await lab.run(lab.hosts[0], "wherry volume list -n shop"))?.[0] ?? "";
  const [holder, standby] = line.split(/\s+/).flatMap((word) => lab.hosts.filter(({ name }) => name === word));
  assert(holder && standby, `no servers in: ${line}`);
  return [holder, standby];
}

export const rebootStages: Stages = {
  install: (lab) => installServers(lab, buildImages(shopImages)),
  deploy: deployShop,
  "in-turn": rebootInTurn("lastSeconds"),

  "restart-wherry": withOrders(async (lab, customers) => {
    const { holder, holders } = await untilPromised(lab, "lastSeconds");
    const containers = () => holder.run("docker ps -q --filter name=shop");
    const [before, startMs] = [await containers(), Date.now()];
    assert.notEqual(before.trim(), "");
    await holder.run("systemctl restart wherry");
    await lab.untilStatus(holder, "3 of 3 voting members connected", ["backup"]);
    assert.deepEqual((await untilPromised(lab, "lastSeconds")).holders, holders);
    assert.equal(await containers(), before);
    await checkOrders(lab, customers, holder, startMs);
  }),

  "holder-last": allAtOnce("lastSeconds", longAbsenceMs),

  /** The standby's link needs minutes for a new file, and the holder stays off. */
  "slow-move": withOrders(async (lab, customers) => {
    await untilPromised(lab, "lastSeconds");
    const [holder, standby] = await serversOfUploads(lab);
    const shape = (...args: string[]) => lab.network.inside("tc", "qdisc", ...args);
    await shape("add", "dev", standby.name, "root", ..."tbf rate 8mbit burst 32kb latency 20ms".split(" "));
    const inShop = (script: string) => holder.run(`wherry exec shop/web -- sh -c '${script}'`);
    const checksum = await inShop("head -c 150M /dev/urandom | tee /uploads/large | cksum");
    await shutDown(lab, holder, "poweroff");
    await shape("del", "dev", standby.name, "root");
    await Bun.sleep(longAbsenceMs);
    assert.match((await standby.attempt("wherry status")).stdout, /wherry volume promote --app shop/);
    await boot(lab, holder);
    await customers.untilServed();
    assert.equal(await inShop("cksum </uploads/large && rm /uploads/large"), checksum);
    assert.deepEqual(await customers.missing(holder), []);
  }),

  async "sync-writes"(lab) {
    assert.match(await lab.run(lab.hosts[0], "wherry deploy --name shop --sync-writes"), /loses no write/);
  },

  "in-turn-synced": rebootInTurn("inSync"),
  "all-at-once-synced": allAtOnce("inSync", 0),

  "for-good": withOrders(async (lab, customers) => {
    const { holder } = await untilPromised(lab, "inSync");
    const startMs = Date.now();
    await shutDown(lab, holder, "poweroff");
    await Bun.sleep(longAbsenceMs);
    await checkOrders(lab, customers, holder, startMs);
  }),
};
