import { expect, test } from "bun:test";
import type { Log } from "../../env/log.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SimDocker } from "../../sim/devices/docker.ts";
import { SimPodFiles } from "../../sim/devices/host.ts";
import { SeededRandom } from "../../sim/random.ts";
import { ImageOrigins } from "../images/origins.ts";
import { bytesToFree, ImageGc, imagesToRemove } from "./image_gc.ts";

const log: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => log };
const settings = { highPercent: 85, lowPercent: 80, minAgeMs: 120_000, maxAgeMs: 0 };
const disk = (usedPercent: number) => {
  const availableBytes = 1000 - 10 * usedPercent;
  return { sizeBytes: 1000, freeBytes: availableBytes, availableBytes, inodes: 0, freeInodes: 0 };
};
const image = (id: string, firstSeenAtMs: number, lastUsedAtMs: number) => ({
  id,
  sizeBytes: 100,
  firstSeenAtMs,
  lastUsedAtMs,
});

test("usage above the high threshold is reduced to the low threshold", () => {
  expect(bytesToFree(settings, disk(84))).toBe(0);
  expect(bytesToFree(settings, disk(90))).toBe(100);
  const capped = { ...settings, maxFreeBytes: { atHigh: 20, atLow: 30 } };
  expect([bytesToFree(capped, disk(90)), bytesToFree(capped, disk(99))]).toEqual([0, 20]);
});

test("images are selected least recently used first, subject to the minimum and maximum age", () => {
  const images = [image("new", 950_000, 0), image("late", 0, 500_000), image("early", 0, 100_000)];
  const idsToRemove = (targetBytes: number, maxAgeMs = 0) =>
    imagesToRemove(images, { minAgeMs: 120_000, maxAgeMs }, targetBytes, 1_000_000).map(({ id }) => id);
  expect(idsToRemove(0)).toEqual([]);
  expect(idsToRemove(1)).toEqual(["early"]);
  expect(idsToRemove(1000)).toEqual(["early", "late"]);
  expect(idsToRemove(0, 600_000)).toEqual(["new", "early"]);
});

test("removes an image only if Wherry pulled it and no user has tagged it, even after a restart", async () => {
  const clock = new VirtualClock();
  const files = new SimPodFiles();
  const docker = new SimDocker({ clock, random: new SeededRandom(1), images: ["built:1"] });
  const runtime = docker.forCluster("cluster");
  const origins = new ImageOrigins(files, "/data", runtime, clock);
  for (const name of ["present:1", "tool:1", "moved:1", "shop:1", "db:1"]) {
    docker.addImage(name, { isPulled: true });
    const pull = { isPublic: true, digest: undefined, isNewToNode: name !== "present:1" };
    await origins.recordPull(name, { id: docker.image(name)?.id ?? "" }, pull);
  }
  docker.moveTag("moved:1");
  docker.tagImage("db:1", "db:known-good");
  docker.tagImage("shop:1", "shop-known-good:1");
  docker.moveTag("shop:1");
  const originsAfterRestart = new ImageOrigins(files, "/data", runtime, clock);
  const gc = new ImageGc({
    runtime,
    origins: originsAfterRestart,
    settings,
    listNeededImages: async () => [],
    clock,
    log,
  });
  expect(await clock.complete(gc.removeUnused(), 10_000)).toBe(2_000_000);
  const remainingTags = docker.images().map(({ tags }) => tags.join());
  expect(remainingTags.sort()).toEqual([
    "built:1",
    "db:1,db:known-good",
    "moved:1",
    "present:1",
    "shop-known-good:1",
    "shop:1",
  ]);
  // A user manually loads an image that the GC removed earlier. The GC must not remove it again, because the registry
  // may no longer have it.
  docker.addImage("tool:1");
  expect(await clock.complete(gc.removeUnused(), 10_000)).toBe(0);
});

test("keeps the images that rollbacks need, and removes nothing if the list of those images cannot be read", async () => {
  const clock = new VirtualClock();
  const docker = new SimDocker({ clock, random: new SeededRandom(1), images: [] });
  const runtime = docker.forCluster("cluster");
  const origins = new ImageOrigins(new SimPodFiles(), "/data", runtime, clock);
  for (const name of ["id:1", "digest:1", "name:1", "unused:1"]) {
    docker.addImage(name, { isPulled: true });
    const pull = { isPublic: true, digest: undefined, isNewToNode: true };
    await origins.recordPull(name, { id: docker.image(name)?.id ?? "" }, pull);
  }
  let kept: string[] | undefined;
  const gc = new ImageGc({ runtime, origins, settings, listNeededImages: async () => kept, clock, log });
  expect(await clock.complete(gc.removeUnused(), 10_000)).toBe(0);
  kept = [docker.image("id:1")?.id ?? "", `docker.io/library/${docker.image("digest:1")?.digests?.[0]}`, "name:1"];
  await clock.complete(gc.removeUnused(), 10_000);
  expect(docker.images().flatMap(({ tags }) => tags)).toEqual(["id:1", "digest:1", "name:1"]);
});
