import { expect, setDefaultTimeout, test } from "bun:test";
import { nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { simulationTimeoutMs } from "../../../sim/limits.test_support.ts";
import { simulate } from "../../../sim/simulation.ts";
import { localPathLocation } from "../../../wherry_api/storage/local_path.ts";
import { releaseHold, stopPods, takeHold, updateHold } from "../hold/hold.ts";
import { listVolumes } from "../listing/list_volumes.ts";
import { adoptDirectory } from "./adopt.ts";
import { dbPod, startMoveFixture } from "./move.test_support.ts";
import { cancelMove, moveVolume } from "./move.ts";

setDefaultTimeout(simulationTimeoutMs);

/** A simulated two-node cluster with one volume and one database pod that uses it. */
type MoveFixture = Awaited<ReturnType<typeof startMoveFixture>>;
const quietOptions = { report: () => {} };
const withMoveFixture = (body: (fixture: MoveFixture) => Promise<void>, restartPolicy?: string) =>
  simulate(1, async (sim) => body(await startMoveFixture(sim, restartPolicy)));
const errorOf = ({ run }: MoveFixture, work: Promise<unknown>) => run(work.then(() => "no error", String));

/**
 * Expects that the volume's data and pod are on `nodeName`, and that no other copy exists outside the trash. Also
 * expects that the volume has no hold (the annotation that locks it during a move).
 */
async function expectVolumeOnlyOn(fixture: MoveFixture, nodeName: "n1" | "n2", data = "ledger") {
  const volume = await fixture.volume();
  expect(holdOf(volume)).toBeUndefined();
  const { path = "", nodeName: actual } = localPathLocation(volume) ?? {};
  expect([actual, await fixture.podNode()]).toEqual([nodeName, nodeName]);
  expect([...fixture.disks[nodeName].directories]).toEqual([[path, data]]);
  expect([...fixture.disks[nodeName === "n1" ? "n2" : "n1"].directories]).toEqual([]);
}

test("moves a volume with its latest writes, and re-creates its pod on the target node", async () => {
  await withMoveFixture(async (fixture) => {
    const report = (line: string) => {
      if (line.startsWith("stopping pod")) fixture.disks.n1.directories.set(fixture.path, "ledger and more");
    };
    expect(await fixture.run(moveVolume(fixture.cluster, fixture.volumeName, "n2", { report }))).toBe(true);
    await expectVolumeOnlyOn(fixture, "n2", "ledger and more");
    expect(fixture.disks.n1.trash).toEqual(["ledger and more"]);
    expect(await fixture.run(moveVolume(fixture.cluster, fixture.volumeName, "n2", quietOptions))).toBe(false);
    const { volumes } = await fixture.run(listVolumes(fixture.cluster, "default"));
    expect(volumes).toMatchObject([{ claim: "data", node: "n2", usedBytes: 15 }]);
    fixture.nodes.stop("n2");
    const { warnings, volumes: unmeasured } = await fixture.run(listVolumes(fixture.cluster, undefined));
    expect([warnings.length, unmeasured.length]).toEqual([1, 1]);
  });
});

test("a move re-creates a pod even if its spec fails a newer validation rule", async () => {
  await withMoveFixture(async (fixture) => {
    const { client } = fixture.cluster;
    const { spec } = mutableCopy(await fixture.run(client.get(podKind, dbPod)));
    await fixture.run(client.delete(podKind, dbPod, { gracePeriodSeconds: 0 }));
    spec.hostAliases = [{ ip: "::ffff:192.0.2.1", hostnames: ["a"] }];
    await fixture.run(client.create(podKind, { metadata: dbPod, spec }, { restored: true }));
    expect(await fixture.run(moveVolume(fixture.cluster, fixture.volumeName, "n2", quietOptions))).toBe(true);
    await expectVolumeOnlyOn(fixture, "n2");
  });
});

test.each(["this", "an earlier"])("a hold of %s release re-creates its pod, and leaves no Secret", async (release) => {
  await withMoveFixture(async ({ run, cluster, volumeName, volume }) => {
    const { client } = cluster;
    const heldPodSecrets = async () =>
      (await run(client.list(secretKind))).items.filter(({ metadata }) => metadata.name.startsWith("wherry-held-pod"));
    const { metadata, spec } = await run(client.get(podKind, dbPod));
    await run(takeHold(cluster, volumeName, { operation: "test", reason: "", finish: "" }));
    await run(stopPods(cluster, volumeName, { nodeName: undefined }));
    // Every agent can read the volume.
    expect(holdOf(await volume())?.pods).toEqual([{ uid: metadata.uid, manifest: { metadata: dbPod } }]);
    if (release === "an earlier") {
      const pods = [{ uid: metadata.uid, manifest: { metadata: dbPod, spec } }];
      await run(updateHold(client, volumeName, (hold) => hold && { ...hold, pods }));
      for (const secret of await heldPodSecrets()) await run(client.delete(secretKind, secret.metadata));
    }
    await run(releaseHold(cluster, volumeName, "test"));
    expect((await run(client.get(podKind, dbPod))).spec.containers).toEqual(spec.containers);
    expect(await heldPodSecrets()).toEqual([]);
  });
});

test.each(["finished", "cancelled"])("after a power cut at any step, a move can be %s", async (recovery) => {
  await withMoveFixture(async (fixture) => {
    let from: "n1" | "n2" = "n1";
    for (let step = 1; ; step++) {
      const to: "n1" | "n2" = from === "n1" ? "n2" : "n1";
      const { cluster, died } = fixture.crashingClient(step);
      if (
        (await fixture.run(Promise.race([died, moveVolume(cluster, fixture.volumeName, to, quietOptions)]))) !== "died"
      )
        return expect(step).toBeGreaterThan(10);
      await fixture.restartNode("n1");
      await fixture.restartNode("n2");
      const hasSwitched = localPathLocation(await fixture.volume())?.nodeName === to;
      if (recovery === "cancelled" && !hasSwitched)
        await fixture.run(cancelMove(fixture.cluster, fixture.volumeName, quietOptions));
      else {
        if (hasSwitched && holdOf(await fixture.volume()))
          expect(await errorOf(fixture, cancelMove(fixture.cluster, fixture.volumeName, quietOptions))).toContain(
            "finish the move with",
          );
        await fixture.run(moveVolume(fixture.cluster, fixture.volumeName, to, quietOptions));
        from = to;
      }
      await expectVolumeOnlyOn(fixture, from);
    }
  });
});

test("rolls back the move if the data stream is interrupted", async () => {
  await withMoveFixture(async (fixture) => {
    fixture.nodes.truncateNextResponse("move-read", 20);
    expect(await errorOf(fixture, moveVolume(fixture.cluster, fixture.volumeName, "n2", quietOptions))).toContain(
      "the stream was cut",
    );
    await expectVolumeOnlyOn(fixture, "n1");
    const report = (line: string) =>
      line.startsWith("stopping pod") && fixture.nodes.truncateNextResponse("move-read", 7);
    expect(await errorOf(fixture, moveVolume(fixture.cluster, fixture.volumeName, "n2", { report }))).toContain(
      "was cancelled",
    );
    await expectVolumeOnlyOn(fixture, "n1");
  });
});

test("rejects an impossible move before stopping any pod", async () => {
  await withMoveFixture(async (fixture) => {
    const { cluster, client, volumeName, disks, run } = fixture;
    const { uid } = (await run(client.get(podKind, dbPod))).metadata;
    const move = (to = "n2") => errorOf(fixture, moveVolume(cluster, volumeName, to, quietOptions));
    expect(await move("n3")).toContain('there is no node "n3"');
    disks.n2.freeBytes = 1000;
    expect(await move()).toContain("1.0 kB free");
    disks.n2.directories.set(fixture.path.replace("/n1", "/n2"), "other data");
    expect(await move()).toContain("already exists");
    disks.n1.directories.clear();
    expect(await move()).toContain("is missing");
    await run(
      takeHold(cluster, volumeName, { operation: "rollback", reason: "it is rolled back", finish: "roll it back" }),
    );
    expect(await move()).toContain('finish it with "roll it back"');
    const changed = mutableCopy(await fixture.volume());
    changed.spec.local = { path: "/elsewhere" };
    expect(await errorOf(fixture, client.update(persistentVolumeKind, changed))).toContain("immutable");
    expect((await run(client.get(podKind, dbPod))).metadata).toMatchObject({ uid });
  });
});

test("a running pod with restartPolicy Never is stopped only with force", async () => {
  await withMoveFixture(async (fixture) => {
    const status = { containerStatuses: [{ name: "db", containerID: "docker://1" }] };
    await fixture.run(
      fixture.client.patch(podKind, dbPod, "application/merge-patch+json", { status }, { subresource: "status" }),
    );
    expect(await errorOf(fixture, moveVolume(fixture.cluster, fixture.volumeName, "n2", quietOptions))).toContain(
      "must not run twice",
    );
    await fixture.run(moveVolume(fixture.cluster, fixture.volumeName, "n2", { ...quietOptions, force: true }));
    await expectVolumeOnlyOn(fixture, "n2");
  }, "Never");
});

test("a renamed node can adopt a volume's directory after the old node is deleted", async () => {
  await withMoveFixture(async (fixture) => {
    const { cluster, client, volumeName, disks, run } = fixture;
    const adopt = (path?: string) => adoptDirectory(cluster, volumeName, { ...quietOptions, nodeName: "n2", path });
    fixture.stopN1();
    fixture.nodes.stop("n1");
    disks.n1.directories.clear();
    await fixture.clock.advance(90_000);
    expect(await errorOf(fixture, adopt())).toContain("has no directory");
    expect(await errorOf(fixture, adopt("/srv/../etc"))).toContain("must be absolute");
    expect(await errorOf(fixture, adopt("/n2"))).toContain("contains all volumes");
    disks.n2.directories.set(fixture.path, "");
    expect(await errorOf(fixture, adopt())).toContain("is empty");
    disks.n2.directories.set(fixture.path, "ledger");
    expect(await errorOf(fixture, adopt())).toContain("wherry delete node n1");
    await run(client.delete(nodeKind, { name: "n1" }));
    expect(await run(adopt())).toBe(fixture.path);
    expect(localPathLocation(await fixture.volume())).toEqual({ nodeName: "n2", path: fixture.path });

    disks.n2.directories.set("/srv/rescued", "older ledger");
    await run(adopt("/srv/rescued/"));
    const { metadata, spec } = await fixture.volume();
    expect(spec).toMatchObject({ local: { path: "/srv/rescued" }, persistentVolumeReclaimPolicy: "Retain" });
    expect(metadata.finalizers ?? []).not.toContain("wherry.io/local-path");
    expect(disks.n2.directories.get(fixture.path)).toBe("ledger");
  });
});
