import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdir, mkdtemp, readFile, readlink, rm, stat, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openBeneath } from "./open_beneath.ts";

const directoryOptions = { mode: 0o777 };
let root = "";
let volume = "";

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), "wherry-inner-"));
  volume = join(root, "volume");
  await mkdir(join(volume, "data"), { recursive: true });
  await mkdir(join(root, "host"));
  await writeFile(join(volume, "data", "file"), "inside");
  await writeFile(join(root, "host", "secret"), "outside");
});
afterAll(() => rm(root, { recursive: true, force: true }));

async function resolveInVolume(path: string): Promise<string> {
  const handle = await openBeneath(volume, path, directoryOptions);
  try {
    return (await readlink(`/proc/self/fd/${handle.fd}`)).slice(volume.length);
  } finally {
    await handle.close();
  }
}

test("a path inside the volume is opened, including through links that stay inside", async () => {
  await symlink("data", join(volume, "link"));
  await symlink("../data/file", join(volume, "data", "round"));
  expect(await resolveInVolume("data/file")).toBe("/data/file");
  expect(await resolveInVolume("link/file")).toBe("/data/file");
  expect(await resolveInVolume("data/round")).toBe("/data/file");
  expect(await resolveInVolume("./data/../data/")).toBe("/data");
});

test("a link that leaves the volume is rejected at any position in the path", async () => {
  await symlink("/etc", join(volume, "etc"));
  await symlink("../host", join(volume, "up"));
  await symlink("loop", join(volume, "loop"));
  for (const path of ["etc", "etc/passwd", "up", "up/secret", "..", "data/../../host", "loop"])
    await expect(openBeneath(volume, path, directoryOptions)).rejects.toThrow("leaves the volume");
  // No directory is created outside the volume either.
  await expect(openBeneath(volume, "up/new", directoryOptions)).rejects.toThrow("leaves the volume");
  await expect(stat(join(root, "host", "new"))).rejects.toThrow();
});

test("missing directories are created with the given mode", async () => {
  expect(await resolveInVolume("new/below")).toBe("/new/below");
  for (const path of ["new", "new/below"]) expect((await stat(join(volume, path))).mode & 0o777).toBe(0o777);
});

test("an open handle still refers to the original directory after a symbolic link replaces that directory", async () => {
  await mkdir(join(volume, "swapped"));
  await writeFile(join(volume, "swapped", "secret"), "inside");
  const handle = await openBeneath(volume, "swapped", directoryOptions);
  await rm(join(volume, "swapped"), { recursive: true });
  await symlink("../host", join(volume, "swapped"));
  await expect(readFile(`/proc/self/fd/${handle.fd}/secret`, "utf8")).rejects.toThrow();
  await handle.close();
});

test("the volume's own path may be a link, and paths are then confined to its target", async () => {
  const linked = join(root, "linked");
  await symlink(volume, linked);
  await (await openBeneath(linked, "through/link", directoryOptions)).close();
  expect((await stat(join(volume, "through/link"))).isDirectory()).toBe(true);
  await expect(openBeneath(linked, "../host")).rejects.toThrow("leaves the volume");
});
