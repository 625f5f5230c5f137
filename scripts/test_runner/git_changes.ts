/** Reads a working tree's files and changes from Git. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Repository } from "./affected.ts";

function gitPaths(root: string, command: string, ...args: string[]): string[] {
  const output = execFileSync("git", [command, "-z", ...args], { cwd: root, encoding: "utf8", stdio: "pipe" });
  return output.split("\0").filter((path) => path !== "");
}

/** The files that differ from the common ancestor of HEAD and `ref`, including untracked and deleted ones. */
export function changedSince(root: string, ref: string): string[] {
  return [
    ...gitPaths(root, "diff", "--name-only", "--no-renames", "--merge-base", "--end-of-options", ref, "--"),
    ...gitPaths(root, "ls-files", "--others", "--exclude-standard"),
  ];
}

export function repositoryAt(root: string): Repository {
  const listed = gitPaths(root, "ls-files", "--cached", "--others", "--exclude-standard");
  return {
    paths: listed.filter((path) => existsSync(join(root, path))),
    read: (path) => readFileSync(join(root, path), "utf8"),
  };
}

/** The commit, followed by a hash of the uncommitted changes if there are any. The stored times affect no result. */
export function describeSource(root: string): string {
  const commit = execFileSync("git", ["rev-parse", "--short=9", "HEAD"], { cwd: root, encoding: "utf8" }).trim();
  const changed = changedSince(root, "HEAD")
    .filter((path) => path !== "scripts/test_runner/times.json")
    .sort();
  if (changed.length === 0) return commit;
  const hash = createHash("sha256");
  for (const path of changed) {
    const isFile = statSync(join(root, path), { throwIfNoEntry: false })?.isFile();
    hash.update(`${path}\0`).update(isFile ? readFileSync(join(root, path)) : "\0deleted");
  }
  return `${commit} with the changes ${hash.digest("hex").slice(0, 9)}`;
}
