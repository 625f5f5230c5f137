/** What the owner of an app with several volumes is told when a server is lost, and the commands that repair it. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { secretKind } from "../../../kinds/core/secret.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { onSite, type Site, service, withVolume } from "./site.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

const statusOf = async (site: Site) => (await site.run("status")).text;
const problemsIn = (status: string) => status.match(/^(Problem|Warning):.*/gm) ?? [];

/** Returns a list that gets each message that is sent. */
async function receiveAlerts(site: Site): Promise<string[]> {
  const alerts: string[] = [];
  const fetch = async (_url: string, init?: { body?: unknown }) => {
    alerts.push(String(init?.body));
    return new Response();
  };
  for (const node of site.nodes) node.internet = { fetch };
  const metadata = { name: "wherry-alerts", namespace: "kube-system" };
  const stringData = { "alerts.yaml": "to: [webhook: https://alerts.example.com]" };
  await site.api.client.create(secretKind, { metadata, stringData });
  return alerts;
}

test("an app with three volumes gets one line, one alert and one command, and a fork has its lost writes", () =>
  onSite(async (site) => {
    const [, n2] = site.nodes;
    const alerts = await receiveAlerts(site);
    const volume = { driver_opts: { class: "replicated" } };
    const services = { db: withVolume("rows"), cache: withVolume("keys"), web: withVolume("media"), jobs: service() };
    await site.writeCompose(services, { rows: volume, keys: volume, media: volume });
    await site.only(n2, () => site.mustRun("deploy --host web=shop.example.com --tls internal"));
    await site.until("the copies", async () =>
      (await site.volumes()).every((one) => replicaRecordOf(one)?.state === "Protected"),
    );
    expect((await site.run("fork shop early --kept")).text).toContain("no running server has kept data");
    expect((await site.run("volume promote --app shop --yes")).text).toContain("no volume of shop needs a promotion");
    await site.sleep(5000);
    site.mayLoseWrites = true;
    site.powerOff(n2);
    const lastCount = site.countOf("db");

    const problem = "the data of shop (keys, media and rows) is held by the server n2, which is unreachable";
    await site.until("the alert", () => alerts.join().includes(problem));
    expect(alerts.join()).not.toMatch(/shop\/(db|cache|web|jobs)\b/);
    const status = await statusOf(site);
    expect(problemsIn(status)).toEqual([expect.stringContaining(problem)]);
    expect(status).not.toMatch(/shop\/(rows|keys|media)/);
    const [, promote = ""] = /wherry (volume promote --app shop) /.exec(status) ?? [];
    expect(await site.mustRun(`${promote} --yes`)).toContain("can be from different instants");
    await site.untilWriting("db", "cache", "web");

    await site.powerOn();
    const commands = async () => /wherry (fork .*?) +#.*: wherry (.*)/.exec(await statusOf(site));
    await site.until("the kept data", async () => /returned.*keys, media and rows/.test(await statusOf(site)));
    const [, fork = "", deletion = ""] = (await commands()) ?? [];
    expect(await site.mustRun(fork)).toMatch(/Copied .*rows.* from kept-epoch1-\S+ on n2/);
    const [copy] = site.running("db", "shop-kept");
    expect(copy?.node.files.text(`${copy.directory}/count`)).toBe(`${lastCount}`);
    await site.mustRun("volume move rows -n shop --to n2");
    expect(await statusOf(site)).toMatch(/returned.*keys, media and rows/);
    expect((await site.mustRun("volume copies --app shop")).match(/ n2 +kept /g)).toHaveLength(3);
    await site.mustRun(`${deletion} --yes`);
    expect(await commands()).toBeNull();
  }));

test("the promotion of an app with several groups prints each step once (slow)", () =>
  onSite(async (site) => {
    const [, n2] = site.nodes;
    await site.writeCompose({ db: withVolume("rows"), web: withVolume("media") }, { rows: {}, media: {} });
    await site.only(n2, () => site.mustRun("deploy"));
    await site.mustRun("deploy --failover");
    site.mayLoseWrites = true;
    site.powerOff(n2);
    await site.until("the lost server", async () => (await statusOf(site)).includes("which is unreachable"));
    expect((await site.mustRun("volume promote --app shop --yes")).match(/^Waiting /gm)).toHaveLength(1);
  }));

test("going back to one server leaves no warning (slow)", () =>
  onSite(async (site) => {
    const [n1, n2, n3] = site.nodes;
    await site.writeCompose({ db: withVolume("rows"), web: withVolume("media") }, { rows: {}, media: {} });
    await site.only(n3, () => site.mustRun("deploy"));
    await site.mustRun("deploy --failover --sync-writes");
    for (const node of [n1, n2]) {
      await site.mustRun(`member remove ${node.name}`);
      site.powerOff(node);
      await site.mustRun(`delete node ${node.name}`);
    }
    await site.sleep(90_000);
    await site.untilWriting("db", "web");
    for (const command of ["status", "status shop"])
      expect((await site.run(command)).text).not.toMatch(/standby|armed|unprotected|Warning/);
    await site.mustRun("deploy --no-sync-writes");
    expect((await site.run("deploy --sync-writes")).text).toContain("this cluster has one server");
    expect(await site.mustRun("deploy --no-failover")).not.toContain("another server");
  }));

test("after two failovers, each fork has one set of lost writes, and only that set is deleted (slow)", () =>
  onSite(async (site) => {
    await site.writeCompose({ db: withVolume("rows") }, { rows: {} });
    await site.mustRun("deploy --failover");
    site.mayLoseWrites = true;
    const lastCounts: number[] = [];
    for (const _ of [1, 2]) {
      await site.until("arming", async () => (await statusOf(site)).includes("the last seconds of writes"));
      await site.sleep(5000);
      site.powerOff(site.running("db")[0]?.node ?? site.nodes[0]);
      lastCounts.push(site.countOf("db"));
      await site.sleep(20_000);
      expect((await site.run("status shop")).text).not.toContain("does not fail over");
      await site.untilWriting("db");
      await site.powerOn();
      await site.sleep(30_000);
    }
    for (const count of lastCounts.reverse()) {
      const [, deletion = ""] = /--kept +#.*: wherry (.*)/.exec(await statusOf(site)) ?? [];
      await site.mustRun(`fork shop kept${count} --kept`);
      const [copy] = site.running("db", `kept${count}`);
      expect(copy?.node.files.text(`${copy.directory}/count`)).toBe(`${count}`);
      await site.mustRun(`${deletion} --yes`);
    }
    expect(await statusOf(site)).not.toContain("--kept");
  }));
