import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdir, mkdtemp, readdir, readFile, readlink, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { realLocalFiles } from "../../env/real/fs/local_files.ts";
import { tarEnd, tarHeader, tarPadding } from "../../lib/tar.ts";
import { entriesWithin } from "../commands/pods/cp.ts";
import { unpackDownload } from "./download.ts";

let home = "";
beforeEach(async () => {
  home = await mkdtemp(`${tmpdir()}/wherry-download-`);
  for (const name of ["out", "private"]) await mkdir(`${home}/${name}`);
  await writeFile(`${home}/private/key`, "mine");
});
afterEach(() => rm(home, { recursive: true }));

const file = (path: string) => [
  tarHeader({ path, type: "file", mode: 0o644, size: 4 }),
  Buffer.from("ahoy"),
  tarPadding(4),
];
const directory = (path: string) => [tarHeader({ path, type: "directory", mode: 0o755, size: 0 })];
const symlink = (path: string, target: string) => [tarHeader({ path, type: "symlink", mode: 0, size: 0, target })];

/** Unpacks `entries` to `destinationPath`, as if they were a download of /a from a container. */
function copy(destinationPath: string, ...entries: Uint8Array[][]): Promise<void> {
  async function* archive() {
    yield* [...entries.flat(), tarEnd];
  }
  return unpackDownload(realLocalFiles, entriesWithin(archive(), "/a"), {
    workingDirectory: home,
    destinationPath,
    name: "a",
  });
}

test("copying a file requires the destination directory, and copying a directory requires only its parent", async () => {
  for (const destinationPath of ["new/", "new/.", "new/a", "private/key/"])
    await expect(copy(destinationPath, file("a"))).rejects.toThrow("no such directory");
  await expect(copy("new/b", directory("a"))).rejects.toThrow("no such directory");
  await expect(copy("private/key", directory("a"))).rejects.toThrow("to the file");
  expect((await readdir(home)).sort()).toEqual(["out", "private"]);
  await copy("new/", directory("a"), file("a/b"));
  await copy("out/", file("a"));
  await copy("named", file("a"));
  for (const path of ["new/b", "out/a", "named"]) expect(await readFile(`${home}/${path}`, "utf8")).toBe("ahoy");
});

test("copies symlinks as symlinks, even over an earlier copy", async () => {
  await copy("out", directory("a"), file("a/b"), symlink("a/c", "b"));
  await copy("out", directory("a"), symlink("a/b", "/missing"), symlink("a/c", "../d"));
  await copy("single", symlink("a", "b"));
  const targets = await Promise.all(["out/a/b", "out/a/c", "single"].map((path) => readlink(`${home}/${path}`)));
  expect(targets).toEqual(["/missing", "../d", "b"]);
});

test("never writes through a symlink from the same or an earlier copy", async () => {
  for (const [first, second] of [
    [symlink("a/b", `${home}/private`), file("a/b/key")],
    [symlink("a/b", `${home}/private`), symlink("a/b/key", "other")],
    [symlink("a/b", `${home}/private/key`), file("a/b")],
    [symlink("a", `${home}/private`), file("a/key")],
    [symlink("a", `${home}/private/key`), file("a")],
  ] as const)
    for (const archives of [[[first, second]], [[first], [second]]]) {
      for (const entries of archives) await copy("out", ...entries);
      expect(await readFile(`${home}/private/key`, "utf8")).toBe("mine");
      await rm(`${home}/out/a`, { recursive: true });
    }
});

test("copies a hard link only if it points to an earlier archive entry", async () => {
  // Byte 156 of a tar header is the entry type, and ASCII 49 ("1") means a hard link.
  const hardLink = (path: string, target: string) => symlink(path, target).map((header) => header.fill(49, 156, 157));
  await copy("out", directory("a"), file("a/b"), hardLink("a/c", "a/b"), symlink("a/d", "b"), hardLink("a/e", "a/d"));
  expect([await readFile(`${home}/out/a/c`, "utf8"), await readlink(`${home}/out/a/e`)]).toEqual(["ahoy", "b"]);
  for (const target of ["a/../../private/key", `${home}/private/key`, "a/f", "a"])
    await expect(copy("out", directory("a"), hardLink("a/f", target))).rejects.toThrow("not a copied file");
});
