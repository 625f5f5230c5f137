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
import { boot, claim, composeLabels, poolClass, workload } from "./cluster.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

/**
 * The files and directories that Wherry's data directory loses in each scenario. If "kubelet" remains, Wherry can tell
 * that the host was a node before.
 */
const lostEntriesByEvent = {
  "the loss of the store": ["store", "pki", "cluster-uid"],
  "an uninstall": ["store", "pki", "cluster-uid", "kubelet", "trash.json"],
};

describe.each(Object.entries(lostEntriesByEvent))("after %s, a cluster restore on the same host", (_, lostEntries) => {
  type Shop = Awaited<ReturnType<typeof boot>>;

  /** Backs up the text "saved", runs `change`, and restores the cluster. */
  async function restoreAfter(sim: Simulation, shop: Shop, objects: object[], change: Change, flag = "--volumes") {
    const { nodes, start, wherry, install, complete, clock } = shop;
    const [node] = nodes as [SimulatedNode];
    await install("saved", ...objects);
    await clock.advance(5000);
    await wherry(`backup now --to /mnt/backups ${flag}`);
    await clock.advance(2000);
    await change(shop, objects);
    await complete(node.stop());
    node.engine.restart();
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

  type Change = (shop: Shop, objects: object[]) => Promise<void>;
  const recreate: Change = async ({ remove, install }, objects) => {
    await remove();
    await install("newer", ...objects);
  };
  const restoreThenUndelete =
    (swaps: number): Change =>
    async ({ wherry, write, sees }) => {
      await write("changed");
      await wherry("restore /mnt/backups -n default --volume data --in-place");
      await sees("saved");
      for (let swap = 0; swap < swaps; swap++) {
        await wherry("undelete pvc data --replace");
        await sees(swap % 2 === 0 ? "changed" : "saved");
      }
      await write("newer");
    };
  const localWorkload = [claim("data"), workload(["data"])];

  test.each([
    ["a replicated", [poolClass, claim("data", "pool"), workload(["data"])]],
    ["an image", [workload([], { labels: composeLabels })]],
  ])("waits for the user if %s volume was re-created", (kind, objects) =>
    simulate(1, async (sim) => {
      const shop = await boot(sim, 1, { hasDocker: kind === "an image" });
      await restoreAfter(sim, shop, objects, recreate);
      expect(shop.seen()).toEqual([]);
      const [hold] = (await shop.complete(shop.volumes())).map(holdOf);
      expect(hold?.reason).toContain("with newer data in");
      await shop.wherry(hold?.finish.replace("wherry ", "") ?? "");
      await shop.sees("saved");
    }),
  );

  test.each([
    ["was re-created", recreate, "--volumes"],
    ["was re-created, and has no backup", recreate, "--no-volumes"],
    ["was restored in place and undeleted", restoreThenUndelete(1), "--volumes"],
    ["was restored in place and undeleted three times", restoreThenUndelete(3), "--volumes"],
  ])("names the newest directory of a claim that %s", (_, change, flag) =>
    simulate(1, async (sim) => {
      const shop = await boot(sim, 1);
      const [{ files }] = shop.nodes as [SimulatedNode];
      await restoreAfter(sim, shop, localWorkload, change, flag);
      expect(shop.seen()).toEqual([]);
      const [hold] = (await shop.complete(shop.volumes())).map(holdOf);
      const [, newerDirectory = "", claimDirectory = ""] =
        /newer data in (\S+) on boat.* directory to (\S+) /.exec(hold?.reason ?? "") ?? [];
      expect(files.text(`${newerDirectory}/file`)).toBe("newer");
      await files.writeFile(`${claimDirectory}/file`, Buffer.from("newer"), 0o644);
      await files.removeTree(newerDirectory);
      await shop.sees("newer");
    }),
  );

  test.each([0, 2])("keeps the data of a claim that was restored in place and undeleted %d times", (swaps) =>
    simulate(1, async (sim) => {
      const shop = await boot(sim, 1);
      await restoreAfter(sim, shop, localWorkload, restoreThenUndelete(swaps));
      expect(shop.seen()).toEqual(["newer"]);
    }),
  );

  test.each(["rancher.io/local-path", "replicated.wherry.io"])(
    "warns if it keeps a retained volume of %s whose claim was re-created",
    (provisioner) =>
      simulate(1, async (sim) => {
        const shop = await boot(sim, 1);
        const objects = [
          { ...poolClass, provisioner, reclaimPolicy: "Retain" },
          claim("data", "pool"),
          workload(["data"]),
        ];
        await restoreAfter(sim, shop, objects, async ({ wherry, install, clock }) => {
          await wherry("delete deployment/db pvc/data");
          await clock.advance(40_000);
          await install("newer", ...objects);
        });
        expect(shop.seen()).toEqual(["saved"]);
        expect(sim.trace.lines.join("\n")).toContain("another directory of this claim may be newer");
      }),
  );

  test("makes an undelete fail if the data's trash directory was unmounted during the restore", () =>
    simulate(1, async (sim) => {
      const shop = await boot(sim, 1);
      const { nodes, complete, attempt, wherry, apply, write, remove, sees } = shop;
      const [{ files, hostDisk }] = nodes as [SimulatedNode];
      const trash = "/var/lib/wherry/storage/.trash";
      await restoreAfter(sim, shop, localWorkload, async () => {
        await write("deleted");
        await remove();
        await complete(hostDisk.rename(trash, `${trash}-unmounted`));
      });
      await complete(hostDisk.rename(`${trash}-unmounted`, trash));
      const expectFailure = async () => {
        const { code, text } = await attempt("undelete pvc data --replace");
        const [, directory] = /copy the files from (\S+)/.exec(text) ?? [];
        expect([code, files.text(`${directory}/file`)]).toEqual([1, "deleted"]);
      };
      await expectFailure();
      await write("deleted again");
      await remove();
      await wherry(`undelete pvc data --id ${(await shop.trash())[0]?.id}`);
      await apply(workload(["data"]));
      await sees("deleted again");
      await expectFailure();
      const { code, text } = await attempt("undelete pvc data --replace --partial");
      expect([code, text.includes("stays Pending")]).toEqual([1, false]);
    }));

  // The claim is deleted once before the restore and once after it, which creates two trash entries. The trash is
  // unmounted during the restore.
  test.each([
    "purges the first",
    "purges the second",
    "purges the second, whose data is gone",
    "lets the first expire",
  ])(
    "keeps the other deletion of a twice-deleted claim whose trash was unmounted during the restore, if the user %s",
    (action) =>
      simulate(1, async (sim) => {
        const shop = await boot(sim, 1, { flags: ["--trash-retention", "20m"] });
        const { nodes, complete, clock, wherry, apply, write, remove, sees } = shop;
        const [{ files, hostDisk }] = nodes as [SimulatedNode];
        const trash = "/var/lib/wherry/storage/.trash";
        await restoreAfter(sim, shop, localWorkload, async () => {
          await write("first");
          await remove();
          await complete(hostDisk.rename(trash, `${trash}-unmounted`));
        });
        await complete(hostDisk.rename(`${trash}-unmounted`, trash));
        const before = await complete(hostDisk.list(trash));
        if (action.endsWith("expire")) await clock.advance(600_000);
        await write("second");
        await remove();
        if (action.endsWith("gone"))
          for (const name of await complete(hostDisk.list(trash)))
            if (!before.includes(name) && !name.endsWith(".json")) await files.removeTree(`${trash}/${name}`);
        const [second, first] = (await shop.trash()).map(({ id }) => id);
        const keepsFirst = action.includes("second");
        if (action.endsWith("expire")) await clock.advance(900_000);
        else await wherry(`volume purge --id ${keepsFirst ? second : first} --yes`);
        await wherry(`undelete pvc data --id ${keepsFirst ? first : second}`);
        await apply(workload(["data"]));
        await sees(keepsFirst ? "first" : "second");
      }),
  );

  const anonymousVolumeWorkload = [workload([], { labels: composeLabels })];
  const nodePathWorkload = [
    { ...poolClass, provisioner: "rancher.io/local-path", parameters: { nodePath: "/mnt/disk" } },
    ...[claim("data", "pool"), workload(["data"])],
  ];

  test.each([
    ["an image volume", anonymousVolumeWorkload, "--volumes", 1],
    ["an image volume that was deleted twice", anonymousVolumeWorkload, "--volumes", 2],
    ["a volume in a nodePath", nodePathWorkload, "--volumes", 1],
    ["a claim that was deleted twice", localWorkload, "--volumes", 2],
    ["a claim that has no backup", localWorkload, "--no-volumes", 1],
  ])("warns about the deleted data of %s, and keeps it for an undelete", (_, objects, flag, deletions) =>
    simulate(1, async (sim) => {
      const shop = await boot(sim, 1, { hasDocker: objects === anonymousVolumeWorkload });
      const change: Change = async ({ write, remove }) => {
        await write("newer");
        if (deletions === 2) {
          await write("older");
          await recreate(shop, objects);
        }
        await remove();
      };
      await restoreAfter(sim, shop, objects, change, flag);
      expect(sim.trace.lines.some((line) => line.includes("the trash has later data"))).toBe(true);
      const trash = await shop.trash();
      expect(trash.filter(({ keptBecause }) => keptBecause !== undefined)).toHaveLength(deletions);
      await shop.wherry(`undelete pvc ${trash[0]?.name} --id ${trash[0]?.id} --replace`);
      await shop.sees("newer");
    }),
  );

  describe.each([
    ["a local volume", localWorkload],
    ["two local volumes", [claim("data"), claim("wal"), workload(["data", "wal"])]],
    ["a replicated volume", [poolClass, claim("data", "pool"), workload(["data"])]],
  ])("with %s deleted after the backup", (_, objects) => {
    async function bootRestoredCluster(sim: Simulation) {
      const shop = await boot(sim, 1);
      await restoreAfter(sim, shop, objects, async ({ write, remove }) => {
        await write("deleted");
        await remove();
      });
      await shop.sees("saved");
      const ids = async () => (await shop.trash()).filter(({ name }) => name === "data").map(({ id }) => id);
      return { ...shop, ids };
    }

    test("warns, and keeps the later data for an undelete", () =>
      simulate(1, async (sim) => {
        const { trash, attempt, wherry, sees } = await bootRestoredCluster(sim);
        expect(sim.trace.lines.join("\n")).toContain("the trash has later data");
        for (const { keptBecause } of await trash()) expect(keptBecause).toBeDefined();
        expect(await attempt("undelete pvc data")).toMatchObject({
          code: 1,
          text: expect.stringContaining("--replace"),
        });
        await wherry("undelete pvc data --replace");
        await sees("deleted");
      }));

    test("undeletes each deletion's own data if the claim is deleted again", () =>
      simulate(1, async (sim) => {
        const { write, remove, ids, wherry, apply, sees } = await bootRestoredCluster(sim);
        await write("deleted again");
        await remove();
        const [second, first] = await ids();
        await wherry(`undelete pvc data --id ${second}`);
        await apply(...objects.slice(-1));
        await sees("deleted again");
        await wherry(`undelete pvc data --id ${first} --replace`);
        await sees("deleted");
      }));

    test("purges only the chosen deletion if the claim is deleted again", () =>
      simulate(1, async (sim) => {
        const { remove, ids, wherry, apply, sees } = await bootRestoredCluster(sim);
        await remove();
        const [second, first] = await ids();
        await wherry(`volume purge --id ${second} --yes`);
        await wherry(`undelete pvc data --id ${first}`);
        await apply(...objects.slice(-1));
        await sees("deleted");
      }));
  });
});

test.each(["configmaps", "persistentvolumes"])(
  "a restored cluster starts while its webhook for %s is unavailable",
  (plural) =>
    simulate(1, async (sim) => {
      const { nodes, start, wherry, install, apply, sees, complete, clock } = await boot(sim, 1);
      const [node] = nodes as [SimulatedNode];
      await install("saved", claim("data"), workload(["data", "srv"], { labels: composeLabels }));
      await clock.advance(5000);
      await wherry("backup now --to /mnt/backups --volumes");
      const webhook = {
        ...{ name: "policy.example.com", admissionReviewVersions: ["v1"], sideEffects: "None", failurePolicy: "Fail" },
        clientConfig: { service: { namespace: "default", name: "policy" } },
        rules: [{ apiGroups: [""], apiVersions: ["v1"], operations: ["*"], resources: [plural] }],
      };
      const type = { apiVersion: "admissionregistration.k8s.io/v1", kind: "ValidatingWebhookConfiguration" };
      await apply({ ...type, metadata: { name: "policy" }, webhooks: [webhook] });
      await wherry("backup now --to /mnt/backups --no-volumes");
      await complete(node.stop());
      node.engine.restart();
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
      await sees("saved");
    }),
);
