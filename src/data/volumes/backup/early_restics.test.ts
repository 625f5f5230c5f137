/** Tests the restics that a backup starts ahead of their turn. */
import { expect } from "bun:test";
import { ResticError } from "../repository/restic.ts";
import { scenario, type TestCluster } from "./backup_cluster.test_support.ts";
import { overallResultOf } from "./report.ts";

/** Adds five volumes with a pod each, and backs them up once, so that they look unchanged. */
async function addUnchangedVolumes(cluster: TestCluster): Promise<void> {
  for (const name of ["a", "b", "c", "d", "e"]) {
    await cluster.addVolume(name);
    await cluster.addPod([name]);
    cluster.unchangedDirectories.push(`/data/${name}`);
  }
  await cluster.backUp();
  cluster.steps.length = 0;
  cluster.availableMemoryBytes = 2 ** 32;
  cluster.onResticStart = async () => void cluster.steps.push("start");
}

const frozenAlone = (name: string) => `freeze, frozen /data/${name}, thaw`;

scenario("starts as many restics together as memory allows, and freezes one group at a time", async (cluster) => {
  await addUnchangedVolumes(cluster);
  const [a, b, c, d, e] = ["a", "b", "c", "d", "e"].map(frozenAlone);
  const stepsWith = async (mebibytes: number) => {
    cluster.availableMemoryBytes = mebibytes * 2 ** 20;
    const { backup } = await cluster.backUp();
    expect(cluster.snapshots.filter(({ tags }) => tags.includes(`backup=${backup}`))).toHaveLength(5);
    return cluster.steps.splice(0).join(", ");
  };
  const oneByOne = `start, ${a}, start, ${b}, start, ${c}, start, ${d}, start, ${e}`;
  expect(await stepsWith(4000)).toBe(`start, ${a}, start, start, start, start, ${b}, ${c}, ${d}, ${e}`);
  expect(await stepsWith(650)).toBe(`start, ${a}, start, start, ${b}, ${c}, start, start, ${d}, ${e}`);
  expect(await stepsWith(500)).toBe(oneByOne);
  cluster.isMemoryShort = true;
  expect(await stepsWith(4000)).toBe(oneByOne);
});

scenario("a restic that was started ahead is not used if its group needs another pass by then", async (cluster) => {
  await addUnchangedVolumes(cluster);
  cluster.onResticPass = async () => {
    if (!cluster.steps.includes("frozen /data/b")) return;
    cluster.unchangedDirectories = ["/data/e"];
    cluster.containers.splice(0, Number.POSITIVE_INFINITY, ...cluster.containers.filter(({ id }) => id !== "db-3"));
  };
  await cluster.backUp();
  expect(cluster.steps.slice(cluster.steps.indexOf("frozen /data/b") + 2).join(", ")).toBe(
    `start, inconsistent /data/c, start, ${frozenAlone("c")}, start, unused /data/d, ${frozenAlone("e")}`,
  );
  expect(cluster.remainingSnapshots().slice(-3)).toEqual(["c frozen", "d unused", "e frozen"]);
  expect(cluster.activeResticRuns).toBe(0);
});

scenario("waiting restics are stopped so that a wrongly tagged snapshot is removed at once", async (cluster) => {
  await addUnchangedVolumes(cluster);
  let whenNextIsRead: string[] = [];
  cluster.onResticPass = async () => {
    if (cluster.steps.at(-1) === "frozen /data/b") await cluster.addPod(["b"]);
    if (cluster.steps.at(-1) === "frozen /data/c") whenNextIsRead = cluster.remainingSnapshots().slice(5);
  };
  await cluster.backUp();
  expect(whenNextIsRead).toEqual(["a frozen", "b inconsistent"]);
});

scenario("waiting restics are stopped after 30 s, and their groups start new ones", async (cluster) => {
  await addUnchangedVolumes(cluster);
  await cluster.addVolume("z");
  cluster.containers.splice(1, 1);
  const counts: number[] = [];
  cluster.onResticPass = async (consistency) => {
    if (consistency !== "unused" || counts.length > 0) return;
    counts.push(cluster.activeResticRuns);
    const untilMs = cluster.clock.now() + 30_000;
    await cluster.advanceUntil(() => cluster.clock.now() >= untilMs);
    counts.push(cluster.activeResticRuns);
  };
  expect(overallResultOf(await cluster.backUp())).not.toBe("failed");
  expect(counts).toEqual([5, 1]);
});

scenario("no waiting restic is stopped while a new one runs, which could stall on its lock", async (cluster) => {
  await addUnchangedVolumes(cluster);
  const counts: number[] = [];
  cluster.onResticPass = async (consistency) => {
    // The restic that waits for c is then of no use.
    if (cluster.steps.at(-1) === "frozen /data/b") cluster.unchangedDirectories = ["/data/d", "/data/e"];
    if (consistency !== "inconsistent") return;
    counts.push(cluster.activeResticRuns);
    const untilMs = cluster.clock.now() + 30_000;
    await cluster.advanceUntil(() => cluster.clock.now() >= untilMs);
    counts.push(cluster.activeResticRuns);
  };
  expect(overallResultOf(await cluster.backUp())).not.toBe("failed");
  expect(counts).toEqual([3, 3]);
  expect(cluster.steps.join(", ")).toContain(`${frozenAlone("c")}, start, start, ${frozenAlone("d")}`);
});

scenario("if a restic fails to start ahead, the rest of the backup starts one at a time", async (cluster) => {
  await addUnchangedVolumes(cluster);
  cluster.onResticStart = async () => {
    if (cluster.steps.push("start") === 6) throw new ResticError("Failed", "restic backup was killed");
  };
  expect(overallResultOf(await cluster.backUp())).not.toBe("failed");
  const oneByOne = ["b", "c", "d", "e"].map((name) => `start, ${frozenAlone(name)}`);
  expect(cluster.steps.slice(8).join(", ")).toBe(oneByOne.join(", "));
});
