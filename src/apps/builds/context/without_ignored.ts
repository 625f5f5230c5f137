/** Applies the .gitignore files of a directory on disk to a walk through it. */
import { posix } from "node:path";
import type { LocalEntry } from "../../../env/local_files.ts";
import { decodeFile } from "../../../lib/user_files/decode.ts";
import { GitIgnore, needsDotEnv } from "./gitignore.ts";

/** What Git knows about a project. Paths are relative to its directory. */
export interface Repository {
  /** Whether Git tracks a file, or any file in a directory. Undefined if Git cannot tell. */
  trackedIn(directory: string): Promise<((path: string) => boolean) | undefined>;
  /** Reports what .gitignore has kept out although Git may track it. */
  noteLeftOut?(paths: readonly string[]): Promise<void>;
}

interface Files {
  readonly repository?: Repository | undefined;
  kindOf(path: string): Promise<"file" | "directory" | undefined>;
  readFile(path: string): Promise<Uint8Array>;
}

/**
 * Yields the entries of `walk`, which lists `directory`, that are not ignored. As in Git, no rule applies to a tracked
 * file. Those of the directories above apply too, unless they ignore all of it, as they do the output of a build.
 */
export async function* withoutIgnored(
  files: Files,
  directory: string,
  walk: (shouldEnter: (directory: string) => boolean) => AsyncIterable<LocalEntry> | Iterable<LocalEntry>,
): AsyncGenerator<LocalEntry> {
  const textOf = async (path: string, name = ".gitignore") => {
    const file = posix.join(path, name);
    return (await files.kindOf(file)) === "file" ? decodeFile(await files.readFile(file)) : "";
  };
  let top = directory;
  while (!["", ".", "/"].includes(top) && !(await files.kindOf(posix.join(top, ".git")))) top = posix.dirname(top);
  let prefix = posix.relative(`/${top}`, `/${directory}`);
  let rules = new GitIgnore("", { hasDefaults: false });
  for (const { index } of `/${prefix}`.matchAll(/\//g)) {
    const above = prefix.slice(0, Math.max(0, index - 1));
    rules.add(above, await textOf(posix.join(top, above)));
  }
  if (prefix !== "" && rules.excludes(`${prefix}/any`))
    [prefix, rules] = ["", new GitIgnore("", { hasDefaults: false })];
  const inTree = (path: string) => [prefix, path].filter(Boolean).join("/");
  const isTracked = await files.repository?.trackedIn(directory);
  rules.keepsHtaccess = isTracked === undefined;
  const keepsDotEnv = isTracked?.(".env") !== false && needsDotEnv(await textOf(directory, "composer.json"));
  const defaults = new GitIgnore("", { keepsDotEnv });
  const isKept = (path: string, isDirectory: boolean) =>
    !defaults.excludes(path, isDirectory) && (isTracked?.(path) || !rules.excludes(inTree(path), isDirectory));
  const leftOut: string[] = [];
  for await (const entry of walk((path) => isKept(path, true))) {
    const isDirectory = entry.type === "directory";
    if (!isKept(entry.path, isDirectory)) {
      const isOutermost = !rules.excludes(inTree(entry.path.replace(/\/?[^/]*$/, "")), true);
      if (!isTracked && isOutermost && !defaults.excludes(entry.path)) leftOut.push(entry.path);
      continue;
    }
    if (isDirectory) rules.add(inTree(entry.path), await textOf(posix.join(directory, entry.path)));
    yield entry;
  }
  if (leftOut.length > 0) await files.repository?.noteLeftOut?.(leftOut);
}
