import { expect, test } from "bun:test";
import { imageStoreOf, rootOverlayOf } from "./image_store.ts";

test("the image store is read from Docker's driver status", () => {
  expect(imageStoreOf([["driver-type", "io.containerd.snapshotter.v1"]])).toBe("containerd");
  expect(imageStoreOf([["Backing Filesystem", "extfs"]])).toBe("classic");
  expect(imageStoreOf(null)).toBe("classic");
});

test("the upper directory is read only from an overlay mounted at /", () => {
  const mount = (point: string, type: string) =>
    `7 1 0:5 / ${point} rw shared:1 - ${type} overlay rw,lowerdir=/l,upperdir=/big\\040disk/7/fs,workdir=/w\n`;
  expect(rootOverlayOf(mount("/data", "ext4") + mount("/", "overlay"))?.upper).toBe("/big disk/7/fs");
  expect(rootOverlayOf(mount("/data", "overlay") + mount("/", "btrfs"))).toBeUndefined();
  expect(rootOverlayOf("")).toBeUndefined();
});

test("rootOverlayOf resolves lower directories that are relative to the snapshots", () => {
  const line = (options: string) => `1 0 0:1 / / rw - overlay overlay rw,${options},upperdir=/s/7/fs,workdir=/s/7/work`;
  for (const options of ["lowerdir=/s/6/fs:/s/5/fs", "lowerdir=6/fs:5/fs", "lowerdir+=/s/6/fs,lowerdir+=/s/5/fs"])
    expect(rootOverlayOf(line(options))).toEqual({ upper: "/s/7/fs", lower: ["/s/6/fs", "/s/5/fs"] });
});
