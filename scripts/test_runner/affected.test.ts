import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { affectedTests } from "./affected.ts";
import { changedSince, describeSource, repositoryAt } from "./git_changes.ts";
import { classify } from "./test_files.ts";

const sources: Record<string, string> = {
  "src/a/leaf.ts": "export const leaf = 1; export type Leaf = number;",
  "src/a/far.test.ts": 'import "./middle.ts";',
  "src/a/leaf.test.ts": 'import "./leaf.ts";',
  "src/a/middle.ts": 'await import("./leaf.ts"); import "./deleted.ts";',
  "src/a/types.test.ts": 'import type { Leaf } from "./leaf.ts";',
  "src/b/child.test_support.ts": "#!/usr/bin/env bun\nconsole.log(1);",
  "src/b/spawn.test.ts": 'spawn(join(dir, "child.test_support.ts"));',
  "src/b/data.test.ts": 'readdirSync(join(dir, "samples"));',
  "src/b/syntax_error.ts": "const = ;",
  "src/b/words.test.ts": 'get("volumes");',
  "scripts/links.test.ts": 'path.endsWith(".md");',
  "test/e2e/node.test.ts": "",
};
const paths = Object.keys(sources);
const tests = paths.filter((path) => path.endsWith(".test.ts")).map((path) => classify(path, ""));

test.each([
  ["src/a/leaf.ts", ["src/a/leaf.test.ts", "src/a/far.test.ts", "test/e2e/node.test.ts"]],
  ["src/a/deleted.ts", ["src/a/far.test.ts", "test/e2e/node.test.ts"]],
  ["src/a/leaf.test.ts", ["src/a/leaf.test.ts"]],
  ["src/b/child.test_support.ts", ["src/b/spawn.test.ts"]],
  ["src/b/samples/one.yaml", ["src/b/data.test.ts", "test/e2e/node.test.ts"]],
  ["src/data/volumes/one.yaml", ["test/e2e/node.test.ts"]],
  ["docs/guides/tls.md", ["scripts/links.test.ts"]],
  ["test/e2e/programs/server.ts", ["test/e2e/node.test.ts"]],
  ["package-lock.json", tests.map(({ path }) => path)],
  ["LICENSE", []],
])("a change to %s selects its tests, nearest first", (changed, expected) => {
  const found = affectedTests(tests, [changed], { paths, read: (path) => sources[path] ?? "" });
  expect(found.map(({ path }) => path)).toEqual(expected);
});

test("the changes include a branch's commits, both names of a renamed file, and untracked files", () => {
  const root = mkdtempSync(join(tmpdir(), "wherry-changes-"));
  const identity = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"];
  const git = (...args: string[]) => execFileSync("git", [...identity, ...args], { cwd: root, stdio: "pipe" });
  const commit = (name: string) => {
    writeFileSync(join(root, name), name);
    git("add", name);
    git("commit", "-m", name);
  };
  try {
    git("init", "--initial-branch=main");
    commit("old");
    git("branch", "topic");
    commit("only on main");
    git("switch", "topic");
    commit("committed");
    renameSync(join(root, "old"), join(root, "new"));
    expect(changedSince(root, "HEAD").sort()).toEqual(["new", "old"]);
    expect(changedSince(root, "main").sort()).toEqual(["committed", "new", "old"]);
    expect(repositoryAt(root).paths.toSorted()).toEqual(["committed", "new"]);
    expect(() => changedSince(root, "missing")).toThrow("missing");

    // The release check resumes only if the source has the same name.
    const sources = [describeSource(root)];
    expect(describeSource(root)).toBe(sources[0] ?? "");
    for (const change of [
      () => writeFileSync(join(root, "new"), "edited"),
      () => rmSync(join(root, "new")),
      () => commit("later"),
    ]) {
      change();
      sources.push(describeSource(root));
    }
    expect(new Set(sources).size).toBe(4);
  } finally {
    rmSync(root, { recursive: true });
  }
});
