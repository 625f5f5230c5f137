import { expect, test } from "bun:test";
import { ownerOf } from "../../backup/names.ts";
import { type Consistency, type SnapshotLabel, tagsOf } from "../backup/tags.ts";
import { BackupContents, chooseBackup, imageFilter } from "./choose.ts";
import { parseNodeMap } from "./node_map.ts";
import { describeProgress } from "./progress.ts";

const day = (number: number, owner = "") => `wherry-2026110${number}T030000Z${owner}.tar.gz.age`;
const snapshot = (id: string, label: SnapshotLabel) => ({ id, time: "", root: "data", tags: tagsOf(label) });
const volume = (id: string, number: number, consistency: Consistency = "frozen") =>
  snapshot(id, { kind: "volume", backup: day(number), node: "n1", volume: "pv", consistency });
const image = (id: string, number: number, name: string) =>
  snapshot(id, { kind: "image", backup: day(number), node: "n1", image: name, imageId: id });

/** `clusters` has the cluster of each manual backup that the key opens. */
const choose = (files: string[], clusters: Record<string, string>, clusterUid?: string, at?: string) =>
  chooseBackup(
    { source: "/b", files, atMs: at === undefined ? undefined : Date.parse(at), clusterUid },
    { clusterOf: async (name) => clusters[name] },
  );
const scheduled = (number: number, cluster: string) => day(number, `-${ownerOf(cluster, "", "").cluster}-bbbbbbbb`);

test("a new cluster gets the last backup up to the given time, and never one of several clusters", async () => {
  const files = [day(3), "notes.txt", day(1), scheduled(2, "a")];
  const clusters = { [day(1)]: "a", [day(3)]: "a" };
  expect((await choose(files, clusters)).name).toBe(day(3));
  expect((await choose(files, clusters, undefined, "2026-11-03T02:59:59Z")).name).toBe(scheduled(2, "a"));
  await expect(choose(files, clusters, undefined, "2026-10-01")).rejects.toThrow("oldest is from 2026-11-01T03:00:00Z");
  await expect(choose(["notes.txt"], {})).rejects.toThrow("there are no backups in /b");
  await expect(choose([...files, scheduled(4, "b")], clusters)).rejects.toThrow("several clusters");
  await expect(choose(files, { ...clusters, [day(3)]: "b" })).rejects.toThrow("several clusters");
});

test("a running cluster gets its own backup, whatever other clusters have written since", async () => {
  const files = [day(1), day(2), scheduled(3, "b"), day(4), day(5)];
  const clusters = { [day(1)]: "b", [day(2)]: "a", [day(4)]: "b" };
  expect(await choose(files, clusters, "a")).toEqual({
    name: day(2),
    foreign: [day(4), scheduled(3, "b")],
    locked: [day(5)],
  });
  await expect(choose(files, clusters, "a", "2026-11-01T12:00:00Z")).rejects.toThrow("oldest is from 2026-11-02");
  await expect(choose(files, clusters, "c")).rejects.toThrow("several clusters, and none of this cluster");
  expect((await choose([day(1), day(4)], clusters, "c")).name).toBe(day(4));
});

test("an older or inconsistent snapshot comes with a warning, and a later one is never used", () => {
  const snapshots = [volume("a", 2), volume("b", 4, "inconsistent"), volume("c", 5), volume("d", 5, "inconsistent")];
  const chosen = (number: number) => {
    const found = new BackupContents(day(number), snapshots).volume("pv");
    return found && [found.snapshot.id, ...found.warnings];
  };
  expect([chosen(1), chosen(2), chosen(5)]).toEqual([undefined, ["a"], ["c"]]);
  expect(chosen(3)).toEqual(["a", expect.stringContaining(`the older data of ${day(2)}`)]);
  expect(chosen(4)).toEqual(["b", expect.stringMatching(/INCONSISTENT.*last consistent backup is wherry-20261102/)]);
});

test("an image that a backup lacks comes from an earlier one only if an object names it", () => {
  const snapshots = [image("a", 1, "shop:latest"), image("b", 1, "shop:old"), image("c", 2, "tool:1")];
  const isUsed = imageFilter(() => [{ spec: { containers: [{ image: "docker.io/library/shop" }] } }]);
  expect(new BackupContents(day(2), snapshots).images(isUsed).map((each) => each.snapshot.id)).toEqual(["a", "c"]);
});

test("a node mapping must name a node of the backup, once", () => {
  expect(parseNodeMap(["n1=a", "n2=a"], ["n1", "n2"])).toEqual({ n1: "a", n2: "a" });
  expect(() => parseNodeMap(["n1"], ["n1"])).toThrow("use OLD=NEW");
  expect(() => parseNodeMap(["n9=a"], ["n1"])).toThrow("no node n9 to map. Its nodes are: n1");
  expect(() => parseNodeMap(["n1=a", "n1=b"], ["n1"])).toThrow("both a and b");
});

test("progress has the rate and the time left", () => {
  expect(describeProgress({ doneBytes: 120e6, totalBytes: 1200e6, elapsedMs: 3000 })).toBe(
    "120 MB of 1.2 GB (10%), 40 MB/s, 27s left",
  );
});
