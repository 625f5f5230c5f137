import { expect, test } from "bun:test";
import { readInput } from "../../load/read/read.ts";
import { failedRead, type Reader } from "../../model/deploy_input.ts";
import { CommitFiles } from "./commit_files.ts";
import { commitInMemory } from "./commit_in_memory.ts";
import { CommitTree } from "./commit_tree.ts";
import { parseTree } from "./git_output.ts";

const acceptAll: Reader = async () => ({ ...failedRead(""), problem: undefined });

/**
 * Reads a commit with the files in `tree`, where "->TARGET" is a symlink. Returns the reader's result, and the files
 * that the reader received.
 */
async function read(tree: Record<string, string>, path = "", reader = acceptAll) {
  const fetched = commitInMemory({ id: "", subject: "", author: "", time: "" }, tree);
  const commitFiles = new CommitFiles(fetched, await CommitTree.read(fetched), path, { bytes: 1000, files: 100 });
  let files: Record<string, string> = {};
  const recordingReader: Reader = (input) => {
    files = Object.fromEntries([...input.files].map(([name, { bytes }]) => [name, `${bytes}`]));
    return reader(input);
  };
  const result = await commitFiles.read(recordingReader, { defaultProject: "shop" });
  return { result, files, notes: [...commitFiles.notes] };
}

const composeFile = (web: object) => JSON.stringify({ services: { web } });
const large = "x".repeat(2000);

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

test("an oversized file that a Compose project does not use has no effect on the project's objects", async () => {
  const web = {
    image: "web",
    env_file: [{ path: "conf/vars", required: false }],
    volumes: ["./site:/site:ro", "./data:/data"],
  };
  const project = { "compose.yaml": composeFile(web), "conf/vars": "A=1", "site/a.json": "{}", "site/b": "B" };
  const nested = Object.fromEntries(Object.entries(project).map(([path, text]) => [`app/${path}`, text]));
  const convert = async (tree: Record<string, string>, path: string) => {
    const { problem, objects, services } = (await read(tree, path, readInput)).result;
    return { problem, objects: objects.map(({ object }) => object), services };
  };
  const expected = await convert(project, "");
  expect(expected.problem).toBeUndefined();
  for (const largeFile of ["video", "app/video", "app/lock.json"])
    for (const path of ["app", "app/compose.yaml"])
      expect(await convert({ ...nested, [largeFile]: large }, path)).toEqual(expected);
});

test("oversized manifests and mounted directories are rejected instead of being read partially", async () => {
  const manifests = { "a.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}", "more/b.yaml": large };
  await expect(read(manifests, "", readInput)).rejects.toThrow("the repository has more than");
  const project = { "compose.yaml": composeFile({ image: "web", volumes: ["./site:/site"] }), "site/video": large };
  await expect(read(project, "", readInput)).rejects.toThrow("site has more than");
  await expect(read(project, "missing")).rejects.toThrow("the commit has no file or directory missing");
});

test("a symlink to outside the commit may be built into an image, but not mounted", async () => {
  const tree = (volumes: string[]) => ({ "compose.yaml": composeFile({ build: ".", volumes }), storage: "->/data" });
  expect(await read(tree([]), "", readInput)).toMatchObject({ result: { builds: [{ service: "web" }] }, notes: [] });
  await expect(read(tree(["./storage:/s"]), "", readInput)).rejects.toThrow("storage is a symlink to outside");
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
