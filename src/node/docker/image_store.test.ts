import { expect, test } from "bun:test";
import { imageStoreOf, upperDirectoryOf } from "./image_store.ts";

test("the image store is read from Docker's driver status", () => {
  expect(imageStoreOf([["driver-type", "io.containerd.snapshotter.v1"]])).toBe("containerd");
  expect(imageStoreOf([["Backing Filesystem", "extfs"]])).toBe("classic");
  expect(imageStoreOf(null)).toBe("classic");
});

test("the upper directory is read only from an overlay mounted at /", () => {
  const mount = (point: string, type: string) =>
    `7 1 0:5 / ${point} rw shared:1 - ${type} overlay rw,lowerdir=/l,upperdir=/big\\040disk/7/fs,workdir=/w\n`;
  expect(upperDirectoryOf(mount("/data", "ext4") + mount("/", "overlay"))).toBe("/big disk/7/fs");
  expect(upperDirectoryOf(mount("/data", "overlay") + mount("/", "btrfs"))).toBeUndefined();
  expect(upperDirectoryOf("")).toBeUndefined();
});
