import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { SimPodFiles } from "../../sim/devices/host.ts";
import { SimDocker } from "../../sim/devices/runtime.ts";
import { SeededRandom } from "../../sim/random.ts";
import { bytesToFree, imagesToRemove } from "./image_gc.ts";
import { PulledImages } from "./pulled_images.ts";

const settings = { highPercent: 85, lowPercent: 80, minAgeMs: 120_000, maxAgeMs: 0 };
const disk = (usedPercent: number) => {
  const availableBytes = 1000 - 10 * usedPercent;
  return { sizeBytes: 1000, freeBytes: availableBytes, availableBytes, inodes: 0, freeInodes: 0 };
};
const image = (id: string, seenAtMs: number, usedAtMs: number) => ({ id, sizeBytes: 100, seenAtMs, usedAtMs });

test("a disk above the high mark is to be brought down to the low one", () => {
  expect(bytesToFree(settings, disk(84))).toBe(0);
  expect(bytesToFree(settings, disk(90))).toBe(100);
});

test("the longest unused goes first, a new one stays, and more than is needed goes only for its age", () => {
  const images = [image("new", 950_000, 0), image("late", 0, 500_000), image("early", 0, 100_000)];
  const ids = (freeBytes: number, maxAgeMs = 0) =>
    imagesToRemove(images, { minAgeMs: 120_000, maxAgeMs }, freeBytes, 1_000_000).map(({ id }) => id);
  expect(ids(0)).toEqual([]);
  expect(ids(1)).toEqual(["early"]);
  expect(ids(1000)).toEqual(["early", "late"]);
  expect(ids(0, 600_000)).toEqual(["new", "early"]);
});

test("only what a pull of ours brought is ours, also after a restart; an image that was there is not", async () => {
  const clock = new VirtualClock();
  const files = new SimPodFiles();
  const engine = new SimDocker({
    clock,
    random: new SeededRandom(1),
    images: ["nginx:1"],
    registry: ["nginx:1", "tool:1"],
  });
  const runtime = engine.forCluster("cluster");
  const followed = new PulledImages(files, "/data/pulled-images.json").follow(runtime);
  for (const name of ["nginx:1", "tool:1"]) await clock.complete(followed.pullImage(name), 10_000);
  const again = new PulledImages(files, "/data/pulled-images.json");
  const has = (name: string) => again.has(engine.image(name)?.id ?? "");
  expect([await has("nginx:1"), await has("tool:1")]).toEqual([false, true]);
});
