import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdir, mkdtemp, readdir, readFile, readlink, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writeDirectory } from "./atomic_directory.ts";

let folder = "";
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "wherry-folder-"));
});
afterEach(() => rm(folder, { recursive: true, force: true }));

const file = (path: string, text: string, mode = 0o644) => ({ path, content: new TextEncoder().encode(text), mode });
const read = (path: string) => readFile(join(folder, path), "utf8");

test("files come, change and go together, by their modes, and the link says so once", async () => {
  await writeDirectory(folder, [file("a", "1"), file("deep/er/b", "2", 0o400)]);
  expect([await read("a"), await read("deep/er/b")]).toEqual(["1", "2"]);
  expect((await stat(join(folder, "deep/er/b"))).mode & 0o777).toBe(0o400);
  const first = await readlink(join(folder, "..data"));

  await writeDirectory(folder, [file("a", "1"), file("deep/er/b", "2", 0o400)]);
  expect(await readlink(join(folder, "..data"))).toBe(first);

  await writeDirectory(folder, [file("a", "3"), file("c", "4")]);
  expect([await read("a"), await read("c")]).toEqual(["3", "4"]);
  const second = await readlink(join(folder, "..data"));
  expect(second).not.toBe(first);
  expect((await readdir(folder)).sort()).toEqual(["..data", second, "a", "c"].sort());

  await writeDirectory(folder, []);
  expect(await readdir(folder)).toHaveLength(2);
});

test("what lay there before it was kept in this way gives place", async () => {
  await mkdir(join(folder, "deep"));
  await writeFile(join(folder, "deep/old"), "old");
  await writeFile(join(folder, "a"), "old");
  await writeDirectory(folder, [file("a", "new"), file("deep/b", "new")]);
  expect([await read("a"), await read("deep/b"), await readdir(join(folder, "deep"))]).toEqual(["new", "new", ["b"]]);
});

test("names that a crash has left out are there after the next time", async () => {
  await writeDirectory(folder, [file("a", "1")]);
  await rm(join(folder, "a"));
  await writeDirectory(folder, [file("a", "1")]);
  expect(await read("a")).toBe("1");
});

test("what could not be written leaves nothing behind", async () => {
  await writeDirectory(folder, [file("a", "1")]);
  const before = await readdir(folder);
  await expect(writeDirectory(folder, [file("a", "2"), file("a/b", "2")])).rejects.toThrow();
  expect([await read("a"), await readdir(folder)]).toEqual(["1", before]);
});
