import { expect, test } from "bun:test";
import { SimPodFiles } from "../../sim/devices/host.ts";
import { UnpackedImages } from "./unpacked_images.ts";

const { signal } = new AbortController();

test("pods share one copy of an image, which is removed when the last pod releases it", async () => {
  const files = new SimPodFiles();
  let unpackCount = 0;
  const images = new UnpackedImages(files, { unpackImage: async () => void unpackCount++ }, "/images");
  const [path] = await Promise.all(["a", "b"].map((uid) => images.setUp(uid, "v", "sha256:1", signal)));
  await images.release("a");
  expect([unpackCount, await images.find("a", "v"), await images.find("b", "v")]).toEqual([1, undefined, path]);
  await images.sweep((uid) => uid === "b");
  expect(await files.list("/images")).toEqual([]);
});

test("an image that cannot be unpacked leaves nothing behind", async () => {
  const files = new SimPodFiles();
  const images = new UnpackedImages(files, { unpackImage: () => Promise.reject(new Error("disk full")) }, "/images");
  await expect(images.setUp("a", "v", "sha256:1", signal)).rejects.toThrow('volume "v" : disk full');
  expect(await files.list("/images")).toEqual([]);
});
