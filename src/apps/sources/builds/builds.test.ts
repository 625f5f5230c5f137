import { expect, test } from "bun:test";
import type { Clock } from "../../../env/clock.ts";
import { readTar } from "../../../lib/tar.ts";
import { packContext } from "../../builds/context/pack.ts";
import { ContextFiles } from "../commit/context_files.ts";
import { appendToLog, finishLog, logPage } from "../definition/build_log.ts";
import { commitInMemory } from "../git/commit_in_memory.ts";
import { CommitTree } from "../git/commit_tree.ts";
import { withGitConcurrencyLimit } from "../git/limited_git.ts";

const commit = { id: "", subject: "", author: "", time: "" };

/**
 * Packs a directory of a commit, and describes each entry of the archive. `contentByPath` defines the commit's files. A
 * file is a symlink if its content starts with "->", and is executable if its content starts with "#!".
 */
async function packedEntries(contentByPath: Record<string, string>, directory: string, dockerignoreText = "") {
  const fetched = commitInMemory(commit, contentByPath);
  const files = new ContextFiles(fetched, await CommitTree.read(fetched), { now: () => 0 } as Clock);
  const context = await packContext([{ dockerignoreText, walk: (shouldEnter) => files.walk(directory, shouldEnter) }]);
  const entries: string[] = [];
  for await (const { path, type, mode, size, target } of readTar(context.archive()))
    if (type !== "directory") entries.push(`${path} ${mode.toString(8)} ${target || size}`);
  return entries;
}

test("a build context preserves executable bits and symlinks, and its directory can be a symlink", async () => {
  const contentByPath = {
    "app/bin/run": "#!sh",
    "app/large": "x".repeat(3e6),
    "app/link": "->/data",
    other: "",
    web: "->app",
  };
  expect(await packedEntries(contentByPath, "web")).toEqual([
    "context/bin/run 755 4",
    "context/large 644 3000000",
    "context/link 777 /data",
  ]);
});

test.each(["..", "/", "up", "root/etc"])(
  "rejects the build context %s, because it is outside the repository",
  async (directory) => {
    await expect(packedEntries({ up: "->..", root: "->/" }, directory)).rejects.toThrow("leads outside the repository");
  },
);

test.each([
  ["a submodule", "submodule"],
  ["stored in Git LFS", "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 12345\n"],
])("a path that is %s fails the build unless it is ignored", async (reason, content) => {
  await expect(packedEntries({ a: "", theme: content }, "")).rejects.toThrow(`theme is ${reason}`);
  expect(await packedEntries({ a: "", theme: content }, "", "theme")).toEqual(["context/a 644 0"]);
});

test("a build releases its Git fetch slot, so that it does not block other fetches", async () => {
  const ref = { name: "HEAD", commitId: "" };
  const git = withGitConcurrencyLimit({
    resolve: async () => ref,
    branches: async () => [],
    fetch: (_, __, ___, use) => use(commitInMemory(commit, {})),
  });
  const allStarted = Promise.withResolvers<void>();
  let started = 0;
  const build = () =>
    git.fetch({ url: "", credentials: {} }, ref, new AbortController().signal, (fetched) => {
      fetched.releaseSlot?.();
      if (++started === 5) allStarted.resolve();
      return allStarted.promise;
    });
  expect(await Promise.all(Array.from({ length: 5 }, build))).toHaveLength(5);
});

test("a reader keeps its position when the start of the log is dropped", () => {
  const running = appendToLog({ build: "a", start: 0, text: "", isRunning: true }, "line\n".repeat(200_000));
  const finished = finishLog(running, "end\n");
  expect(logPage(finished, logPage(running)).text).toBe("end\n");
  expect(logPage(finished, { build: "b", offset: 1e6 }).text).toStartWith("[940005 characters are omitted]\nline\n");
});
