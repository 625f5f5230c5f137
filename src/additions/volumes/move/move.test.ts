import { expect, setDefaultTimeout, test } from "bun:test";
import { nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { editable } from "../../../kinds/kind.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { simulationTimeoutMs } from "../../../sim/limits.test_support.ts";
import { simulate } from "../../../sim/simulation.ts";
import { localPathLocation } from "../../wherry_api/storage/local_path.ts";
import { takeHold } from "../hold/hold.ts";
import { listVolumes } from "../listing/list_volumes.ts";
import { adoptDirectory } from "./adopt.ts";
import { dbPod, startShop } from "./move.test_support.ts";
import { cancelMove, moveVolume } from "./move.ts";

setDefaultTimeout(simulationTimeoutMs);

/** A simulated two-node cluster with one volume and one database pod that uses it. */
type Shop = Awaited<ReturnType<typeof startShop>>;
const noReports = { report: () => {} };
const withShop = (body: (shop: Shop) => Promise<void>, restartPolicy?: string) =>
  simulate(1, async (sim) => body(await startShop(sim, restartPolicy)));
const failure = ({ run }: Shop, work: Promise<unknown>) => run(work.then(() => "no error", String));

/**
 * Expects that no operation holds the volume, that its data and pod are on `nodeName`, and that no other copy exists
 * outside the trash.
 */
async function expectSettled(shop: Shop, nodeName: "n1" | "n2", data = "ledger") {
  const volume = await shop.volume();
  expect(holdOf(volume)).toBeUndefined();
  const { path = "", nodeName: actual } = localPathLocation(volume) ?? {};
  expect([actual, await shop.podNode()]).toEqual([nodeName, nodeName]);
  expect([...shop.disks[nodeName].directories]).toEqual([[path, data]]);
  expect([...shop.disks[nodeName === "n1" ? "n2" : "n1"].directories]).toEqual([]);
}

test("moves a volume with its latest writes, and re-creates its pod on the target node", async () => {
  await withShop(async (shop) => {
    const report = (line: string) => {
      if (line.startsWith("stopping pod")) shop.disks.n1.directories.set(shop.path, "ledger and more");
    };
    expect(await shop.run(moveVolume(shop.cluster, shop.name, "n2", { report }))).toBe(true);
    await expectSettled(shop, "n2", "ledger and more");
    expect(shop.disks.n1.trash).toEqual(["ledger and more"]);
    expect(await shop.run(moveVolume(shop.cluster, shop.name, "n2", noReports))).toBe(false);
    const { volumes } = await shop.run(listVolumes(shop.cluster, "default"));
    expect(volumes).toMatchObject([{ claim: "data", node: "n2", usedBytes: 15 }]);
    shop.nodes.stop("n2");
    const { warnings, volumes: unmeasured } = await shop.run(listVolumes(shop.cluster, undefined));
    expect([warnings.length, unmeasured.length]).toEqual([1, 1]);
  });
});

test("a move re-creates a pod even if its spec fails a newer validation rule", async () => {
  await withShop(async (shop) => {
    const { client } = shop.cluster;
    const { spec } = editable(await shop.run(client.get(podKind, dbPod)));
    await shop.run(client.delete(podKind, dbPod, { gracePeriodSeconds: 0 }));
    spec.hostAliases = [{ ip: "::ffff:192.0.2.1", hostnames: ["a"] }];
    await shop.run(client.create(podKind, { metadata: dbPod, spec }, { restored: true }));
    expect(await shop.run(moveVolume(shop.cluster, shop.name, "n2", noReports))).toBe(true);
    await expectSettled(shop, "n2");
  });
});

test.each(["finished", "cancelled"])("after a power cut at any step, a move can be %s", async (how) => {
  await withShop(async (shop) => {
    let from: "n1" | "n2" = "n1";
    for (let step = 1; ; step++) {
      const to: "n1" | "n2" = from === "n1" ? "n2" : "n1";
      const { cluster, died } = shop.mortal(step);
      if ((await shop.run(Promise.race([died, moveVolume(cluster, shop.name, to, noReports)]))) !== "died")
        return expect(step).toBeGreaterThan(10);
      await shop.boot("n1");
      await shop.boot("n2");
      const hasSwitched = localPathLocation(await shop.volume())?.nodeName === to;
      if (how === "cancelled" && !hasSwitched) await shop.run(cancelMove(shop.cluster, shop.name, noReports));
      else {
        if (hasSwitched && holdOf(await shop.volume()))
          expect(await failure(shop, cancelMove(shop.cluster, shop.name, noReports))).toContain("finish the move with");
        await shop.run(moveVolume(shop.cluster, shop.name, to, noReports));
        from = to;
      }
      await expectSettled(shop, from);
    }
  });
});

test("rolls back the move if the data stream is interrupted", async () => {
  await withShop(async (shop) => {
    shop.nodes.cutNext("move-read", 20);
    expect(await failure(shop, moveVolume(shop.cluster, shop.name, "n2", noReports))).toContain("the stream was cut");
    await expectSettled(shop, "n1");
    const report = (line: string) => line.startsWith("stopping pod") && shop.nodes.cutNext("move-read", 7);
    expect(await failure(shop, moveVolume(shop.cluster, shop.name, "n2", { report }))).toContain("was cancelled");
    await expectSettled(shop, "n1");
  });
});

test("rejects an impossible move before stopping any pod", async () => {
  await withShop(async (shop) => {
    const { cluster, client, name, disks, run } = shop;
    const { uid } = (await run(client.get(podKind, dbPod))).metadata;
    const move = (to = "n2") => failure(shop, moveVolume(cluster, name, to, noReports));
    expect(await move("n3")).toContain('there is no node "n3"');
    disks.n2.freeBytes = 1000;
    expect(await move()).toContain("1.0 kB free");
    disks.n2.directories.set(shop.path.replace("/n1", "/n2"), "other data");
    expect(await move()).toContain("already exists");
    disks.n1.directories.clear();
    expect(await move()).toContain("is missing");
    await run(takeHold(cluster, name, { operation: "rollback", reason: "it is rolled back", finish: "roll it back" }));
    expect(await move()).toContain('finish it with "roll it back"');
    const changed = editable(await shop.volume());
    changed.spec.local = { path: "/elsewhere" };
    expect(await failure(shop, client.update(persistentVolumeKind, changed))).toContain("immutable");
    expect((await run(client.get(podKind, dbPod))).metadata).toMatchObject({ uid });
  });
});

test("a running pod with restartPolicy Never is stopped only with force", async () => {
  await withShop(async (shop) => {
    const status = { containerStatuses: [{ name: "db", containerID: "docker://1" }] };
    await shop.run(
      shop.client.patch(podKind, dbPod, "application/merge-patch+json", { status }, { subresource: "status" }),
    );
    expect(await failure(shop, moveVolume(shop.cluster, shop.name, "n2", noReports))).toContain("must not run twice");
    await shop.run(moveVolume(shop.cluster, shop.name, "n2", { ...noReports, force: true }));
    await expectSettled(shop, "n2");
  }, "Never");
});

test("a renamed node can adopt a volume's directory after the old node is deleted", async () => {
  await withShop(async (shop) => {
    const { cluster, client, name, disks, run } = shop;
    const adopt = (path?: string) => adoptDirectory(cluster, name, { ...noReports, nodeName: "n2", path });
    shop.stopN1();
    shop.nodes.stop("n1");
    disks.n1.directories.clear();
    await shop.clock.advance(90_000);
    expect(await failure(shop, adopt())).toContain("has no directory");
    expect(await failure(shop, adopt("/srv/../etc"))).toContain("must be absolute");
    expect(await failure(shop, adopt("/n2"))).toContain("contains all volumes");
    disks.n2.directories.set(shop.path, "");
    expect(await failure(shop, adopt())).toContain("is empty");
    disks.n2.directories.set(shop.path, "ledger");
    expect(await failure(shop, adopt())).toContain("wherry delete node n1");
    await run(client.delete(nodeKind, { name: "n1" }));
    expect(await run(adopt())).toBe(shop.path);
    expect(localPathLocation(await shop.volume())).toEqual({ nodeName: "n2", path: shop.path });

    disks.n2.directories.set("/srv/rescued", "older ledger");
    await run(adopt("/srv/rescued/"));
    const { metadata, spec } = await shop.volume();
    expect(spec).toMatchObject({ local: { path: "/srv/rescued" }, persistentVolumeReclaimPolicy: "Retain" });
    expect(metadata.finalizers ?? []).not.toContain("wherry.io/local-path");
    expect(disks.n2.directories.get(shop.path)).toBe("ledger");
  });
});
