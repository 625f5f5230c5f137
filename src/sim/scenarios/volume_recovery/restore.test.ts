/**
 * Tests cluster restores on a host that still has the earlier cluster's volumes and trash.
 * - The trash keeps the data of deleted volumes for `wherry undelete`. An entry with `keptBecause` does not expire.
 * - A hold keeps pods from using a volume. Its `finish` field is the command that resolves the hold.
 * - An image volume is the anonymous volume for a VOLUME path of a container image.
 */

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { sleep } from "../../../env/clock.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import type { SimulatedNode } from "../../node.ts";
import { type Simulation, simulate } from "../../simulation.ts";
import { boot, claim, composeLabels, replicatedStorageClass, workload } from "./cluster.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

/**
 * The entries that each scenario removes from Wherry's data directory. The first scenario keeps the "kubelet"
 * directory, from which Wherry can tell that the host was a node before.
 */
const lostEntriesByScenario = {
  "the loss of the store": ["store", "pki", "cluster-uid"],
  "an uninstall": ["store", "pki", "cluster-uid", "kubelet", "trash.json"],
};

describe.each(Object.entries(lostEntriesByScenario))(
  "after %s, a cluster restore on the same host",
  (_, lostEntries) => {
    type TestCluster = Awaited<ReturnType<typeof boot>>;

    /**
     * Installs `objects`, writes "saved" to their volumes and takes a backup. Then runs `change`, removes `lostEntries`
     * from the data directory, and restores the cluster.
     */
    async function restoreAfter(
      sim: Simulation,
      cluster: TestCluster,
      objects: object[],
      change: Change,
      backupFlag = "--volumes",
    ) {
      const { nodes, start, wherry, installAndWrite, complete, clock } = cluster;
      const [node] = nodes as [SimulatedNode];
      await installAndWrite("saved", ...objects);
      await clock.advance(5000);
      await wherry(`backup now --to /mnt/backups ${backupFlag}`);
      await clock.advance(2000);
      await change(cluster, objects);
      await complete(node.stop());
      node.docker.restart();
      for (const name of lostEntries)
        if (name === "kubelet") await complete(node.files.removeTree(`/var/lib/wherry/${name}`));
        else if (await complete(node.disk.exists(`/var/lib/wherry/${name}`)))
          await complete(node.disk.rename(`/var/lib/wherry/${name}`, `/var/lib/wherry/old-${name}`));
      // Keep a timer pending. No server is running, so the virtual clock would otherwise jump to its time limit while a
      // module loads.
      void (async () => {
        while (!sim.signal.aborted) await sleep(clock, 100, sim.signal);
      })();
      await wherry("restore /mnt/backups");
      await start(node);
      await clock.advance(120_000);
    }

    type Change = (cluster: TestCluster, objects: object[]) => Promise<void>;
    const recreate: Change = async ({ deleteWorkloadAndClaims, installAndWrite }, objects) => {
      await deleteWorkloadAndClaims();
      await installAndWrite("newer", ...objects);
    };
    const restoreThenUndelete =
      (undeleteCount: number): Change =>
      async ({ wherry, write, waitForContents }) => {
        await write("changed");
        await wherry("restore /mnt/backups -n default --volume data --in-place");
        await waitForContents("saved");
        for (let swap = 0; swap < undeleteCount; swap++) {
          await wherry("undelete pvc data --replace");
          await waitForContents(swap % 2 === 0 ? "changed" : "saved");
        }
        await write("newer");
      };
    const localWorkload = [claim("data"), workload(["data"])];

    test.each([
      ["a replicated", [replicatedStorageClass, claim("data", "pool"), workload(["data"])]],
      ["an image", [workload([], { labels: composeLabels })]],
    ])("puts %s volume on hold until the user decides, if it was re-created after the backup", (kind, objects) =>
      simulate(1, async (sim) => {
        const cluster = await boot(sim, 1, { hasDockerVolumes: kind === "an image" });
        await restoreAfter(sim, cluster, objects, recreate);
        expect(cluster.fileContents()).toEqual([]);
        const [hold] = (await cluster.complete(cluster.volumes())).map(holdOf);
        expect(hold?.reason).toContain("with newer data in");
        await cluster.wherry(hold?.finish.replace("wherry ", "") ?? "");
        await cluster.waitForContents("saved");
      }),
    );

    test.each([
      ["was re-created", recreate, "--volumes"],
      ["was re-created, and has no backup", recreate, "--no-volumes"],
      ["was restored in place and undeleted", restoreThenUndelete(1), "--volumes"],
      ["was restored in place and undeleted three times", restoreThenUndelete(3), "--volumes"],
    ])("tells the user where the newest data is for a claim that %s", (_, change, backupFlag) =>
      simulate(1, async (sim) => {
        const cluster = await boot(sim, 1);
        const [{ files }] = cluster.nodes as [SimulatedNode];
        await restoreAfter(sim, cluster, localWorkload, change, backupFlag);
        expect(cluster.fileContents()).toEqual([]);
        const [hold] = (await cluster.complete(cluster.volumes())).map(holdOf);
        const [, newerDirectory = "", claimDirectory = ""] =
          /newer data in (\S+) on boat.* directory to (\S+) /.exec(hold?.reason ?? "") ?? [];
        expect(files.text(`${newerDirectory}/file`)).toBe("newer");
        await files.writeFile(`${claimDirectory}/file`, Buffer.from("newer"), 0o644);
        await files.removeTree(newerDirectory);
        await cluster.waitForContents("newer");
      }),
    );

    test.each([0, 2])("keeps the data of a claim that was restored in place and undeleted %d times", (undeleteCount) =>
      simulate(1, async (sim) => {
        const cluster = await boot(sim, 1);
        await restoreAfter(sim, cluster, localWorkload, restoreThenUndelete(undeleteCount));
        expect(cluster.fileContents()).toEqual(["newer"]);
      }),
    );

    test.each(["rancher.io/local-path", "replicated.wherry.io"])(
      "warns that newer data may exist if the claim of a retained %s volume was re-created",
      (provisioner) =>
        simulate(1, async (sim) => {
          const cluster = await boot(sim, 1);
          const objects = [
            { ...replicatedStorageClass, provisioner, reclaimPolicy: "Retain" },
            claim("data", "pool"),
            workload(["data"]),
          ];
          await restoreAfter(sim, cluster, objects, async ({ wherry, installAndWrite, clock }) => {
            await wherry("delete deployment/db pvc/data");
            await clock.advance(40_000);
            await installAndWrite("newer", ...objects);
          });
          expect(cluster.fileContents()).toEqual(["saved"]);
          expect(sim.trace.lines.join("\n")).toContain("another directory of this claim may be newer");
        }),
    );

    test("if the trash was unmounted during the restore, an undelete fails and prints the data's path for manual recovery", () =>
      simulate(1, async (sim) => {
        const cluster = await boot(sim, 1);
        const { nodes, complete, tryWherry, wherry, apply, write, deleteWorkloadAndClaims, waitForContents } = cluster;
        const [{ files, hostDisk }] = nodes as [SimulatedNode];
        const trash = "/var/lib/wherry/storage/.trash";
        await restoreAfter(sim, cluster, localWorkload, async () => {
          await write("deleted");
          await deleteWorkloadAndClaims();
          await complete(hostDisk.rename(trash, `${trash}-unmounted`));
        });
        await complete(hostDisk.rename(`${trash}-unmounted`, trash));
        const expectFailure = async () => {
          const { code, text } = await tryWherry("undelete pvc data --replace");
          const [, directory] = /copy the files from (\S+)/.exec(text) ?? [];
          expect([code, files.text(`${directory}/file`)]).toEqual([1, "deleted"]);
        };
        await expectFailure();
        await write("deleted again");
        await deleteWorkloadAndClaims();
        await wherry(`undelete pvc data --id ${(await cluster.listTrash())[0]?.id}`);
        await apply(workload(["data"]));
        await waitForContents("deleted again");
        await expectFailure();
        const { code, text } = await tryWherry("undelete pvc data --replace --partial");
        expect([code, text.includes("stays Pending")]).toEqual([1, false]);
      }));

    // The claim is deleted once before the restore and once after it, which creates two trash entries. The trash is
    // unmounted during the restore.
    test.each([
      "purges the first",
      "purges the second",
      "purges the second, whose data is gone",
      "lets the first expire",
    ])("keeps a claim's two trash entries independent: one survives if the user %s", (action) =>
      simulate(1, async (sim) => {
        const cluster = await boot(sim, 1, { flags: ["--trash-retention", "20m"] });
        const { nodes, complete, clock, wherry, apply, write, deleteWorkloadAndClaims, waitForContents } = cluster;
        const [{ files, hostDisk }] = nodes as [SimulatedNode];
        const trash = "/var/lib/wherry/storage/.trash";
        await restoreAfter(sim, cluster, localWorkload, async () => {
          await write("first");
          await deleteWorkloadAndClaims();
          await complete(hostDisk.rename(trash, `${trash}-unmounted`));
        });
        await complete(hostDisk.rename(`${trash}-unmounted`, trash));
        const before = await complete(hostDisk.list(trash));
        if (action.endsWith("expire")) await clock.advance(600_000);
        await write("second");
        await deleteWorkloadAndClaims();
        if (action.endsWith("gone"))
          for (const name of await complete(hostDisk.list(trash)))
            if (!before.includes(name) && !name.endsWith(".json")) await files.removeTree(`${trash}/${name}`);
        const [second, first] = (await cluster.listTrash()).map(({ id }) => id);
        const keepsFirst = action.includes("second");
        if (action.endsWith("expire")) await clock.advance(900_000);
        else await wherry(`volume purge --id ${keepsFirst ? second : first} --yes`);
        await wherry(`undelete pvc data --id ${keepsFirst ? first : second}`);
        await apply(workload(["data"]));
        await waitForContents(keepsFirst ? "first" : "second");
      }),
    );

    const imageVolumeWorkload = [workload([], { labels: composeLabels })];
    const nodePathWorkload = [
      { ...replicatedStorageClass, provisioner: "rancher.io/local-path", parameters: { nodePath: "/mnt/disk" } },
      ...[claim("data", "pool"), workload(["data"])],
    ];

    test.each([
      ["an image volume", imageVolumeWorkload, "--volumes", 1],
      ["an image volume that was deleted twice", imageVolumeWorkload, "--volumes", 2],
      ["a volume in a nodePath", nodePathWorkload, "--volumes", 1],
      ["a claim that was deleted twice", localWorkload, "--volumes", 2],
      ["a claim that has no backup", localWorkload, "--no-volumes", 1],
    ])("warns about the deleted data of %s, and keeps it for an undelete", (_, objects, backupFlag, deletions) =>
      simulate(1, async (sim) => {
        const cluster = await boot(sim, 1, { hasDockerVolumes: objects === imageVolumeWorkload });
        const change: Change = async ({ write, deleteWorkloadAndClaims }) => {
          await write("newer");
          if (deletions === 2) {
            await write("older");
            await recreate(cluster, objects);
          }
          await deleteWorkloadAndClaims();
        };
        await restoreAfter(sim, cluster, objects, change, backupFlag);
        expect(sim.trace.lines.some((line) => line.includes("the trash has later data"))).toBe(true);
        const trash = await cluster.listTrash();
        expect(trash.filter(({ keptBecause }) => keptBecause !== undefined)).toHaveLength(deletions);
        await cluster.wherry(`undelete pvc ${trash[0]?.name} --id ${trash[0]?.id} --replace`);
        await cluster.waitForContents("newer");
      }),
    );

    describe.each([
      ["a local volume", localWorkload],
      ["two local volumes", [claim("data"), claim("wal"), workload(["data", "wal"])]],
      ["a replicated volume", [replicatedStorageClass, claim("data", "pool"), workload(["data"])]],
    ])("with %s deleted after the backup", (_, objects) => {
      async function bootRestoredCluster(sim: Simulation) {
        const cluster = await boot(sim, 1);
        await restoreAfter(sim, cluster, objects, async ({ write, deleteWorkloadAndClaims }) => {
          await write("deleted");
          await deleteWorkloadAndClaims();
        });
        await cluster.waitForContents("saved");
        const trashEntryIds = async () =>
          (await cluster.listTrash()).filter(({ name }) => name === "data").map(({ id }) => id);
        return { ...cluster, ids: trashEntryIds };
      }

      test("warns that the trash has newer data than the backup, and keeps that data for an undelete", () =>
        simulate(1, async (sim) => {
          const { listTrash, tryWherry, wherry, waitForContents } = await bootRestoredCluster(sim);
          expect(sim.trace.lines.join("\n")).toContain("the trash has later data");
          for (const { keptBecause } of await listTrash()) expect(keptBecause).toBeDefined();
          expect(await tryWherry("undelete pvc data")).toMatchObject({
            code: 1,
            text: expect.stringContaining("--replace"),
          });
          await wherry("undelete pvc data --replace");
          await waitForContents("deleted");
        }));

      test("can undelete either version of the data if the claim is deleted again", () =>
        simulate(1, async (sim) => {
          const { write, deleteWorkloadAndClaims, ids, wherry, apply, waitForContents } =
            await bootRestoredCluster(sim);
          await write("deleted again");
          await deleteWorkloadAndClaims();
          const [second, first] = await ids();
          await wherry(`undelete pvc data --id ${second}`);
          await apply(...objects.slice(-1));
          await waitForContents("deleted again");
          await wherry(`undelete pvc data --id ${first} --replace`);
          await waitForContents("deleted");
        }));

      test("purges only the chosen deletion if the claim is deleted again", () =>
        simulate(1, async (sim) => {
          const { deleteWorkloadAndClaims, ids, wherry, apply, waitForContents } = await bootRestoredCluster(sim);
          await deleteWorkloadAndClaims();
          const [second, first] = await ids();
          await wherry(`volume purge --id ${second} --yes`);
          await wherry(`undelete pvc data --id ${first}`);
          await apply(...objects.slice(-1));
          await waitForContents("deleted");
        }));
    });
  },
);

test.each(["configmaps", "persistentvolumes"])(
  "a restored cluster starts while its webhook for %s is unavailable",
  (plural) =>
    simulate(1, async (sim) => {
      const { nodes, start, wherry, installAndWrite, apply, waitForContents, complete, clock } = await boot(sim, 1);
      const [node] = nodes as [SimulatedNode];
      await installAndWrite("saved", claim("data"), workload(["data", "srv"], { labels: composeLabels }));
      await clock.advance(5000);
      await wherry("backup now --to /mnt/backups --volumes");
      const webhook = {
        name: "policy.example.com",
        admissionReviewVersions: ["v1"],
        sideEffects: "None",
        failurePolicy: "Fail",
        clientConfig: { service: { namespace: "default", name: "policy" } },
        rules: [{ apiGroups: [""], apiVersions: ["v1"], operations: ["*"], resources: [plural] }],
      };
      const type = { apiVersion: "admissionregistration.k8s.io/v1", kind: "ValidatingWebhookConfiguration" };
      await apply({ ...type, metadata: { name: "policy" }, webhooks: [webhook] });
      await wherry("backup now --to /mnt/backups --no-volumes");
      await complete(node.stop());
      node.docker.restart();
      for (const name of ["store", "pki", "cluster-uid"])
        await complete(node.disk.rename(`/var/lib/wherry/${name}`, `/var/lib/wherry/old-${name}`));
      // Keep a timer pending. No server is running, so the virtual clock would otherwise jump to its time limit while a
      // module loads.
      void (async () => {
        while (!sim.signal.aborted) await sleep(clock, 100, sim.signal);
      })();
      await wherry("restore /mnt/backups");
      await start(node);
      await wherry("delete validatingwebhookconfiguration policy");
      await waitForContents("saved");
    }),
);
