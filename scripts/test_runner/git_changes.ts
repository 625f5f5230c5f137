/** Reads a working tree's files and changes from Git. */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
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
