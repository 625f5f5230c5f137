import { expect, test } from "bun:test";
import { FakeNodes } from "../../../cluster/rpc/nodes.test_support.ts";
import { sleep } from "../../../env/clock.ts";
import { tarEnd, tarHeader } from "../../../lib/tar.ts";
import type { LayeredImage } from "../../../node/container/runtime.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { exactNameOf } from "../../../wherry_api/deploy/exact_images.ts";
import { builtImageName } from "../image_name.ts";
import { downloadBuiltImage } from "../operations.ts";
import { BuiltImages } from "./built_images.ts";
import { diskShortageError } from "./resources.ts";

const mebibyte = 1024 ** 2;

test("a server stops copying an image that would fill its disk", async () => {
  const clock = new VirtualClock();
  const nodes = new FakeNodes(clock);
  async function* archive(): AsyncGenerator<Uint8Array> {
    yield tarHeader({ path: "layer.tar", type: "file", mode: 0o644, size: 60 * mebibyte });
    for (let index = 0; index < 60; index++) yield new Uint8Array(mebibyte);
    yield tarEnd;
  }
  nodes.node("agent").serve(downloadBuiltImage, async () => archive());
  // The node must keep 512 MiB free. That leaves room for the 60 MiB archive, but not for its unpacked layers as well.
  const disk = { sizeBytes: 20e9, freeBytes: 0, availableBytes: 590 * mebibyte, inodes: 0, freeInodes: 0 };
  const node = {
    thresholds: [],
    memoryBytes: 0,
    availableMemoryBytes: 0,
    swapRoomBytes: 0,
    nodefs: undefined,
    imagefs: disk,
  };
  const runtime = {
    imageStatus: async () => undefined,
    saveImage: async () => archive(),
    removeImage: async () => true,
    async loadMissingLayers({ archive }: LayeredImage) {
      for await (const { length } of await archive(0)) disk.availableBytes -= length;
    },
  };
  const images = new BuiltImages(runtime, nodes.nodeRpc, clock, async (bytes) =>
    diskShortageError("server1", node, bytes),
  );
  const copy = images.copy(
    { image: builtImageName("shop", "web", "0".repeat(32)), from: "agent" },
    new AbortController().signal,
  );
  await expect(clock.complete(copy, 60_000)).rejects.toThrow("the disk of the node server1 is nearly full");
});

test("a node does not remove the most recently stored image of a repository for ten minutes", async () => {
  const runtime = {
    imageStatus: async (id: string) => ({ id, tags: [], sizeBytes: 1, user: "" }),
    saveImage: () => Promise.reject(new Error("not used")),
    removeImage: async () => true,
    loadMissingLayers: async () => {},
  };
  const clock = new VirtualClock();
  const images = new BuiltImages(runtime, new FakeNodes(clock).nodeRpc, clock, async () => undefined);
  const names = ["1", "2"].map((digit) => builtImageName("shop", "web", digit.repeat(32)));
  for (const name of names) await images.copy({ image: name, from: "agent" }, new AbortController().signal);
  // `remove` returns the images that it kept.
  expect(await images.remove(names, [])).toEqual(names.slice(1));
  expect(await images.remove(names, [], true)).toEqual([]);
  await clock.complete(sleep(clock, 600_000), 700_000);
  expect(await images.remove(names, [])).toEqual([]);
});

test("an exact image is copied only if it has the content in its name, or the one that the leader gives", async () => {
  const named = "a".repeat(64);
  const actual = "b".repeat(64);
  let isLoaded = false;
  const runtime = {
    imageStatus: async (id: string) =>
      isLoaded ? { id, tags: [], sizeBytes: 1, user: "", content: actual } : undefined,
    saveImage: () => Promise.reject(new Error("not used")),
    removeImage: async () => {
      isLoaded = false;
      return true;
    },
    loadMissingLayers: async () => {
      isLoaded = true;
    },
  };
  const clock = new VirtualClock();
  const images = new BuiltImages(runtime, new FakeNodes(clock).nodeRpc, clock, async () => undefined);
  const request = { image: exactNameOf({ image: "db:1", content: named }), from: "n1" };
  const { signal } = new AbortController();
  await expect(images.copy(request, signal)).rejects.toThrow("has sent another image");
  await images.copy({ ...request, content: actual }, signal);
  expect(isLoaded).toBe(true);
});
