/** Tests `wherry volume purge` for a deletion whose volumes have not reached the trash yet. */

import { expect, setDefaultTimeout, test } from "bun:test";
import { listDeletionRecords } from "../../../data/volumes/trash/deletion_records.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import type { SimulatedNode } from "../../node.ts";
import { simulate } from "../../simulation.ts";
import { boot, claim, workload } from "./cluster.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

const namespace = { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } };
const inShop = (object: { metadata: object }) => ({ ...object, metadata: { ...object.metadata, namespace: "shop" } });

/** A finalizer keeps the claim, and so its volume, until `release` is called. */
async function startDeletion(cluster: Awaited<ReturnType<typeof boot>>, storageClass: string) {
  const { wherry, until } = cluster;
  await cluster.installAndWrite("old", namespace, inShop(claim("data", storageClass)), inShop(workload(["data"])));
  await until("a standby copy", async () =>
    (await cluster.volumes()).every((one) => (replicaRecordOf(one)?.state ?? "Protected") === "Protected"),
  );
  const { client } = cluster.nodes.at(-1) as SimulatedNode;
  const patch = (change: object) =>
    client.patch(persistentVolumeClaimKind, { namespace: "shop", name: "data" }, "application/json-patch+json", [
      change,
    ]);
  await cluster.complete(patch({ op: "add", path: "/metadata/finalizers/0", value: "example.com/slow" }));
  await wherry("delete namespace shop --wait=false");
  await until("the saved objects", async () => (await listDeletionRecords(client)).summaries.length > 0);
  return { release: () => patch({ op: "remove", path: "/metadata/finalizers/0" }) };
}

test.each([
  ["namespace shop", "local-path", 1],
  ["--all", "local-path", 1],
  ["namespace shop", "replicated", 3],
] as const)("purge %s also deletes a %s volume that is still on its way to the trash", (target, storageClass, count) =>
  simulate(1, async (sim) => {
    const cluster = await boot(sim, count);
    const { release } = await startDeletion(cluster, storageClass);
    sim.clock.schedule(20_000, release);
    await cluster.wherry(`volume purge ${target} --yes`);
    await sim.clock.advance(120_000);
    expect(await cluster.listTrash()).toEqual([]);
  }),
);

test("a purge fails if a volume does not reach the trash in time, and can be repeated", () =>
  simulate(1, async (sim) => {
    const cluster = await boot(sim, 1);
    const { release } = await startDeletion(cluster, "local-path");
    const [deletion] = await cluster.listTrash();
    const command = `volume purge --id ${deletion?.id} --yes`;
    expect(await cluster.tryWherry(command)).toMatchObject({
      code: 1,
      stdout: "",
      text: expect.stringContaining(`did not purge ${deletion?.id}`),
    });
    await cluster.complete(release());
    await cluster.wherry(command);
    await sim.clock.advance(10_000);
    expect(await cluster.listTrash()).toEqual([]);
  }));

test("a purge leaves what was deleted while it waited", () =>
  simulate(1, async (sim) => {
    const cluster = await boot(sim, 1);
    const { release } = await startDeletion(cluster, "local-path");
    await cluster.until("the pod's end", () => cluster.fileContents().length === 0);
    await cluster.installAndWrite("new", claim("wal"), workload(["wal"]));
    await cluster.wherry("delete deployment db");
    const { client } = cluster.nodes[0] as SimulatedNode;
    sim.clock.schedule(10_000, () => client.delete(persistentVolumeClaimKind, { namespace: "default", name: "wal" }));
    sim.clock.schedule(70_000, release);
    await cluster.wherry("volume purge --all --yes");
    expect(await cluster.listTrash()).toMatchObject([{ name: "wal" }]);
  }));

test("a purge does not wait for a volume on a removed node", () =>
  simulate(1, async (sim) => {
    const cluster = await boot(sim, 3);
    await startDeletion(cluster, "local-path");
    cluster.nodes[0]?.cutPower();
    await sim.clock.advance(60_000);
    await cluster.wherry("delete node n1");
    expect(await cluster.wherry("volume purge namespace shop --yes")).not.toContain("waiting");
  }));
