import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findMountPoint, removeUnlessMounted } from "./mount_safe_remove.ts";
import { realPodFiles } from "./pod_files.ts";

const mountsAt = (path: string) =>
  readFileSync("/proc/self/mountinfo", "utf8")
    .split("\n")
    .filter((line) => line.split(" ")[4] === path);

test("shareMounts makes a directory a shared mount, and is idempotent (needs root)", async () => {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-pod-files-"));
  const directory = join(tempDir, "kubelet");
  mkdirSync(join(directory, "pods"), { recursive: true });
  // Simulates a host whose root mount is private.
  expect(spawnSync("mount", ["--bind", tempDir, tempDir]).status).toBe(0);
  expect(spawnSync("mount", ["--make-private", tempDir]).status).toBe(0);
  try {
    await realPodFiles.shareMounts(directory);
    await realPodFiles.shareMounts(directory);
    await realPodFiles.shareMounts(join(directory, "pods"));
    // On every start, the node moves the pod directories from their old location into the shared mount. The move must
    // not fail if the old location does not exist.
    await realPodFiles.moveDirectory(join(tempDir, "none"), join(directory, "pods"));
    expect(mountsAt(directory)).toHaveLength(1);
    expect(mountsAt(directory)[0]).toContain(" shared:");
    expect(mountsAt(join(directory, "pods"))).toEqual([]);
  } finally {
    for (const path of [directory, tempDir]) spawnSync("umount", [path]);
    rmSync(tempDir, { recursive: true });
  }
});

test("shareMounts fails if its bind mount would hide existing mounts below the directory (needs root)", async () => {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-pod-files-"));
  const nestedMount = join(tempDir, "kubelet", "volume");
  mkdirSync(nestedMount, { recursive: true });
  expect(spawnSync("mount", ["--bind", tempDir, tempDir]).status).toBe(0);
  expect(spawnSync("mount", ["--make-private", tempDir]).status).toBe(0);
  expect(spawnSync("mount", ["-t", "tmpfs", "tmpfs", nestedMount]).status).toBe(0);
  try {
    await expect(realPodFiles.shareMounts(join(tempDir, "kubelet"))).rejects.toThrow(
      "something is already mounted below it",
    );
  } finally {
    for (const path of [nestedMount, tempDir]) spawnSync("umount", [path]);
    rmSync(tempDir, { recursive: true });
  }
});

test("mountDevice formats only a blank device, and only once (needs root)", async () => {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-pod-files-"));
  const image = join(tempDir, "image");
  const target = join(tempDir, "target");
  writeFileSync(image, Buffer.alloc(8 * 2 ** 20));
  const device = spawnSync("losetup", ["--find", "--show", image], { encoding: "utf8" }).stdout.trim();
  expect(device).toStartWith("/dev/loop");
  const overwrite = (bytes: Buffer) => writeFileSync(device, bytes, { flag: "r+" });
  const mountDevice = (mayFormat: boolean) =>
    realPodFiles.mountDevice(device, target, { fsType: undefined, options: ["noexec"], mayFormat });
  try {
    await expect(mountDevice(false)).rejects.toThrow("a read-only volume is not formatted");
    overwrite(Buffer.from("raw data"));
    await expect(mountDevice(true)).rejects.toThrow("is not blank");
    expect(existsSync(target)).toBe(false);
    overwrite(Buffer.alloc(8));
    await mountDevice(true);
    writeFileSync(join(target, "file"), "kept");
    await realPodFiles.unmount(target);
    await mountDevice(true);
    await mountDevice(true);
    expect(mountsAt(target)).toEqual([expect.stringMatching(/noexec.* - ext4 /)]);
    expect(readFileSync(join(target, "file"), "utf8")).toBe("kept");
  } finally {
    spawnSync("umount", [target]);
    spawnSync("losetup", ["--detach", device]);
    rmSync(tempDir, { recursive: true });
  }
});

test("a directory is moved together with the mounts below it (needs root)", async () => {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-pod-files-"));
  const from = join(tempDir, "pods");
  const to = join(tempDir, "kubelet");
  mkdirSync(join(from, "memory"), { recursive: true });
  expect(spawnSync("mount", ["-t", "tmpfs", "tmpfs", join(from, "memory")]).status).toBe(0);
  writeFileSync(join(from, "memory", "file"), "here");
  try {
    await realPodFiles.moveDirectory(from, to);
    await realPodFiles.moveDirectory(from, to);
    expect(readFileSync(join(to, "memory", "file"), "utf8")).toBe("here");
  } finally {
    spawnSync("umount", [join(to, "memory")]);
    rmSync(tempDir, { recursive: true });
  }
});

test("unmount removes an empty mount point, but never a directory with data (needs root)", async () => {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-pod-files-"));
  const [storage, directory, device, nonEmptyDirectory] = ["storage", "directory", "device", "full"].map((name) =>
    join(tempDir, name),
  );
  try {
    for (const path of [storage, directory, nonEmptyDirectory]) mkdirSync(path ?? "");
    for (const path of [`${storage}/file`, `${nonEmptyDirectory}/file`]) writeFileSync(path, "kept");
    writeFileSync(device ?? "", "");
    expect(spawnSync("mount", ["--bind", storage ?? "", directory ?? ""]).status).toBe(0);
    expect(spawnSync("mount", ["--bind", "/dev/null", device ?? ""]).status).toBe(0);
    for (const path of [directory, device, join(tempDir, "none")]) await realPodFiles.unmount(path ?? "");
    await expect(realPodFiles.unmount(nonEmptyDirectory ?? "")).rejects.toThrow("ENOTEMPTY");
    expect(readdirSync(tempDir).sort()).toEqual(["full", "storage"]);
    expect(readFileSync(`${storage}/file`, "utf8")).toBe("kept");
  } finally {
    for (const path of [directory, device]) spawnSync("umount", [path ?? ""], { stdio: "ignore" });
    rmSync(tempDir, { recursive: true });
  }
});

/**
 * Calls `runTest` with three paths, and afterwards checks that the volume's file is intact.
 * - `volume`: a volume directory that contains one file.
 * - `pod`: a pod directory whose path includes a symbolic link.
 * - `target`: the volume's mount point in the pod directory.
 */
async function withVolume(runTest: (paths: { volume: string; pod: string; target: string }) => Promise<void>) {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-pod-files-"));
  // Use shared mount propagation, as systemd does for the root file system.
  expect(spawnSync("mount", ["-t", "tmpfs", "--make-shared", "tmpfs", tempDir]).status).toBe(0);
  const volume = join(tempDir, "volume");
  const pod = join(tempDir, "link", "pod");
  for (const path of [join(volume, "sub"), join(tempDir, "data", "pod")]) mkdirSync(path, { recursive: true });
  symlinkSync(join(tempDir, "data"), join(tempDir, "link"));
  writeFileSync(join(volume, "sub", "file"), "kept");
  try {
    await runTest({ volume, pod, target: join(pod, "volumes", "kubernetes.io~local-volume", "pv") });
    expect(readFileSync(join(volume, "sub", "file"), "utf8")).toBe("kept");
  } finally {
    spawnSync("umount", ["--lazy", tempDir]);
    rmSync(tempDir, { recursive: true });
  }
}

test("removing a pod directory keeps the data of its volumes and subPaths, even if its path has a symbolic link (needs root)", () =>
  withVolume(async ({ volume, pod, target }) => {
    // Mount everything twice, as happens after a restart.
    for (const _attempt of [1, 2]) {
      await realPodFiles.bindMount(volume, target, []);
      await realPodFiles.mountSubPath(volume, "sub", join(pod, "volume-subpaths", "0"));
    }
    expect(mountsAt(realpathSync(target))).toHaveLength(1);
    expect(readdirSync(join(target, "sub"))).toEqual(["file"]);
    await realPodFiles.removeTree(pod);
    expect(existsSync(pod)).toBe(false);
  }));

test("a pod directory is not removed while a volume in it cannot be unmounted (needs root)", () =>
  withVolume(async ({ volume, pod, target }) => {
    await realPodFiles.bindMount(volume, target, []);
    const reader = openSync(join(target, "sub", "file"), "r");
    await expect(realPodFiles.removeTree(pod)).rejects.toThrow("busy");
    closeSync(reader);
    await expect(removeUnlessMounted(pod)).rejects.toThrow("something is mounted at");
    expect(await findMountPoint(pod)).toBe(target);
  }));

test("a disk mounted inside a volume stays mounted when the volume's shared bind mount is removed (needs root)", () =>
  withVolume(async ({ volume, target }) => {
    for (const path of [target, join(volume, "disk")]) mkdirSync(path, { recursive: true });
    expect(spawnSync("mount", ["--bind", volume, target]).status).toBe(0);
    expect(spawnSync("mount", ["-t", "tmpfs", "tmpfs", join(volume, "disk")]).status).toBe(0);
    await realPodFiles.unmount(target);
    expect(mountsAt(join(volume, "disk"))).toHaveLength(1);
  }));

test("bindMount remounts when the source changes and cleans up after a failure (needs root)", () =>
  withVolume(async ({ volume, target }) => {
    await realPodFiles.bindMount(join(volume, "sub"), target, []);
    await realPodFiles.bindMount(volume, target, ["noexec"]);
    expect(readdirSync(target)).toEqual(["sub"]);
    expect(mountsAt(realpathSync(target))).toEqual([expect.stringContaining("noexec")]);
    await realPodFiles.unmount(target);
    await expect(realPodFiles.bindMount(join(volume, "none"), target, [])).rejects.toThrow("Cannot mount");
    expect(existsSync(target)).toBe(false);
  }));
