import { expect, setDefaultTimeout, test } from "bun:test";
import { simulationTimeoutMs } from "../../../sim/limits.test_support.ts";
import { SeededRandom } from "../../../sim/random.ts";
import {
  archiveOfCompanionFile,
  backupName,
  backupOwnerOf,
  keyFileName,
  manifestFileName,
} from "../../backup/names.ts";
import { planPrune } from "../../backup/prune.ts";
import { type RetentionPolicy, retainedBackups, retentionFields } from "../../backup/retention.ts";
import type { Snapshot } from "../repository/restic.ts";
import { type SnapshotLabel, tagsOf } from "../repository/tags.ts";
import type { DataManifest, ManifestItem } from "./manifest.ts";
import { backupsKeptBeyondPolicy, expiredSnapshots } from "./retention.ts";

setDefaultTimeout(simulationTimeoutMs);

const owner = backupOwnerOf("uid", "1", "schedule");
/** The IDs of the items that each backup saves. The two PVCs form a group, which must be restored together. */
const items = ["claim/shop/data", "claim/shop/wal", "bind-mount/shop/p/srv", "dump/shop/deployment/db", "image/app:1"];
const [dataClaim = "", walClaim = "", , dump = "", image = ""] = items;
const keepLast = (last: number): RetentionPolicy => ({ last, daily: 0, weekly: 0, monthly: 0 });

type Outcome = "good" | "inconsistent" | "failed" | "excluded" | "absent";

/** The conditions of one nightly backup. */
interface BackupConditions {
  readonly outcomes?: Readonly<Record<string, Outcome>>;
  /**
   * What the backup writes besides its archive of API objects:
   * - "complete": restic snapshots, a key file with the restic password, and a manifest that lists the items.
   * - "earlier": the format of older Wherry releases, which has no manifest and no `item` tags.
   * - "interrupted": everything except the manifest.
   * - "objects-only": nothing.
   */
  readonly format?: "complete" | "earlier" | "interrupted" | "objects-only";
  /** True if the restic snapshots cannot be listed that night. */
  readonly listingFails?: boolean;
}

/** A simulated backup destination that is pruned after each backup. */
class SimulatedDestination {
  files: string[] = [];
  snapshots: Snapshot[] = [];
  readonly manifests = new Map<string, DataManifest>();
  /** How many times the PVCs have been re-created. */
  claimGeneration = 0;
  imagesInUse = ["app:1"];
  /** The backups that the user allows to be deleted, even if they hold an item's last good copy. */
  releasedForDeletion: string[] = [];
  nowMs = Date.parse("2026-01-01T03:00Z");
  keptBeyondPolicy: ReturnType<typeof backupsKeptBeyondPolicy> = [];
  readonly policy: RetentionPolicy;

  constructor(policy: RetentionPolicy) {
    this.policy = policy;
  }

  get archives(): string[] {
    return this.files.filter((name) => name.endsWith(".age"));
  }

  backUp({ outcomes = {}, format = "complete", listingFails }: BackupConditions = {}, afterMs = 86_400_000): string {
    this.nowMs += afterMs;
    const latest = backupName(this.nowMs, owner);
    this.files.push(latest);
    if (format !== "objects-only") this.#saveItems(latest, outcomes, format);
    const schedule = { ...retentionFields(this.policy), released: this.releasedForDeletion };
    const retention = { schedule, owner, storeClusterId: "1", latestBackup: latest };
    const { files, manifests, imagesInUse } = this;
    const snapshots = listingFails ? undefined : this.snapshots;
    this.keptBeyondPolicy = backupsKeptBeyondPolicy({ files, manifests, imagesInUse, snapshots }, retention);
    const { backupsToRemove } = planPrune(files, {
      ...retention,
      neededBackups: this.keptBeyondPolicy.map(({ backup }) => backup),
    });
    this.files = files.filter((name) => !backupsToRemove.includes(archiveOfCompanionFile(name) ?? name));
    for (const name of backupsToRemove) manifests.delete(name);
    const backups = [...new Set(this.snapshots.map(({ id }) => id.slice(0, id.indexOf("/"))))];
    const expired = backups.filter((name) => !this.files.includes(name));
    const snapshotIdsToDelete = expiredSnapshots(this.snapshots, expired, this.releasedForDeletion);
    this.snapshots = this.snapshots.filter(({ id }) => !snapshotIdsToDelete.includes(id));
    return latest;
  }

  /** Whether the archive, its key file and the item's snapshot all exist. */
  canRestore(backup: string, item: string): boolean {
    const hasFiles = this.files.includes(backup) && this.files.includes(keyFileName(backup));
    return hasFiles && this.snapshots.some(({ id }) => id === `${backup}/${item}`);
  }

  #saveItems(
    backup: string,
    outcomes: NonNullable<BackupConditions["outcomes"]>,
    format: BackupConditions["format"],
  ): void {
    const records = items.flatMap((id): ManifestItem[] => {
      const outcome = outcomes[id] ?? "good";
      if (outcome === "absent") return [];
      const [kind, , name = ""] = id.split("/");
      const group = id === walClaim ? dataClaim : id;
      const volume = `pv-${name}-${this.claimGeneration}`;
      const claimFields = kind === "claim" ? { volume, claim: { name, uid: `uid-${volume}` } } : {};
      const record = { id, kind: "claim" as const, title: id, group, excludes: [], ...claimFields };
      // A manifest entry's `gap` is the reason why the item has no good snapshot.
      if (outcome === "excluded" || outcome === "failed") return [{ ...record, gap: { cause: outcome, reason: "" } }];
      const consistency = outcome === "good" ? "frozen" : "inconsistent";
      const common = { backup, node: "n1", ...(format === "earlier" ? {} : { item: id, group }) };
      const labels: Record<string, SnapshotLabel> = {
        claim: { ...common, kind: "volume", volume, claim: `shop/${name}`, consistency },
        "bind-mount": { ...common, kind: "path", item: id, group, namespace: "shop", path: "/srv", consistency },
        dump: { ...common, kind: "dump", pod: `shop/db-7f9c${this.claimGeneration}-x2k4p` },
      };
      const label = labels[kind ?? ""] ?? { ...common, kind: "image", image: "app:1", imageId: "1" };
      this.snapshots.push({ id: `${backup}/${id}`, time: "", root: "", tags: tagsOf(label) });
      const gap = outcome === "good" ? undefined : { cause: "failed" as const, reason: "" };
      return [{ ...record, snapshot: { id: `${backup}/${id}`, bytes: 1 }, gap }];
    });
    this.files.push(keyFileName(backup));
    if (format !== "complete") return;
    this.files.push(manifestFileName(backup));
    this.manifests.set(backup, { version: 1, backup, clusterUid: "uid", created: "", items: records });
  }
}

test.each(Array.from({ length: 16 }, (_, seed) => seed))(
  "never deletes a backup that the retention rules require (seed %d)",
  (seed) => {
    const random = new SeededRandom(seed);
    const randomBelow = (count: number) => (random.bytes(1)[0] ?? 0) % count;
    const policy = { last: 1 + randomBelow(3), daily: randomBelow(3), weekly: randomBelow(3), monthly: randomBelow(3) };
    const destination = new SimulatedDestination(policy);
    const itemSets = [...items.map((item) => [item]), [dataClaim, walClaim]];
    const goodBackups = new Map(itemSets.map((itemSet) => [itemSet, [] as { backup: string; generation: number }[]]));
    /** The items and item groups that were excluded or absent on some night. Their older backups expire normally. */
    const omittedItemSets = new Set<readonly string[]>();
    const outcomes: Record<string, Outcome> = {};
    const oldFormatNights = randomBelow(10);
    for (let night = 0; night < 40; night++) {
      // Each night, at most one item gets a new outcome. The other items keep theirs, so a failure can last several
      // nights. A dump or an image cannot be inconsistent, so it fails instead.
      const item = items[randomBelow(12)];
      const choices = ["good", "good", "failed", "failed", "inconsistent", "excluded", "absent"] as const;
      const nextOutcome = choices[randomBelow(seed % 2 === 0 ? 5 : 7)] ?? "good";
      if (item !== undefined)
        outcomes[item] = nextOutcome === "inconsistent" && [dump, image].includes(item) ? "failed" : nextOutcome;
      if (randomBelow(25) === 0) destination.claimGeneration++;
      const unusualFormat = (["interrupted", "objects-only"] as const)[randomBelow(12)];
      const format = night < oldFormatNights ? "earlier" : (unusualFormat ?? "complete");
      const listingFails = randomBelow(10) === 0;
      const backup = destination.backUp({ outcomes, format, listingFails }, (1 + randomBelow(100)) * 3_600_000);
      for (const [itemSet, backups] of goodBackups) {
        const states = itemSet.map((member) => outcomes[member] ?? "good");
        if (format !== "objects-only" && states.every((state) => state === "good"))
          backups.unshift({ backup, generation: destination.claimGeneration });
        if (states.some((state) => state === "excluded" || state === "absent")) omittedItemSets.add(itemSet);
        // Backups of older releases do not say which items belong together, so retention cannot protect their groups.
        if (itemSet.length > 1 && destination.manifests.size === 0 && oldFormatNights > 0) {
          backups.length = 0;
          continue;
        }
        const names = backups.map((entry) => entry.backup);
        const lastOfEachGeneration = [...Map.groupBy(backups, ({ generation }) => generation).values()].map(
          ([last]) => last?.backup,
        );
        const required = [
          ...(omittedItemSets.has(itemSet) ? names.slice(0, 1) : retainedBackups(names, policy)),
          ...(itemSet[0]?.startsWith("claim/") ? lastOfEachGeneration : []),
        ];
        const lost = required.filter((name = "") => !itemSet.every((member) => destination.canRestore(name, member)));
        expect({ night, subject: itemSet, lost }).toEqual({ night, subject: itemSet, lost: [] });
      }
      const maxBackupsPerItemSet = policy.last + policy.daily + policy.weekly + policy.monthly;
      const maxArchives = (itemSets.length + 1) * maxBackupsPerItemSet + 4 * (destination.claimGeneration + 1);
      if (!listingFails) expect(destination.archives.length).toBeLessThanOrEqual(maxArchives);
    }
  },
);

test.each(items)("the number of backups stays bounded while %s keeps failing", (item) => {
  const destination = new SimulatedDestination(keepLast(2));
  const goodBackups = [destination.backUp(), destination.backUp()];
  for (let night = 0; night < 30; night++) destination.backUp({ outcomes: { [item]: "failed" } });
  expect(destination.archives).toHaveLength(4);
  expect(destination.keptBeyondPolicy.map(({ backup }) => backup)).toEqual(goodBackups.reverse());
  destination.backUp();
  destination.backUp();
  expect([destination.archives.length, destination.snapshots.length]).toEqual([2, 2 * items.length]);
});

test("keeps the last good backup of a deleted PVC until the user releases it", () => {
  const destination = new SimulatedDestination(keepLast(3));
  destination.backUp();
  destination.backUp();
  const last = destination.backUp();
  const night = { outcomes: { [dataClaim]: "absent" } } as const;
  for (let count = 0; count < 5; count++) destination.backUp(night);
  expect(destination.keptBeyondPolicy).toMatchObject([
    { backup: last, reason: `it is the last good backup of the ${dataClaim}` },
  ]);
  destination.releasedForDeletion = [last];
  destination.backUp(night);
  expect(destination.archives).toHaveLength(3);
  expect(destination.snapshots.filter(({ id }) => id.startsWith(last))).toEqual([]);
});

test("the reason for keeping a backup lists every item that has no other good copy", () => {
  const destination = new SimulatedDestination(keepLast(1));
  destination.backUp();
  destination.claimGeneration++;
  destination.backUp({ outcomes: { [dataClaim]: "absent", [dump]: "failed" } });
  expect(destination.keptBeyondPolicy.map(({ reason }) => reason.split("; "))).toEqual([
    [
      `it is the last good backup of the ${dump}`,
      `it is the last good backup of the ${dataClaim}`,
      `it is the last good backup of the ${walClaim} from before it was re-created`,
    ],
  ]);
});

test("an expired backup is not kept just because it has the last copy of an unused image", () => {
  const destination = new SimulatedDestination(keepLast(1));
  destination.backUp();
  destination.imagesInUse = [];
  destination.backUp({ outcomes: { [image]: "absent" } });
  expect(destination.keptBeyondPolicy).toEqual([]);
});

test("an expired backup is not kept just because it has the ephemeral volumes of replaced pods", () => {
  const destination = new SimulatedDestination(keepLast(1));
  for (const item of destination.manifests.get(destination.backUp())?.items ?? [])
    item.isEphemeral = item.claim !== undefined;
  destination.claimGeneration++;
  destination.backUp();
  expect(destination.keptBeyondPolicy).toEqual([]);
});

test("an undeleted claim continues the backups of the deleted one", () => {
  const destination = new SimulatedDestination(keepLast(1));
  destination.backUp();
  destination.claimGeneration++;
  for (const item of destination.manifests.get(destination.backUp())?.items ?? [])
    item.formerClaimUids = item.claim && [`uid-pv-${item.claim.name}-0`];
  expect(destination.keptBeyondPolicy).toHaveLength(1);
  destination.backUp();
  expect(destination.archives).toHaveLength(1);
});

test("backups in an older Wherry's format expire once their items have newer backups", () => {
  const destination = new SimulatedDestination(keepLast(1));
  destination.backUp({ format: "earlier" });
  destination.backUp();
  expect([destination.archives.length, destination.snapshots.length]).toEqual([1, items.length]);
});

test("keeps a backup if the next backup lacks a key file, and keeps a backup with an unreadable manifest", () => {
  const destination = new SimulatedDestination(keepLast(2));
  const first = destination.backUp();
  const second = destination.backUp();
  destination.files = destination.files.filter((name) => name !== keyFileName(second));
  destination.backUp({ outcomes: { [dataClaim]: "failed" } });
  destination.backUp({ outcomes: { [dataClaim]: "failed" } });
  expect(destination.canRestore(first, dataClaim)).toBe(true);
  destination.manifests.delete(first);
  for (let count = 0; count < 3; count++) destination.backUp();
  expect(destination.keptBeyondPolicy).toMatchObject([{ backup: first, reason: "its manifest cannot be read" }]);
});

test("keeps the last good snapshot of each non-image item even if its archive was deleted", () => {
  const destination = new SimulatedDestination(keepLast(2));
  const backups = [destination.backUp(), destination.backUp()];
  destination.snapshots.push({ id: "foreign", time: "", tags: [], root: "" });
  const snapshotIdsToDelete = expiredSnapshots(destination.snapshots, backups);
  expect(destination.snapshots.map(({ id }) => id).filter((id) => !snapshotIdsToDelete.includes(id))).toEqual([
    ...items.filter((item) => item !== image).map((item) => `${backups[1]}/${item}`),
    "foreign",
  ]);
});
