/** Tests which PersistentVolume each PVC is bound to after `wherry restore --namespace`, on a simulated node. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { createRestoreContext } from "../../cli/backup/restore_context.ts";
import type { Cli } from "../../cli/cli.ts";
import { httpConnection } from "../../cli/client/http_connection.ts";
import { readArchive } from "../../data/backup/archive.ts";
import { restoreNamespace } from "../../data/volumes/restore/restore_namespace.ts";
import { bodyChunks } from "../../env/http.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { localPathProvisioner } from "../../wherry_api/storage/local_path.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

const namespace = "shop";
const storage = { storage: "1Gi" };
const accessModes = ["ReadWriteOnce"];

const nfsVolume = (name: string, spec: PersistentVolume["spec"] = {}): PersistentVolume => ({
  metadata: { name },
  spec: { capacity: storage, accessModes, nfs: { server: "192.0.2.99", path: `/${name}` }, ...spec },
});
const claim = (name: string, spec: PersistentVolumeClaim["spec"] = {}, metadata = {}): PersistentVolumeClaim => ({
  metadata: { namespace, name, ...metadata },
  spec: { accessModes, resources: { requests: storage }, storageClassName: "", ...spec },
});

async function boot(sim: Simulation) {
  const { clock } = sim;
  const node = new SimulatedNode(sim);
  await clock.complete(node.start(), 10_000);
  await clock.complete(node.server.ready, 60_000);
  const { client } = node;
  const complete = <T>(work: Promise<T>) => clock.complete(work, 120_000);
  const token = new TextDecoder().decode(await complete(node.disk.readFile("/var/lib/wherry/pki/admin.token"))).trim();
  const httpClient = { fetch: (url: string, init?: RequestInit) => node.http.fetch(6443, new Request(url, init)) };
  const unused = undefined as never;
  const api = httpConnection({
    access: { server: "https://boat:6443", token } as never,
    httpClient,
    clock,
    webSocketClient: unused,
    httpRelay: unused,
    userAgent: "test",
    requestTimeoutMs: 0,
    warn() {},
  });
  await complete(client.create(namespaceKind, { metadata: { name: namespace } }));
  for (const reclaimPolicy of ["Retain", "Delete"])
    await complete(
      client.create(storageClassKind, {
        metadata: { name: reclaimPolicy.toLowerCase() },
        provisioner: localPathProvisioner,
        reclaimPolicy,
      }),
    );
  const settle = () => clock.advance(3000);
  return {
    node,
    client,
    complete,
    async create(volumes: readonly PersistentVolume[], claims: readonly PersistentVolumeClaim[] = []) {
      for (const volume of volumes) await complete(client.create(persistentVolumeKind, volume));
      for (const each of claims) await complete(client.create(persistentVolumeClaimKind, each));
      await settle();
    },
    async deleteVolume(name: string) {
      await complete(client.delete(persistentVolumeKind, { name }));
      await settle();
    },
    /** Maps each claim's name to its phase and volume, such as "Bound pv1". */
    async claimStates() {
      await settle();
      const { items } = await complete(client.list(persistentVolumeClaimKind, { namespace }));
      return Object.fromEntries(
        items.map(({ metadata, spec, status }) => [metadata.name, `${status.phase} ${spec.volumeName ?? ""}`]),
      );
    },
    /** Takes a backup and deletes the namespace. Returns a function that restores the namespace. */
    async backUpAndDeleteNamespace() {
      const headers = { authorization: `Bearer ${token}` };
      const { body } = await complete(httpClient.fetch("https://boat:6443/wherry/v1/backup", { headers }));
      const backup = await complete(readArchive("the backup", bodyChunks(body)));
      await complete(client.delete(namespaceKind, { name: namespace }));
      while (!(await complete(client.get(namespaceKind, { name: namespace }).then(() => false, isNotFound))))
        await settle();
      await settle();
      return async (clusterUid = backup.manifest.clusterUid, allowEmpty = true) => {
        const lines: string[] = [];
        const write = async (line: string) => void lines.push(line);
        const session = async () => ({ api, namespace });
        const cli = { env: { clock, random: sim.random }, session, print: write, warn: write } as unknown as Cli;
        const adjustedBackup = { ...backup, manifest: { ...backup.manifest, clusterUid } };
        const context = await createRestoreContext(cli);
        const code = (await complete(restoreNamespace(context, adjustedBackup, namespace, undefined, { allowEmpty })))
          ? 0
          : 1;
        return { code, text: lines.join("\n") };
      };
    },
  };
}

test("restored PVCs are bound to their original volumes again, no matter how they were first bound", async () => {
  await simulate(1, async (sim) => {
    const { client, complete, create, claimStates, backUpAndDeleteNamespace } = await boot(sim);
    const owner = await complete(client.create(configMapKind, { metadata: { namespace, name: "owner" } }));
    const ownerReferences = [
      { apiVersion: "v1", kind: "ConfigMap", name: "owner", uid: owner.metadata.uid, controller: true },
    ];
    await create([nfsVolume("mine")], [claim("named", { volumeName: "mine" })]);
    await create([nfsVolume("static")], [claim("matched")]);
    await create([nfsVolume("undeletable", { persistentVolumeReclaimPolicy: "Delete" })], [claim("failed")]);
    await create(
      [nfsVolume("a-decoy")],
      [
        claim("local", { storageClassName: "retain" }),
        claim("owned", { storageClassName: "retain" }, { ownerReferences }),
      ],
    );
    const before = await claimStates();
    expect(Object.values(before).filter((state) => state.startsWith("Bound"))).toHaveLength(5);
    for (const round of [1, 2]) {
      const restore = await backUpAndDeleteNamespace();
      // Simulate an administrator clearing the static volume's claimRef.
      const patch = { spec: { claimRef: null } };
      if (round === 1)
        await complete(client.patch(persistentVolumeKind, { name: "static" }, "application/merge-patch+json", patch));
      const { code, text } = await restore();
      expect(text).toContain("persistentvolumeclaims/named is bound to its volume mine again");
      expect([code, await claimStates()]).toEqual([0, before]);
    }
    const { spec } = await complete(client.get(persistentVolumeKind, { name: "undeletable" }));
    expect(spec.persistentVolumeReclaimPolicy).toBe("Delete");
  });
});

test("a deleted PersistentVolume is re-created only if its storage was retained", async () => {
  await simulate(1, async (sim) => {
    const { node, client, complete, create, deleteVolume, claimStates, backUpAndDeleteNamespace } = await boot(sim);
    await create([], [claim("kept", { storageClassName: "retain" }), claim("gone", { storageClassName: "delete" })]);
    const before = await claimStates();
    const name = before.kept?.split(" ")[1] ?? "";
    const path = (await complete(client.get(persistentVolumeKind, { name }))).spec.local?.path ?? "";
    await node.files.writeFile(`${path}/orders`, new Uint8Array([1]), 0o644);
    const restore = await backUpAndDeleteNamespace();
    await deleteVolume(name);
    const { code, text } = await restore();
    const after = await claimStates();
    expect([code, after.kept, await node.files.list(path)]).toEqual([0, before.kept, ["orders"]]);
    expect(after.gone).toStartWith("Bound");
    expect(text).toContain("persistentvolumeclaims/gone gets a new volume, which is empty: its volume pvc-");
    expect(text).toContain(`check that the data is still in ${path} on node boat`);
  });
});

test("a PVC is not bound to a different volume if its original volume is unavailable", async () => {
  await simulate(1, async (sim) => {
    const { client, complete, create, deleteVolume, claimStates, backUpAndDeleteNamespace } = await boot(sim);
    for (const name of ["taken", "replaced", "absent"]) await create([nfsVolume(name)], [claim(name)]);
    await create([], [claim("dynamic", { storageClassName: "delete" })]);
    const restore = await backUpAndDeleteNamespace();
    const setClaimRef = (claimRef: object | null) =>
      complete(
        client.patch(persistentVolumeKind, { name: "taken" }, "application/merge-patch+json", { spec: { claimRef } }),
      );
    await setClaimRef({ namespace: "default", name: "other", uid: null });
    for (const name of ["replaced", "absent"]) await deleteVolume(name);
    const elsewhere = { nfs: { server: "192.0.2.99", path: "/elsewhere" } };
    await create([
      nfsVolume("replaced", elsewhere),
      nfsVolume("free"),
      nfsVolume("same-class", { storageClassName: "delete" }),
    ]);
    // Pretend that the backup came from a cluster with a different UID.
    const { code, text } = await restore("another cluster");
    expect([code, await claimStates()]).toEqual([
      1,
      { taken: "Pending taken", replaced: "Lost ", absent: "Pending absent", dynamic: "Lost " },
    ]);
    expect(text).toContain("its volume taken was taken by the claim default/other");
    expect(text).toContain("replaced is now a different volume; the original was 192.0.2.99:/replaced");
    expect(text).toContain("its volume absent is not in this cluster (it was 192.0.2.99:/absent)");
    expect(text).toContain("could bind to the unrelated volume same-class");

    // Follow the steps that the messages suggest, and check that they fix the claims.
    await setClaimRef(null);
    await create([nfsVolume("absent")]);
    const patch = { spec: { volumeName: "replaced" } };
    await complete(
      client.patch(persistentVolumeClaimKind, { namespace, name: "replaced" }, "application/merge-patch+json", patch),
    );
    expect(await claimStates()).toMatchObject({
      taken: "Bound taken",
      absent: "Bound absent",
      replaced: "Bound replaced",
    });
  });
});

test("a restore leaves a PVC unchanged if the user has already re-created it, and names the original volume in a warning", async () => {
  await simulate(1, async (sim) => {
    const { client, complete, create, claimStates, backUpAndDeleteNamespace } = await boot(sim);
    await create([], [claim("data", { storageClassName: "retain" })]);
    const [, original] = (await claimStates()).data?.split(" ") ?? [];
    const restore = await backUpAndDeleteNamespace();
    await complete(client.create(namespaceKind, { metadata: { name: namespace } }));
    await create([], [claim("data", { storageClassName: "delete" })]);
    const before = await claimStates();
    expect((await restore()).text).toContain(`warning: the released volume ${original} (`);
    expect(await claimStates()).toEqual(before);
  });
});

test("a claim that is still being deleted does not count as restored", async () => {
  await simulate(1, async (sim) => {
    const { client, complete, create, backUpAndDeleteNamespace } = await boot(sim);
    await create([], [claim("data", { storageClassName: "retain" })]);
    const restore = await backUpAndDeleteNamespace();
    await complete(client.create(namespaceKind, { metadata: { name: namespace } }));
    await create([], [claim("data", {}, { finalizers: ["example.com/slow"] })]);
    await complete(client.delete(persistentVolumeClaimKind, { namespace, name: "data" }));
    expect(await restore().catch(String)).toContain(`the claim ${namespace}/data is still being deleted`);
  });
});
