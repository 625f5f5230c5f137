/** Applies the .gitignore files of a directory on disk to a walk through it. */
import { posix } from "node:path";
import type { LocalEntry } from "../../../env/local_files.ts";
import { GitIgnore } from "./gitignore.ts";

interface Files {
  kindOf(path: string): Promise<"file" | "directory" | undefined>;
  readFile(path: string): Promise<Uint8Array>;
}

/**
 * Yields the entries of `walk`, which lists `directory`, that are not ignored. As in Git, the rules of the directories
 * above it apply too, unless they ignore all of it, as they do the output of a build.
 */
export async function* withoutIgnored(
  files: Files,
  directory: string,
  walk: (shouldEnter: (directory: string) => boolean) => AsyncIterable<LocalEntry> | Iterable<LocalEntry>,
): AsyncGenerator<LocalEntry> {
  const rulesIn = async (path: string) => {
    const file = posix.join(path, ".gitignore");
    return (await files.kindOf(file)) === "file" ? Buffer.from(await files.readFile(file)).toString() : "";
  };
  let top = directory;
  while (!["", ".", "/"].includes(top) && !(await files.kindOf(posix.join(top, ".git")))) top = posix.dirname(top);
  let prefix = posix.relative(`/${top}`, `/${directory}`);
  let rules = new GitIgnore(prefix);
  for (const { index } of `/${prefix}`.matchAll(/\//g)) {
    const above = prefix.slice(0, Math.max(0, index - 1));
    rules.add(above, await rulesIn(posix.join(top, above)));
  }
  if (prefix !== "" && rules.excludes(`${prefix}/any`)) [prefix, rules] = ["", new GitIgnore()];
  const inTree = (path: string) => [prefix, path].filter(Boolean).join("/");
  for await (const entry of walk((path) => !rules.excludes(inTree(path), true))) {
    if (rules.excludes(inTree(entry.path), entry.type === "directory")) continue;
    if (entry.type === "directory") rules.add(inTree(entry.path), await rulesIn(posix.join(directory, entry.path)));
    yield entry;
  }
}
