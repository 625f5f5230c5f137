import { expect, test } from "bun:test";
import { backupOwnerOf } from "../../backup/names.ts";
import { chooseBackup } from "./choose.ts";
import { parseNodeMap } from "./node_map.ts";
import { describeProgress } from "./progress.ts";

const backupOnDay = (day: number, ownerSuffix = "") => `wherry-2026110${day}T030000Z${ownerSuffix}.tar.gz.age`;

/**
 * Runs `chooseBackup` with fake decryption. A manual backup must be decrypted to find out which cluster it belongs to.
 * The fake looks up the file in `clusterUidsByFile` instead, and treats a file that is not listed as undecryptable.
 */
const choose = (files: string[], clusterUidsByFile: Record<string, string>, clusterUid?: string, at?: string) =>
  chooseBackup(
    { source: "/b", files, atMs: at === undefined ? undefined : Date.parse(at), clusterUid },
    { clusterUidOf: async (name) => clusterUidsByFile[name] },
  );
const scheduledBackup = (day: number, cluster: string) =>
  backupOnDay(day, `-${backupOwnerOf(cluster, "", "").cluster}-bbbbbbbb`);

test("for a new cluster, chooses the latest backup that is not newer than the given time", async () => {
  const files = [backupOnDay(3), "notes.txt", backupOnDay(1), scheduledBackup(2, "a")];
  const clusterUidsByFile = { [backupOnDay(1)]: "a", [backupOnDay(3)]: "a" };
  expect((await choose(files, clusterUidsByFile)).name).toBe(backupOnDay(3));
  expect((await choose(files, clusterUidsByFile, undefined, "2026-11-03T02:59:59Z")).name).toBe(
    scheduledBackup(2, "a"),
  );
  await expect(choose(files, clusterUidsByFile, undefined, "2026-10-01")).rejects.toThrow(
    "oldest is from 2026-11-01T03:00:00Z",
  );
  await expect(choose(["notes.txt"], {})).rejects.toThrow(/there are no backups in \/b\. .*mounted/);
  await expect(choose([...files, scheduledBackup(4, "b")], clusterUidsByFile)).rejects.toThrow("several clusters");
  await expect(choose(files, { ...clusterUidsByFile, [backupOnDay(3)]: "b" })).rejects.toThrow("several clusters");
});

test("chooses a running cluster's own backup over newer backups of other clusters", async () => {
  const files = [backupOnDay(1), backupOnDay(2), scheduledBackup(3, "b"), backupOnDay(4), backupOnDay(5)];
  const clusterUidsByFile = { [backupOnDay(1)]: "b", [backupOnDay(2)]: "a", [backupOnDay(4)]: "b" };
  expect(await choose(files, clusterUidsByFile, "a")).toEqual({
    name: backupOnDay(2),
    otherClusterArchives: [backupOnDay(4), scheduledBackup(3, "b")],
    undecryptableArchives: [backupOnDay(5)],
  });
  await expect(choose(files, clusterUidsByFile, "a", "2026-11-01T12:00:00Z")).rejects.toThrow(
    "oldest is from 2026-11-02",
  );
  await expect(choose(files, clusterUidsByFile, "c")).rejects.toThrow("several clusters, and none of this cluster");
  expect((await choose([backupOnDay(1), backupOnDay(4)], clusterUidsByFile, "c")).name).toBe(backupOnDay(4));
});

test("rejects a node mapping that is malformed, unknown or duplicated", () => {
  expect(parseNodeMap(["n1=a", "n2=a"], ["n1", "n2"])).toEqual({ n1: "a", n2: "a" });
  expect(() => parseNodeMap(["n1"], ["n1"])).toThrow("use OLD=NEW");
  expect(() => parseNodeMap(["n9=a"], ["n1"])).toThrow("no node n9 to map. Its nodes are: n1");
  expect(() => parseNodeMap(["n1=a", "n1=b"], ["n1"])).toThrow("both a and b");
});

test("the progress line shows the rate and the time left", () => {
  expect(describeProgress({ doneBytes: 120e6, totalBytes: 1200e6, elapsedMs: 3000 })).toBe(
    "120 MB of 1.2 GB (10%), 40 MB/s, 27s left",
  );
});
