/** Tells a checkout's own files from its code: Git ignores them, and does not track them. */
import { posix } from "node:path";
import { describeError } from "../../../env/log.ts";
import { decodeFile } from "../../../lib/user_files/decode.ts";
import { GitIgnore } from "./gitignore.ts";

interface Files {
  kindOf(path: string): Promise<"file" | "directory" | undefined>;
  readFile(path: string): Promise<Uint8Array>;
  /** Lists the files that the repository in `top` tracks. Absent if Git cannot be asked. */
  listTracked?(top: string): Promise<readonly string[]>;
  /** Lists the existing paths that any of Git's rules names, also one in `.git/info/exclude` or a global file. */
  listIgnored?(top: string): Promise<readonly string[]>;
}

interface Rules {
  /** The root of the repository, or "/" outside of one. */
  readonly top: string;
  readonly rules: GitIgnore;
  /** The tracked files, and the directories that have any. Undefined if Git cannot tell. */
  readonly tracked: () => Promise<ReadonlySet<string> | undefined>;
  /** The paths of `listIgnored`. Empty if Git cannot tell. */
  readonly ignored: () => Promise<ReadonlySet<string>>;
}

function hasSelfOrAncestor(paths: ReadonlySet<string>, path: string): boolean {
  for (let one = path; one !== "."; one = posix.dirname(one)) if (paths.has(one)) return true;
  return false;
}

/** Paths are absolute, and need not exist. */
export class GitStatus {
  /** Why Git could not list a repository's files. They then count as untracked, so production's are kept. */
  gitProblem: string | undefined;
  readonly #files: Files;
  readonly #project: string;
  readonly #rulesByDirectory = new Map<string, Rules>();
  #hasRules = false;

  constructor(files: Files, project: string) {
    this.#files = files;
    this.#project = project;
  }

  /** Whether the path is ignored. A directory is not if Git tracks a file in it. */
  async has(file: string, isDirectory = false): Promise<boolean> {
    const { top, rules, tracked, ignored } = await this.#rulesIn(posix.dirname(file));
    const path = posix.relative(top, file);
    const isNamed = rules.excludes(path, isDirectory) || hasSelfOrAncestor(await ignored(), path);
    return isNamed && (await tracked())?.has(path) !== true;
  }

  /** Undefined outside of a repository, and if Git does not answer. */
  async isTracked(file: string): Promise<boolean | undefined> {
    const { top, tracked } = await this.#rulesIn(posix.dirname(file));
    return (await tracked())?.has(posix.relative(top, file));
  }

  /** Whether the rules name whatever is put into the directory, as `dist` and `dist/*` do. */
  coversAllOf(directory: string): Promise<boolean> {
    return this.has(posix.join(directory, "\0"));
  }

  /** False if no `.gitignore` is at or above any of the paths, or of those that were asked about before. */
  async hasRulesFor(paths: readonly string[]): Promise<boolean> {
    for (const path of paths) await this.#rulesIn(path);
    return this.#hasRules;
  }

  async #rulesIn(directory: string): Promise<Rules> {
    const known = this.#rulesByDirectory.get(directory);
    if (known !== undefined) return known;
    // The directory may be a file here, or one that only a container's user can read.
    const kindOf = (name: string) => this.#files.kindOf(posix.join(directory, name)).catch(() => undefined);
    const isRepository = (await kindOf(".git")) !== undefined;
    const outer = isRepository || directory === "/" ? undefined : await this.#rulesIn(posix.dirname(directory));
    // Rules that ignore the entire project, such as those of a home directory, say nothing about its files.
    const isForeign = directory === this.#project && outer?.rules.excludes(posix.relative(outer.top, directory), true);
    const found = outer && !isForeign ? outer : this.#newRules(directory, isRepository);
    if ((await kindOf(".gitignore")) === "file") {
      const text = decodeFile(await this.#files.readFile(posix.join(directory, ".gitignore")));
      found.rules.add(posix.relative(found.top, directory), text);
      this.#hasRules = true;
    }
    this.#rulesByDirectory.set(directory, found);
    return found;
  }

  #newRules(top: string, isRepository: boolean): Rules {
    let tracked: ReturnType<Rules["tracked"]> | undefined;
    const list = async () => (isRepository ? this.#listTracked(top) : undefined);
    let ignored: ReturnType<Rules["ignored"]> | undefined;
    return {
      top,
      rules: new GitIgnore("", { hasDefaults: false }),
      tracked: () => (tracked ??= list()),
      ignored: () => (ignored ??= isRepository ? this.#listIgnored(top) : Promise.resolve(new Set())),
    };
  }

  async #listIgnored(top: string): Promise<Set<string>> {
    try {
      const paths = (await this.#files.listIgnored?.(top)) ?? [];
      // A rule that ignores the entire project says nothing about its files.
      return new Set(paths.filter((path) => !`${this.#project}/`.startsWith(posix.join(top, path, "/"))));
    } catch (error) {
      this.gitProblem ??= describeError(error).split("\n")[0];
      return new Set();
    }
  }

  async #listTracked(top: string): Promise<Set<string> | undefined> {
    try {
      const files = await this.#files.listTracked?.(top);
      if (files === undefined) return undefined;
      const tracked = new Set<string>();
      for (const file of files)
        for (let path = file; path !== "." && !tracked.has(path); path = posix.dirname(path)) tracked.add(path);
      return tracked;
    } catch (error) {
      this.gitProblem = describeError(error).split("\n")[0];
      return undefined;
    }
  }
}
