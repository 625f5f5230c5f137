import { expect, test } from "bun:test";
import { takeInventory } from "../../cluster/inventory/inventory.ts";
import { claim, pod, podSpec, volume } from "../../cluster/inventory/objects.test_support.ts";
import {
  firstReplicaRecord,
  type ReplicaRecord,
  replicaAnnotation,
  replicatedDriver,
} from "../../kinds/storage/replicated.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { type RemainingCopy, removalWarnings } from "./removal_warnings.ts";

/** Returns the warning for removing `removedNode`. The volume's live data is on node "a". */
function warning(
  recordOverrides: Partial<ReplicaRecord>,
  removedNode: string,
  copies: RemainingCopy[] = [],
): string | undefined {
  const annotations = { [replicaAnnotation]: JSON.stringify({ ...firstReplicaRecord("a", 0), ...recordOverrides }) };
  const spec = { csi: { driver: replicatedDriver }, local: undefined };
  return removalWarnings(
    takeInventory({ volumes: [volume("db", { annotations, spec })], claims: [claim("db")] }),
    removedNode,
    copies,
  )[1];
}

test("the warning depends on whether the removed node has the only copy, the live data or the standby copy", () => {
  expect(warning({}, "a")).toContain("shop/db has no complete copy on a reachable node, so the cluster loses it");
  const behind = { standby: "b", state: "Behind" } as const;
  const copy = { node: "b", volume: "pv-db", ageMs: 300_000 };
  expect(warning(behind, "a", [copy])).toMatch(/copy on b is 5m old.*wherry volume promote pv-db$/);
  expect(warning(behind, "b")).toContain("loses its standby");
  expect(warning(behind, "c")).toBeUndefined();
});

test("suggests promoting the copy that actually exists, even if the volume's annotation names another standby", () => {
  expect(warning({ standby: "b", state: "Protected" }, "a")).toContain("has no complete copy");
  const copyOnFormerStandby = { node: "c", volume: "pv-db", ageMs: 5000 };
  expect(warning({ standby: "b", state: "Copying" }, "a", [copyOnFormerStandby])).toEndWith(
    "wherry volume promote pv-db --to c",
  );
});

test("warns that the node's host paths are lost", () => {
  const items = takeInventory({ pods: [pod("db", podSpec(["/srv/pg", "/var/run/docker.sock"]))] });
  expect(removalWarnings(items, "n1", []).slice(1, -1)).toEqual(["  shop (host path)  unknown size  /srv/pg"]);
});

test("warns about pods that automatic failover will freeze, and about volumes that were copied at different times", () => {
  const record = { standby: "b", state: "Protected" } as const;
  const copy = { node: "b", volume: "pv-db", ageMs: 5000 };
  // `armed` means that automatic failover is active.
  expect(warning({ ...record, armed: true }, "a", [copy])).toMatch(/pods there freeze.*only if three votes remain/);
  expect(warning(record, "a", [{ ...copy, mayBeInconsistent: true }])).toMatch(
    /not from one instant.*pv-db --allow-mixed$/,
  );
});

test("an app's volumes share one line and one command", () => {
  const record = { ...firstReplicaRecord("a", 0), standby: "b", state: "Protected" };
  const annotations = { [replicaAnnotation]: JSON.stringify(record) };
  const spec = { csi: { driver: replicatedDriver }, local: undefined };
  const names = ["db", "media"];
  const labels = { [composeProjectLabel]: "shop" };
  const volumes = names.map((name) => volume(name, { annotations, spec }));
  const items = takeInventory({ volumes, claims: names.map((name) => claim(name, { labels })) });
  const copies = names.map((name, index) => ({ node: "b", volume: `pv-${name}`, ageMs: 5000 + index * 1000 }));
  expect(removalWarnings(items, "a", copies).slice(1)).toEqual([
    "  the data of shop (db and media) was on a. Its copy on b is 6s old. To use it, make sure that a is off or uninstalled, and run: wherry volume promote --app shop",
  ]);
});
