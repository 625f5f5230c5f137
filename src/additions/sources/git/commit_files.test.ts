import { expect, test } from "bun:test";
import { commitFiles } from "./commit_files.ts";
import type { TreeEntry } from "./git.ts";
import { parseTree } from "./git_output.ts";

/**
 * Reads a fake commit. In `tree`, a value that starts with "->" is a symlink, the value "submodule" is a submodule, and
 * any other value is a file's content.
 */
async function read(tree: Record<string, string>, path = "", limits = { bytes: 1000, files: 100 }) {
  const entries = Object.entries(tree).map(([name, text]): [string, TreeEntry] => {
    const type = text.startsWith("->") ? "symlink" : text === "submodule" ? "submodule" : "file";
    return [name, { type, id: text.replace(/^->/, ""), size: text.length, isExecutable: false }];
  });
  const fetched = {
    commit: { id: "", subject: "", author: "", time: "" },
    entries: new Map(entries),
    readBlobs: async (blobs: readonly TreeEntry[]) => new Map(blobs.map(({ id }) => [id, Buffer.from(id)])),
  };
  const result = await commitFiles(fetched, path, limits);
  return { ...result, files: Object.fromEntries([...result.files].map(([name, { bytes }]) => [name, `${bytes}`])) };
}

test("symlinks to files and directories within the commit are followed", async () => {
  const { files } = await read({
    "shared/a": "A",
    "app/a": "->../shared/a",
    "app/all": "->../shared",
    b: "->app/all/a",
  });
  expect(files).toEqual({ "shared/a": "A", "app/a": "A", "app/all/a": "A", b: "A" });
});

test.each([
  { "app/x": "->/outside" },
  { "app/x": "->../../outside" },
  { "app/x": "->../up/../outside", up: "->." },
  { "app/x": "->../hop", hop: "->../outside" },
  { app: "->/outside" },
])("a symlink to outside the commit is rejected: %j", async (tree) => {
  await expect(read(tree, "app")).rejects.toThrow("is a symlink to outside the repository");
});

test("skips submodules and unusable symlinks with a note", async () => {
  const tree = { "app/a": "A", "app/theme": "submodule", "app/self": "->self", "app/up": "->..", "app/no": "->none" };
  const { files, notes } = await read({ ...tree, "other/x": "->/outside" }, "app");
  expect(files).toEqual({ "app/a": "A" });
  expect(notes).toHaveLength(5);
  expect(notes).toContain("app/theme is a submodule, so it is left out");
});

test("reads only the requested directory if the repository is too large", async () => {
  const tree = { "video.mp4": "x".repeat(2000), "deploy/compose.yaml": "C", "deploy/conf/a": "A" };
  expect(await read(tree, "deploy/compose.yaml")).toMatchObject({
    files: { "compose.yaml": "C", "conf/a": "A" },
    path: "compose.yaml",
  });
  expect((await read(tree, "deploy")).path).toBe("");
  await expect(read(tree)).rejects.toThrow("Move the files to deploy into a smaller directory");
  await expect(read(tree, "missing")).rejects.toThrow("the commit has no file or directory missing");
});

test("counts files reached through directory symlinks against the limits", async () => {
  const levels = Array.from({ length: 30 }, (_, level) =>
    ["a", "b"].map((name) => [`${level}/${name}`, `->../${level + 1}`]),
  );
  await expect(read(Object.fromEntries([...levels.flat(), ["30/file", "F"]]))).rejects.toThrow("more than 100 files");
});

test("a tree with a .. component is rejected", () => {
  expect(() => parseTree(`100644 blob ${"a".repeat(40)}       1\tapp/../../x\0`)).toThrow('".." component');
});
