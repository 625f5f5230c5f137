import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdir, mkdtemp, readdir, readFile, readlink, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writeDirectory } from "./atomic_directory.ts";

let directory = "";
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "wherry-directory-"));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

const file = (path: string, text: string, mode = 0o644) => ({ path, content: new TextEncoder().encode(text), mode });
const read = (path: string) => readFile(join(directory, path), "utf8");

test("files are added, changed and removed atomically, and the ..data link changes only if the files change", async () => {
  await writeDirectory(directory, [file("a", "1"), file("deep/er/b", "2", 0o400)]);
  expect([await read("a"), await read("deep/er/b")]).toEqual(["1", "2"]);
  expect((await stat(join(directory, "deep/er/b"))).mode & 0o777).toBe(0o400);
  const first = await readlink(join(directory, "..data"));

  await writeDirectory(directory, [file("a", "1"), file("deep/er/b", "2", 0o400)]);
  expect(await readlink(join(directory, "..data"))).toBe(first);

  await writeDirectory(directory, [file("a", "3"), file("c", "4")]);
  expect([await read("a"), await read("c")]).toEqual(["3", "4"]);
  const second = await readlink(join(directory, "..data"));
  expect(second).not.toBe(first);
  expect((await readdir(directory)).sort()).toEqual(["..data", second, "a", "c"].sort());

  await writeDirectory(directory, []);
  expect(await readdir(directory)).toHaveLength(2);
});

test("plain files that were in the directory before are replaced", async () => {
  await mkdir(join(directory, "deep"));
  await writeFile(join(directory, "deep/old"), "old");
  await writeFile(join(directory, "a"), "old");
  await writeDirectory(directory, [file("a", "new"), file("deep/b", "new")]);
  expect([await read("a"), await read("deep/b"), await readdir(join(directory, "deep"))]).toEqual([
    "new",
    "new",
    ["b"],
  ]);
});

test("the next write restores a link that is missing after a crash", async () => {
  await writeDirectory(directory, [file("a", "1")]);
  await rm(join(directory, "a"));
  await writeDirectory(directory, [file("a", "1")]);
  expect(await read("a")).toBe("1");
});

test("a failed write leaves nothing behind", async () => {
  await writeDirectory(directory, [file("a", "1")]);
  const before = await readdir(directory);
  await expect(writeDirectory(directory, [file("a", "2"), file("a/b", "2")])).rejects.toThrow();
  expect([await read("a"), await readdir(directory)]).toEqual(["1", before]);
});
