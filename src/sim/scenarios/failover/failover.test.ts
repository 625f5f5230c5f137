/** The setting `--failover` on three servers, from the command line. */

import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import { IncidentStore } from "../../../health/incidents/incident_store.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { composeFile, projectDir, scenario, service as shopService } from "../shop.test_support.ts";
import { deployImageWithVolume, onSite, runsAll, type Site, service, withVolume } from "./site.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

const nodesOf = (site: Site, namespace = "shop") => [
  ...new Set(site.running(undefined, namespace).map(({ node }) => node.name)),
];
const idsOf = (site: Site, name?: string) => site.running(name).map(({ id }) => id);

/** Returns how long visitors were held during `work`, and how long they got no answer. */
async function visit(site: Site, work: Promise<unknown>) {
  const { proxy } = site.api;
  const seen = { heldMs: 0, downMs: 0 };
  let isDone = false;
  void Promise.allSettled([work]).then(() => {
    isDone = true;
  });
  for (; !isDone; await site.sleep(50)) {
    if (proxy.state?.http?.heldServices) seen.heldMs += 50;
    else if (site.running("db").length === 0) seen.downMs += 50;
  }
  return seen;
}

test("an app whose volumes are on two servers is converted with one short stop, and fails over", () =>
  onSite(async (site) => {
    const [n1, n2, n3] = site.nodes;
    const volumes = { files: {}, data: {} };
    await site.writeCompose({ db: withVolume("data") }, { data: {} });
    await site.only(n1, () => site.mustRun("deploy"));
    await site.writeCompose({ db: withVolume("data"), web: withVolume("files"), cache: service() }, volumes);
    await site.only(n2, () => site.mustRun("deploy --host web=shop.example.com"));
    const cache = idsOf(site, "cache");
    const oldDirectory = site.running("db")[0]?.directory ?? "";

    const unsupported = spyOn(n3.pool, "unsupportedReason").mockResolvedValue("install btrfs-progs");
    const refusal = await site.run("deploy --failover");
    expect(refusal.text).toContain("nothing was changed, because n3 cannot store replicated volumes: install btrfs");
    unsupported.mockRestore();
    n2.guard.hasWatchdog = false;
    expect((await site.run("deploy --failover")).text).toContain("nothing was changed, because n2 has no watchdog");
    n2.guard.hasWatchdog = true;

    const deploy = site.mustRun("deploy --name shop --failover", "/home/ada");
    const { heldMs, downMs } = await visit(site, deploy);
    expect(await deploy).toMatch(/failover has a cost[\s\S]*after a stop[\s\S]*failover is on/);
    expect(heldMs).toBeWithin(50, 10_000);
    expect(downMs).toBe(0);
    expect(await site.isArmed()).toBe(true);
    expect(idsOf(site, "cache")).toEqual(cache);

    const before = idsOf(site);
    expect(await site.mustRun("deploy")).not.toContain("has a cost");
    expect(idsOf(site)).toEqual(before);

    await site.until("the trash", () => !n1.files.directories.has(oldDirectory));
    site.mayLoseWrites = true;
    for (const lost of runsAll ? [n2, n1] : [n2]) {
      const lostMs = site.sim.clock.now();
      using open = spyOn(IncidentStore.prototype, "open");
      site.powerOff(lost);
      const outageMs = await site.until("all services", () => site.running().length === 3);
      expect(outageMs).toBeLessThan(45_000);
      await site.sleep(150_000);
      const [notReady] = open.mock.calls.flat().filter(({ reason }) => reason === "NodeNotReady");
      expect((notReady?.firstMs ?? 0) - lostMs).toBeWithin(0, 30_000);
      const { troubles } = JSON.parse(await site.mustRun("why shop --since 1h -o json")).past;
      const { cause } = troubles.at(-1);
      expect(cause.text).toStartWith(`the server ${lost.name} was lost, and the data of shop failed over`);
      expect(cause.startMs - lostMs).toBeWithin(-12_000, 2000);
      expect(cause.endMs - lostMs - outageMs).toBeWithin(-5000, 5000);
      const why = await site.mustRun("why shop");
      expect(why).toMatch(/: down for .*\n +Likely cause\n.* was lost/);
      expect(why).not.toContain(`the server ${lost.name} is not ready`);
      expect((await site.run("status")).text).toContain(`the data of shop failed over from ${lost.name} to`);
      await site.powerOn();
      await site.until("failover", () => site.isArmed());
    }
  }));

test("an app that starts too slowly for the conversion's wait is converted, and keeps its old data until it is ready (slow)", () =>
  onSite(async (site) => {
    const [n1] = site.nodes;
    const command = "sim sleep 80000 listen 0.0.0.0:3000 200 sleep 86400000";
    await site.writeCompose({ db: withVolume("data", { command }) }, { data: {} });
    await site.only(n1, () => site.mustRun("deploy --host db=shop.example.com"));
    const oldId = idsOf(site)[0];
    const oldDirectory = site.running("db")[0]?.directory ?? "";
    const hasOldData = () => n1.files.directories.has(oldDirectory);

    const deploy = site.mustRun("deploy --failover");
    await site.until("the restart", () => idsOf(site).some((id) => id !== oldId));
    await site.sleep(79_000);
    expect(hasOldData()).toBe(true);
    expect(await deploy).toMatch(/wait for up to 30 s[\s\S]*their services are not ready yet[\s\S]*failover is on/);
    expect(await site.mustRun("get deployment db -n shop")).toContain("1/1");
    expect(await site.isArmed()).toBe(true);
    await site.until("the trash", () => !hasOldData());
  }));

test("two versions share a replicated volume on the server that holds it", () =>
  onSite(async (site) => {
    // The site allows only one writer at /data.
    const write = (LEVEL: number) =>
      site.writeCompose({ db: service({ volumes: ["data:/uploads"], environment: { LEVEL } }) }, { data: {} });
    await write(1);
    await site.mustRun("deploy --host db=shop.example.com --failover --update-order db=start-first");
    const nodes = nodesOf(site);
    await write(2);
    const deploy = site.mustRun("deploy");
    await site.until("both versions", () => site.running("db").length === 2);
    expect(nodesOf(site)).toEqual(nodes);
    expect(await visit(site, deploy)).toEqual({ heldMs: 0, downMs: 0 });
    await site.until("failover", () => site.isArmed());
  }));

test("a drain holds the visitors of an app with failover until it runs on another server", () =>
  onSite(async (site) => {
    const [n1] = site.nodes;
    await site.writeCompose({ db: withVolume("data"), web: service() }, { data: {} });
    await site.only(n1, () => site.mustRun("deploy --host web=shop.example.com"));
    await site.mustRun("deploy --failover");
    const drain = site.mustRun("drain n1").then(() => site.untilWriting("db"));
    const { heldMs, downMs } = await visit(site, drain);
    await drain;
    expect(heldMs).toBeWithin(50, 10_000);
    expect(downMs).toBe(0);
    expect(nodesOf(site)).not.toContain("n1");
  }));

if (runsAll)
  test("a converted app can be rolled back, backed up, forked, restored and undeleted, and failover turned off", () =>
    onSite(async (site) => {
      await site.writeCompose({ db: withVolume("data", { environment: { LEVEL: "1" } }) }, { data: {} });
      await site.mustRun("deploy");
      await site.mustRun("backup now --to /mnt/backups");
      await site.writeCompose({ db: withVolume("data", { environment: { LEVEL: "2" } }) }, { data: {} });
      await site.mustRun("deploy --failover");

      await site.mustRun("rollback shop");
      await site.untilWriting("db");
      expect(await site.mustRun("deploy --dry-run")).toContain("--failover");
      await site.until("failover", () => site.isArmed());

      site.mayLoseWrites = true;
      const countBefore = site.countOf("db");
      await site.mustRun("restore /mnt/backups -n shop --in-place");
      await site.untilWriting("db");
      expect(site.countOf("db")).toBeLessThan(countBefore);
      await site.mustRun("backup schedule @yearly --to /mnt/backups");
      await site.sleep(10_000);
      expect(await site.mustRun("backup drill shop")).toContain("passed");
      await site.mustRun("fork shop copy");
      await site.mustRun("deploy -n copy");
      expect(await site.mustRun("get pvc -n copy")).toContain("local-path");

      site.mayLoseWrites = false;
      await site.mustRun("delete namespace shop");
      await site.until("the deletion", async () => (await site.volumes()).length === 0);
      await site.mustRun("undelete namespace shop");
      await site.untilWriting("db");
      await site.until("failover", () => site.isArmed());

      expect(await site.mustRun("deploy --no-failover")).toContain("the volume data keeps its data");
      await site.until("the end of failover", async () => !(await site.isArmed()));
      await site.mustRun("compose restart");
      await site.mustRun("deploy --failover");
      expect(await site.isArmed()).toBe(true);
      await site.untilWriting("db");
    }));

test("an app that has had --no-failover can be forked, stays off after a rollback, and is checked again", () =>
  onSite(async (site) => {
    const deployLevel = async (level: string, flags: string) => {
      await site.writeCompose({ db: withVolume("data", { environment: { LEVEL: level } }) }, { data: {} });
      return site.mustRun(`deploy ${flags}`);
    };
    await deployLevel("1", "--failover");
    await deployLevel("2", "--no-failover");
    await site.mustRun("rollback shop 1");
    expect(await site.mustRun("get deployments -n shop -o yaml")).not.toContain('wherry.io/failover: "true"');
    await site.mustRun("backup schedule @yearly --to /mnt/backups");
    await site.sleep(10_000);
    await site.mustRun("fork shop off");
    expect(await deployLevel("1", "--failover")).toMatch(/failover has a cost[\s\S]*failover is on/);
    if (!runsAll) return;
    await site.mustRun("fork shop on");
    await site.mustRun("deploy -n on");
  }));

test("an image's VOLUME is converted with its data by one command, and stays mounted after a rollback", () =>
  onSite(async (site) => {
    await deployImageWithVolume(site);
    expect(await site.mustRun("deploy --failover")).toContain("failover is on");
    expect((await site.volumes()).map(replicaRecordOf)).toMatchObject([{ armed: true }]);
    await site.untilWriting("db");

    await site.writeCompose({ db: service(), queue: service() });
    expect(await site.mustRun("deploy")).toContain("failover does not protect /data of queue yet");
    await site.untilWriting("db", "queue");
    expect(await site.mustRun("deploy")).toContain("failover is on");
    expect((await site.volumes()).map(replicaRecordOf)).toMatchObject([{ armed: true }, { armed: true }]);
    const before = idsOf(site);
    await site.mustRun("deploy");
    expect(idsOf(site)).toEqual(before);

    await site.mustRun("rollback shop 1");
    await site.untilWriting("db");
    expect(await site.volumes()).toHaveLength(2);
  }));

test("a deploy fails if an image's VOLUME cannot be converted, and its release stays", () =>
  onSite(async (site) => {
    await deployImageWithVolume(site);
    const faults = site.nodes.map(({ pool }) =>
      spyOn(pool, "stage").mockRejectedValue(new Error("the disk is broken")),
    );
    const { code, text } = await site.run("deploy --failover");
    expect(text).toMatch(/error: the app is deployed, but failover is incomplete: .*the disk is broken/);
    expect(text).not.toMatch(/Deployed|failover is on|rolled back/);
    expect(code).toBe(1);
    await site.untilWriting("db");
    if (!runsAll) return;

    for (const fault of faults) fault.mockRestore();
    await site.mustRun("deploy");
    await site.until("failover", () => site.isArmed());
    await site.untilWriting("db");
  }));

test("an alert reports a failover without the usual delay of three minutes", () =>
  onSite(async (site) => {
    const alerts: string[] = [];
    const fetch = async (_url: string, init?: { body?: unknown }) => {
      alerts.push(String(init?.body));
      return new Response();
    };
    for (const node of site.nodes) node.internet = { fetch };
    const metadata = { name: "wherry-alerts", namespace: "kube-system" };
    const stringData = { "alerts.yaml": "to: [webhook: https://alerts.example.com]" };
    await site.api.client.create(secretKind, { metadata, stringData });
    await site.writeCompose({ db: withVolume("data") }, { data: {} });
    await site.only(site.nodes[1], () => site.mustRun("deploy"));
    await site.mustRun("deploy --failover");

    site.mayLoseWrites = true;
    site.powerOff(site.nodes[1]);
    await site.until("the failover", () => site.running("db").length === 1);
    await site.until("the alert", () => alerts.join().includes("the data of shop failed over from n2 to"), 120_000);
  }));

test("an app stays on one server, and only one with failover leaves a lost server early", () =>
  onSite(async (site) => {
    const services = { a: service(), b: service(), db: withVolume("data"), z: service() };
    await site.writeCompose(services, { data: {} });
    await site.mustRun("deploy");
    expect(nodesOf(site)).toHaveLength(1);
    await site.writeCompose(services, { data: { driver_opts: { class: "replicated" } } });
    await site.mustRun("compose up -d");
    expect((await site.volumes()).map(replicaRecordOf)).toMatchObject([{ holder: nodesOf(site)[0] }]);
    await site.untilWriting("db");

    const lost = site.nodes.find(({ name }) => name !== "n3" && name !== nodesOf(site)[0]) ?? site.nodes[1];
    await site.only(lost, async () => {
      for (const name of ["plain", "marked"]) await site.writeCompose({ web: service() }, {}, name);
      await site.mustRun("deploy", "/home/ada/plain");
      await site.mustRun("deploy --failover", "/home/ada/marked");
    });
    site.powerOff(lost);
    expect(await site.until("the move", () => nodesOf(site, "marked").length > 0)).toBeWithin(30_000, 45_000);
    expect(nodesOf(site, "plain")).toEqual([]);
  }));

scenario("on one server, failover is refused with every obstacle, and nothing changes", async (shop, cluster) => {
  const onNode = { ...projectDir, host: "node" } as const;
  await cluster.writeProjectFiles(onNode, composeFile(shopService("db", { volumes: ["/srv/db:/data"] })));
  const { code, stderr } = await cluster.wherry(onNode, ["deploy", "--failover"], 60_000);
  expect(code).toBe(1);
  for (const text of ["this cluster has one server", "wherry token create", "its bind mount /srv/db", "named volume"])
    expect(stderr).toContain(text);
  expect(await shop.mustRun("get namespaces")).not.toContain("shop");

  const files = composeFile(shopService("web"));
  const request = { files: [{ path: "compose.yaml", text: files["compose.yaml"] }], failover: true };
  expect(await cluster.post(`${deployPath}/preview`, request)).toContain("this cluster has one server");
  await shop.mustRun(`source add ${await cluster.push("app", files)}`);
  expect(Object.values(await shop.run("source set app --failover")).join()).toContain("this cluster has one server");
});
