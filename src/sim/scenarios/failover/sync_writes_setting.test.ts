/** The setting `--sync-writes` from the command line, and what `wherry status` promises. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { copiesOf } from "../../../data/volumes/replication/snapshot_names.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { hasSyncWritesMark, replicaRecordOf, syncWritesAnnotation } from "../../../kinds/storage/replicated.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { deployImageWithVolume, onSite, type Site, withVolume } from "./site.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

const mergePatch = "application/merge-patch+json";
const statusOf = async (site: Site, app = "") => (await site.run(`status ${app}`.trim())).text;
const isMarked = async (site: Site, namespace = "shop") =>
  hasSyncWritesMark(await site.api.client.get(deploymentKind, { namespace, name: "db" }));
const write = (site: Site, LEVEL: number) =>
  site.writeCompose({ db: withVolume("data", { environment: { LEVEL } }) }, { data: {} });

test("the setting is refused with its cause, and only its own flag turns it off", () =>
  onSite(async (site) => {
    const { client } = site.api;
    await write(site, 1);
    expect((await site.run("deploy --sync-writes")).text).toContain("--sync-writes needs failover");
    await site.mustRun("deploy --host db=shop.example.com --tls internal --failover");
    expect(await statusOf(site)).toContain("shop: a failover loses the last seconds of writes");

    const status = { nodeInfo: { kubeletVersion: "v1.37.0+wherry.0.4.0" } } as never;
    await client.create(nodeKind, { metadata: { name: "old" }, status });
    expect((await site.run("deploy --sync-writes")).text).toMatch(
      /nothing was changed.*node "old" runs 0\.4\.0.*old is not ready/s,
    );
    await client.delete(nodeKind, { name: "old" });

    await write(site, 2);
    expect(await site.mustRun("deploy --sync-writes")).toMatch(/does not cover.*has a cost.*response has confirmed/s);
    expect(await statusOf(site)).toContain("shop: a failover loses no confirmed write");
    expect(await statusOf(site, "shop")).toMatch(/^Failover: +a failover loses no confirmed write/m);
    expect(await site.mustRun("deploy")).not.toContain("has a cost");
    expect((await site.run("deploy --no-failover")).text).toContain("or with --no-sync-writes");
    const removal = { metadata: { annotations: { [syncWritesAnnotation]: null } } };
    const refusal = await client
      .patch(deploymentKind, { namespace: "shop", name: "db" }, mergePatch, removal)
      .catch(String);
    expect(refusal).toContain("Upgrade your wherry command");

    await site.mustRun("rollback shop");
    expect(await isMarked(site)).toBe(true);
    expect(await site.mustRun("deploy --dry-run")).toContain("--sync-writes");
    await site.mustRun("fork shop copy --no-data");
    expect(await isMarked(site, "copy")).toBe(false);

    await site.mustRun("deploy --no-sync-writes");
    await site.mustRun("rollback shop");
    expect(await isMarked(site)).toBe(false);
    await site.until("the promise", async () => (await statusOf(site, "shop")).includes("the last seconds"));
  }));

test("status says when an app is unprotected, and that a failover in sync has lost no confirmed write (slow)", () =>
  onSite(async (site) => {
    await write(site, 1);
    await site.mustRun("deploy --host db=shop.example.com --tls internal --failover --sync-writes");
    const [record] = (await site.volumes()).map(replicaRecordOf);
    const [holder, standby] = [record?.holder, record?.standby].map((name) =>
      site.nodes.find((one) => one.name === name),
    );
    if (holder === undefined || standby === undefined) throw new Error("the volume has no standby");

    site.powerOff(standby);
    const warning = `the data of shop (data) is unprotected, because its standby ${standby.name} is unreachable`;
    await site.until("the warning", () => site.sleep(5000).then(async () => (await statusOf(site)).includes(warning)));
    expect((await statusOf(site)).match(/^Warning:/gm)).toHaveLength(1);
    await site.powerOn();
    await site.until("the promise", async () => (await statusOf(site, "shop")).includes("no confirmed write"));

    await site.sleep(5000);
    site.mayLoseWrites = true;
    site.powerOff(holder);
    await site.untilWriting("db");
    expect(await statusOf(site)).toContain("no confirmed write is missing");
    expect(await site.mustRun("backup now --to /mnt/backups")).not.toContain("NOT SAVED");
    await site.powerOn();
    await site.until("the promise", async () => (await statusOf(site, "shop")).includes("no confirmed write"));
    const copies = () => site.mustRun("volume copies data -n shop");
    await site.until("the kept data", async () => (await copies()).includes("kept-epoch"));
    expect(await statusOf(site)).not.toContain("has returned with writes");
  }));

test("a write to an image's VOLUME is on the standby when it is confirmed (slow)", () =>
  onSite(async (site) => {
    await deployImageWithVolume(site);
    await site.mustRun("deploy --host db=shop.example.com --tls internal --failover --sync-writes");
    const [volume] = await site.volumes();
    const name = volume?.metadata.name ?? "";
    const standby = site.nodes.find((node) => volume && node.name === replicaRecordOf(volume)?.standby);
    for (const node of site.nodes) {
      await site.untilWriting("db");
      const count = site.countOf("db");
      expect(await node.proxy.confirm("shop/db", site.sim.clock.monotonicMs())).toBe(true);
      const copy = standby && (await copiesOf(standby.pool, name)).at(-1);
      expect(Number(copy && standby?.pool.read(name, copy.name)?.count)).toBeGreaterThanOrEqual(count);
    }
  }));
