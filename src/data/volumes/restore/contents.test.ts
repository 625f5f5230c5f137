import { expect, test } from "bun:test";
import { takeInventory } from "../../../cluster/inventory/inventory.ts";
import { claim, pod, podSpec, volume } from "../../../cluster/inventory/objects.test_support.ts";
import { exactImagesAnnotation } from "../../../wherry_api/deploy/exact_images.ts";
import { imageVolumeKey } from "../../../wherry_api/storage/image_volumes.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { Snapshot } from "../repository/restic.ts";
import { type Consistency, type SnapshotLabel, tagsOf } from "../repository/tags.ts";
import { BackupContents, type DataManifests, imageUsagePredicate } from "./contents.ts";
import { imagesOfWorkloads } from "./images/saved_images.ts";
import { matchMembers, partitionIntoGroups, slotFor } from "./members.ts";

const backupOnDay = (day: number) => `wherry-2026110${day}T030000Z.tar.gz.age`;
const snapshot = (id: string, label: SnapshotLabel) => ({ id, time: "", root: "data", tags: tagsOf(label) });
/**
 * Builds a volume's snapshot. Its ID is the name, the day and the first letter of the consistency, such as "data2f". A
 * "frozen" snapshot is consistent, because the pods were paused.
 */
const volumeSnapshot = (name: string, day: number, consistency: Consistency = "frozen", overrides = {}) =>
  snapshot(`${name}${day}${consistency[0]}`, {
    kind: "volume",
    backup: backupOnDay(day),
    node: "n1",
    volume: `pv-${name}`,
    claim: `shop/${name}`,
    consistency,
    ...overrides,
  });

function contentsOf(
  day: number,
  snapshots: readonly Snapshot[],
  manifests?: DataManifests,
  namespaceCreatedAt = "2026-10-01",
) {
  const namespaces = [{ metadata: { name: "shop", creationTimestamp: namespaceCreatedAt } }] as never;
  const source = { path: `/b/${backupOnDay(day)}`, backup: { manifest: { created: "" } }, manifests };
  return new BackupContents(source, snapshots, namespaces);
}

const itemsOf = (names: readonly string[], overrides = {}) =>
  takeInventory({
    volumes: names.map((name) => volume(name)),
    claims: names.map((name) => claim(name, overrides)),
    pods: [pod("db", podSpec(names))],
  });
const oneVolume = itemsOf(["data"]);
const twoVolumes = itemsOf(["data", "wal"]);
const chosenSnapshotIds = (contents: BackupContents, items = twoVolumes) =>
  [...contents.chooseForGroup(items).chosen.values()].map(({ snapshot }) => snapshot.id);

test("warns if the chosen snapshot is older than the backup or is inconsistent", () => {
  const snapshots = [
    volumeSnapshot("data", 2),
    volumeSnapshot("data", 4, "inconsistent"),
    volumeSnapshot("data", 5),
    volumeSnapshot("data", 5, "inconsistent"),
  ];
  const choiceOnDay = (day: number) => {
    const found = contentsOf(day, snapshots).chooseForGroup(oneVolume).chosen.get("claim/shop/data");
    return found && [found.snapshot.id, ...found.warnings];
  };
  expect([choiceOnDay(1), choiceOnDay(2), choiceOnDay(5)]).toEqual([undefined, ["data2f"], ["data5f"]]);
  expect(choiceOnDay(3)).toEqual(["data2f", expect.stringContaining(`the older data of ${backupOnDay(2)}`)]);
  expect(choiceOnDay(4)).toEqual([
    "data4i",
    expect.stringMatching(/INCONSISTENT.*last consistent backup is wherry-20261102/),
  ]);
});

test("restores volumes that are used together from a backup that saved them at the same instant", () => {
  const snapshots = [
    volumeSnapshot("data", 1),
    volumeSnapshot("wal", 1),
    volumeSnapshot("data", 2),
    volumeSnapshot("wal", 2, "inconsistent"),
    volumeSnapshot("wal", 3),
  ];
  for (const day of [1, 2, 3, 4]) expect(chosenSnapshotIds(contentsOf(day, snapshots))).toEqual(["data1f", "wal1f"]);
  const savedSeparately = contentsOf(2, [volumeSnapshot("data", 1), volumeSnapshot("wal", 2)]);
  expect(chosenSnapshotIds(savedSeparately)).toEqual(["wal2f"]);
  expect(savedSeparately.chooseForGroup(twoVolumes).missing.get("claim/shop/data")?.reason).toContain(backupOnDay(1));
});

test("trusts a backup's manifest over snapshot tags, and fails on a damaged manifest only if that backup is chosen", () => {
  const snapshots = [volumeSnapshot("data", 1), volumeSnapshot("data", 2)];
  // A `gap` records why an item was not saved correctly.
  const failedManifest = { items: [{ id: "claim/shop/data", gap: { cause: "failed", reason: "full" } }] } as never;
  expect(chosenSnapshotIds(contentsOf(2, snapshots, new Map([[backupOnDay(2), failedManifest]])), oneVolume)).toEqual([
    "data1f",
  ]);
  const damagedManifests = new Map([[backupOnDay(1), new BackupError("damaged")]]);
  expect(chosenSnapshotIds(contentsOf(2, snapshots, damagedManifests), oneVolume)).toEqual(["data2f"]);
  expect(() => chosenSnapshotIds(contentsOf(2, snapshots.slice(0, 1), damagedManifests), oneVolume)).toThrow("damaged");
});

test("ignores a snapshot that belongs to another PVC, to an earlier namespace of the same name, or to an excluded PVC", () => {
  expect(
    chosenSnapshotIds(contentsOf(2, [volumeSnapshot("data", 1, "frozen", { claim: "bank/data" })]), oneVolume),
  ).toEqual([]);
  const earlier = [volumeSnapshot("data", 1, "frozen", { volume: "pv-deleted" })];
  expect(chosenSnapshotIds(contentsOf(2, earlier), oneVolume)).toEqual(["data1f"]);
  expect(chosenSnapshotIds(contentsOf(2, earlier, undefined, "2026-11-02"), oneVolume)).toEqual([]);
  const excluded = itemsOf(["data"], { annotations: { "wherry.io/backup": "false" } });
  expect(chosenSnapshotIds(contentsOf(2, [volumeSnapshot("data", 1)]), excluded)).toEqual([]);
});

test("falls back to earlier backups for images that are in use and for dumps of the same workload", () => {
  const image = (id: string, day: number, name: string) =>
    snapshot(id, { kind: "image", backup: backupOnDay(day), node: "n1", image: name, imageId: id });
  const dump = snapshot("d", {
    kind: "dump",
    backup: backupOnDay(1),
    node: "n1",
    pod: "shop/db-a",
    item: "dump/shop/db",
  });
  const contents = contentsOf(2, [
    image("a", 1, "shop:latest"),
    image("b", 1, "shop:old"),
    image("c", 2, "tool:1"),
    dump,
  ]);
  const isUsed = imageUsagePredicate(() => [{ spec: { containers: [{ image: "docker.io/library/shop" }] } }]);
  expect(contents.images(isUsed).map((each) => each.snapshot.id)).toEqual(["c", "a"]);
  expect(contents.findDump("shop", "db-b", "dump/shop/db")?.warnings).toEqual([
    expect.stringContaining(backupOnDay(1)),
  ]);
  expect(contents.findDump("shop", "db-b")).toBeUndefined();
  expect(contents.findDump("shop", "db")?.snapshot.id).toBe("d");
});

test("matches a Dockerfile VOLUME's PVC by service and path, and gives an extra replica a new slot", () => {
  // A slot is the ID that ties a volume to one replica of a Compose service. `slots` maps PVC names to slots.
  const imageVolumes = (slots: Readonly<Record<string, string>>) => {
    const record = { namespace: "shop", project: "p", service: "db", path: "/state", node: "n1", dockerVolume: "v" };
    const claims = Object.keys(slots).map((name) => claim(name));
    const volumes = Object.entries(slots).map(([name, slot]) =>
      volume(name, { annotations: { [imageVolumeKey]: JSON.stringify({ ...record, slot }) } }),
    );
    return { namespace: "shop", claims, items: takeInventory({ claims, volumes }) };
  };
  const old = imageVolumes({ first: "a", second: "b" });
  const live = imageVolumes({ fresh: "x" });
  const members = partitionIntoGroups(matchMembers(old.items, live), live).flat();
  const targets = members.map(
    ({ saved, claimName }) => `${saved?.claim?.metadata.name} ${claimName} ${saved && slotFor(saved, live)}`,
  );
  expect(targets.sort()).toEqual(["first fresh x", "second second x-001"]);
});

test("a restore names each image that the backup lacks, with the way to get it", () => {
  const digest = `db@sha256:${"1".repeat(64)}`;
  const annotations = { [exactImagesAnnotation]: JSON.stringify([{ image: "db:1", content: "2".repeat(64), digest }]) };
  const containers = ["db:1", "wherry.invalid/shop/web:1", "cache:1"].map((image) => ({ image }));
  const { missing } = imagesOfWorkloads(contentsOf(2, []), [
    { object: { metadata: { annotations }, spec: { containers } } },
  ]);
  expect(missing.map(({ text }) => text)).toEqual(
    [digest, "deploy the app again", "by its tag"].map((text) => expect.stringContaining(text)),
  );
});

test("an extra backup's inconsistent copy gives way to an earlier one", () => {
  const backup = "wherry-20261103T120000Z-0123abcd-0123abcd-extra.tar.gz.age";
  const noon = volumeSnapshot("data", 3, "inconsistent", { backup });
  const chosenOf = (...snapshots: Snapshot[]) => chosenSnapshotIds(contentsOf(4, snapshots), oneVolume);
  expect([chosenOf(volumeSnapshot("data", 3), noon), chosenOf(noon)]).toEqual([["data3f"], ["data3i"]]);
});
