/** Tests that a replicated volume counts as protected only if its workload would start on the standby. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { changeRecord } from "../../data/volumes/replication/change_record.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { SimDockerVolumes } from "../devices/docker_volumes.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import type { SimulatedNode } from "../node.ts";
import { automaticFailover, powerOff, runDatabaseScenario } from "./database.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

type Fixture = Parameters<Parameters<typeof runDatabaseScenario>[1]>[0];
const db = { namespace: "default", name: "db" };

const patchTemplate = ({ third }: Fixture, template: object) =>
  third.client.patch(deploymentKind, db, "application/strategic-merge-patch+json", {
    spec: { strategy: { type: "Recreate", rollingUpdate: null }, template },
  });
const useImage = (fixture: Fixture, image: string) =>
  patchTemplate(fixture, { spec: { containers: [{ name: "db", image }] } });

function stopDocker({ docker }: SimulatedNode): void {
  docker.restart();
  docker.becomeUnavailable();
}

test("the standby fetches an image that only the holder has, and an image that it cannot get is an obstacle", () =>
  runDatabaseScenario(automaticFailover, async (fixture) => {
    const { holder, standby, wherry, until, untilBothVolumes, untilProtected, untilRunningOn, wait } = fixture;
    // An image that was pulled by hand may have needed credentials, so the holder does not serve it.
    holder.docker.addImage("private:1", { isPulled: true });
    await useImage(fixture, "private:1");
    await untilBothVolumes(
      "disarmed",
      ({ armed, standbyObstacle }) => !armed && standbyObstacle?.includes("private:1"),
    );
    expect((await wherry("status")).stdout).toMatch(
      /DataOnly.*failover NOT armed[\s\S]*cannot get the image private:1/,
    );
    expect((await wherry("volume", "move", "data", "--to", standby.name)).stderr).toContain("cannot get the image");
    for (const dryRun of ["--dry-run=server", "--dry-run=none"])
      expect((await wherry("drain", holder.name, "--ignore-daemonsets", dryRun)).stderr).toContain(
        "cannot get the image",
      );
    await wherry("uncordon", holder.name);

    holder.docker.addImage("built:1");
    await useImage(fixture, "built:1");
    await until("fetched", () => standby.docker.image("built:1"));
    await untilProtected();
    await wait(15_000);
    powerOff(holder);
    await untilRunningOn(standby);
  }));

test("the standby follows a private tag, and another image stays an obstacle after the holder is lost", () =>
  runDatabaseScenario({}, async (fixture) => {
    const { holder, standby, wherry, until, untilBothVolumes, untilRunningOn, wait } = fixture;
    const image = "private:1";
    const pullByHand = (id: string) => {
      holder.docker.movedTags.set(image, id);
      holder.docker.pull(image);
    };
    for (const { docker } of [holder, standby]) docker.addRegistryImage(image);
    holder.docker.pull(image);
    await useImage(fixture, image);
    await until("pulled", () => standby.docker.image(image));
    standby.docker.movedTags.set(image, "sha256:2");
    pullByHand("sha256:2");
    await until("pulled again", () => standby.docker.image(image)?.id === "sha256:2");
    // The standby's registry does not serve this one.
    pullByHand("sha256:3");
    await untilBothVolumes("different", ({ standbyObstacle }) => standbyObstacle?.includes("has another image"));
    powerOff(holder);
    await wait(60_000);
    expect((await wherry("status")).stdout).toContain("has another image");
    const promote = () => wherry("volume", "promote", "data", "--yes");
    expect(await promote()).toMatchObject({ code: 1, stderr: expect.stringContaining(`docker rmi ${image}`) });
    standby.docker.removeImage(image);
    expect(await promote()).toMatchObject({ code: 0 });
    await untilRunningOn(standby);
  }));

test("a service that is tied to a lost node is promoted once its template names the standby", () =>
  runDatabaseScenario({}, async (fixture) => {
    const { holder, standby, third, wherry, untilBothVolumes, untilRunningOn, wait } = fixture;
    const tieTo = ({ name }: SimulatedNode) =>
      patchTemplate(fixture, {
        metadata: { labels: { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": "db" } },
        spec: {
          nodeSelector: { "kubernetes.io/hostname": name },
          containers: [{ name: "db", ports: [{ containerPort: 5432, hostPort: 5433, hostIP: "127.0.0.1" }] }],
        },
      });
    await tieTo(holder);
    await untilBothVolumes("tied", ({ standbyObstacle }) => standbyObstacle?.includes("the port 127.0.0.1:5433"));
    await wait(15_000);
    expect((await wherry("status")).stdout).toContain("its containers would not start there: db is tied");
    const claim = await third.client.get(persistentVolumeClaimKind, { ...db, name: "data" });
    expect(claim.metadata.annotations).toMatchObject({
      "wherry.io/holder": holder.name,
      "wherry.io/standby-obstacle": expect.stringContaining("db is tied to node"),
    });
    powerOff(holder);
    await wait(20_000);
    const promote = (...flags: string[]) => wherry("volume", "promote", "data", "--yes", ...flags);
    expect(await promote("--allow-mixed")).toMatchObject({ code: 1, stderr: expect.stringContaining("compose up -d") });
    await tieTo(standby);
    await wait(2000);
    expect(await promote()).toMatchObject({ code: 0 });
    await untilRunningOn(standby);
  }));

test("a repeated promotion releases the image volume that an interrupted one has left", () =>
  runDatabaseScenario({}, async (fixture) => {
    const { sim, holder, standby, third, volumeNames, wherry, untilBothVolumes, untilRunningOn, wait } = fixture;
    holder.cutPower();
    holder.dockerVolumes = new SimDockerVolumes(holder.docker, holder.files, () => "/cache");
    await holder.start();
    await patchTemplate(fixture, {
      metadata: { labels: { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": "db" } },
    });
    await untilBothVolumes("tied", ({ standbyObstacle }) => standbyObstacle?.includes("After you have copied"));
    await wait(15_000);
    powerOff(holder);
    await wait(20_000);
    // The interrupted command got as far as its request.
    const requested = { node: standby.name, action: "promote", allowMixed: true } as const;
    await changeRecord(third.client, volumeNames[0] ?? "", sim.clock.now(), (record) => ({ ...record, requested }));
    await untilBothVolumes("promoted", (record) => record.holder === standby.name && record.state !== "Promoting");
    await wait(15_000);
    expect((await wherry("get", "pods")).stdout).toContain("Pending");
    expect(await wherry("volume", "promote", "data", "--yes", "--allow-mixed")).toMatchObject({
      code: 0,
      stderr: expect.stringContaining("is replaced by an empty volume"),
    });
    await untilRunningOn(standby);
  }));

test("a standby without Docker is an obstacle until Docker is back", () =>
  runDatabaseScenario(automaticFailover, async ({ standby, wherry, untilBothVolumes, untilProtected, wait }) => {
    stopDocker(standby);
    await untilBothVolumes("disarmed", ({ armed }) => !armed);
    await wait(15_000);
    expect((await wherry("status")).stdout).toMatch(/DataOnly.*failover NOT armed[\s\S]*Docker is down on node/);
    standby.docker.becomeAvailable();
    await untilProtected();
  }));

test("a failover takes along the app's Compose services without data, and no other pod", () =>
  runDatabaseScenario(automaticFailover, async (fixture) => {
    const { holder, standby, third, patchNode, until, untilProtected, untilRunningOn, wait } = fixture;
    const compose = { "compose.wherry.io/project": "shop" };
    const workloads: Record<string, [object, object]> = {
      web: [compose, {}],
      manifest: [{}, {}],
      mounted: [compose, { volumes: [{ name: "files", hostPath: { path: "/srv" } }] }],
      pinned: [compose, { nodeSelector: { "kubernetes.io/hostname": holder.name } }],
    };
    for (const node of [standby, third]) await patchNode(node, { unschedulable: true });
    for (const [name, [extraLabels, fields]] of Object.entries(workloads)) {
      const labels = { app: name, ...extraLabels };
      const template = { metadata: { labels }, spec: { containers: [{ name, image: "nginx:1" }], ...fields } };
      await third.client.create(deploymentKind, {
        metadata: { ...db, name },
        spec: { selector: { matchLabels: labels }, template },
      });
    }
    const appsOnHolder = async () =>
      (await third.client.list(podKind)).items
        .filter(({ metadata, spec }) => spec.nodeName === holder.name && metadata.deletionTimestamp === undefined)
        .map(({ metadata }) => metadata.labels?.app)
        .sort();
    await until("scheduled", async () => (await appsOnHolder()).length === 5);
    for (const node of [standby, third]) await patchNode(node, { unschedulable: false });
    await untilProtected();
    await wait(15_000);
    powerOff(holder);
    await untilRunningOn(standby);
    await wait(5000);
    expect(await appsOnHolder()).toEqual(["manifest", "mounted", "pinned"]);
  }));

test("without Docker, a volume moves without loss once its containers have stopped, and not before", () =>
  runDatabaseScenario({}, async ({ holder, standby, wherry, counters, wait, untilRunningOn }) => {
    const move = () => wherry("volume", "move", "data", "--to", standby.name);
    holder.docker.becomeUnavailable();
    await wait(40_000);
    expect((await wherry("get", "pods")).stdout).toContain("1/1");
    for (const { stderr } of [await move(), await wherry("volume", "promote", "data", "--yes")])
      expect(stderr).toContain("containers there still use the volume");
    await wait(40_000);
    expect((await wherry("status")).stdout).not.toContain("wherry volume move");
    stopDocker(holder);
    await wait(70_000);
    const [written = 0] = counters(holder);
    expect((await wherry("get", "pods")).stdout).toContain("0/1");
    expect((await wherry("status")).stdout).toContain(`wherry volume move data --to ${standby.name}`);
    expect(await move()).toMatchObject({ code: 0 });
    expect(counters(standby)[0]).toBeGreaterThanOrEqual(written);
    await untilRunningOn(standby);
  }));

test("an armed volume fails over if Docker stays down and a pod is out of service, after its surviving containers are frozen", () =>
  runDatabaseScenario(
    automaticFailover,
    async ({ holder, standby, state, records, counters, wherry, wait, untilRunningOn }) => {
      holder.docker.becomeUnavailable();
      await wait(20_000);
      holder.docker.becomeAvailable();
      await wait(70_000);
      expect(await records()).toMatchObject([{ epoch: 1 }, { epoch: 1 }]);
      state.writesPaused = true;
      holder.docker.becomeUnavailable();
      await wait(100_000);
      expect(await records()).toMatchObject([
        { epoch: 1, state: "Protected" },
        { epoch: 1, state: "Protected" },
      ]);
      await wherry("delete", "pods", "--all", "--wait=false");
      await untilRunningOn(standby);
      state.writesPaused = false;
      const before = counters(holder);
      await wait(5000);
      expect(counters(holder)).toEqual(before);
    },
  ));

test("a holder whose pool has lost the volumes records that", () =>
  runDatabaseScenario({}, async ({ holder, volumeNames, untilBothVolumes }) => {
    powerOff(holder);
    for (const name of volumeNames) await holder.pool.remove(name);
    await holder.start();
    await untilBothVolumes(
      "lost",
      ({ state, epoch, dataLostInEpoch }) => state === "Behind" && dataLostInEpoch === epoch,
    );
  }));

test("an armed volume fails over if its containers stop with Docker", () =>
  runDatabaseScenario(automaticFailover, async ({ holder, standby, untilRunningOn }) => {
    stopDocker(holder);
    await untilRunningOn(standby);
  }));

test("failover that is turned on later is armed only when no unfenced pod is left, and can be turned off", () =>
  runDatabaseScenario({}, async ({ holder, standby, wherry, records, untilBothVolumes, untilRunningOn, wait }) => {
    const set = (value: string) =>
      wherry("annotate", "pvc", "--all", "--overwrite", `wherry.io/failover-after=${value}`);
    expect((await set("5s")).stderr).toContain("at least 30s");
    await set("30s");
    await wait(30_000);
    expect(await records()).toMatchObject([{ armed: false }, { armed: false }]);
    expect((await wherry("get", "events")).stdout).toContain("Restart the volume's pods");
    await wherry("delete", "pods", "--all");
    await untilBothVolumes("armed", ({ armed }) => armed);
    await set("never");
    await untilBothVolumes("disarmed", ({ armed }) => !armed);
    await set("30s");
    await untilBothVolumes("armed again", ({ armed }) => armed);
    await wait(15_000);
    powerOff(holder);
    await untilRunningOn(standby);
  }));

test("each promotion keeps one snapshot for each node, with the age of its data, and one command deletes them", () =>
  runDatabaseScenario({}, async (fixture) => {
    const { holder, standby, third, volumeNames, wherry, wait, until, untilProtected, retainedSnapshots } = fixture;
    await wait(15_000);
    // As after a pulled cable, the holder's last snapshot never reaches the standby.
    for (const name of volumeNames) {
      const lineage = JSON.parse((await holder.pool.readLineage(name)) ?? "");
      const takenAtMs = ++lineage.spans.at(-1).toMs;
      await holder.pool.writeLineage(name, JSON.stringify(lineage));
      await holder.pool.snapshot(name, `copy-1-0${takenAtMs}`);
    }
    powerOff(holder);
    await wait(20_000);
    expect(await wherry("volume", "promote", "data", "--yes")).toMatchObject({ code: 0 });
    await wait(300_000);
    await holder.start();
    await until("kept", async () => (await retainedSnapshots(holder)).length > 0);
    await wherry("volume", "move", "data", "--to", holder.name);
    await untilProtected();
    const [kept = "", ...others] = await retainedSnapshots(holder);
    expect(others).toEqual([]);
    const promoted = await wherry("volume", "promote", "data", "--to", holder.name, "--snapshot", kept, "--yes");
    expect(promoted.stdout).toMatch(/is [56]m\w* old/);
    await untilProtected();
    await wait(30_000);
    const counts = () =>
      Promise.all([holder, standby, third].map(async (node) => (await retainedSnapshots(node)).length));
    expect(await counts()).toEqual([2, 1, 0]);
    expect((await wherry("member", "remove", standby.name)).stderr).toMatch(
      /loses these snapshots[\s\S]*default\/wal {2}kept-/,
    );
    expect(await wherry("volume", "copies", "wal", "--delete-kept", "--yes")).toMatchObject({ code: 0 });
    for (const name of volumeNames)
      expect((await holder.pool.snapshots(name)).filter((one) => one.name.startsWith("kept-"))).toEqual([]);
  }));
