/** Tells a checkout's own files from its code: a `.gitignore` names them, and Git does not track them. */
import { posix } from "node:path";
import { GitIgnore } from "../../apps/builds/context/gitignore.ts";
import { describeError } from "../../env/log.ts";
import { diskBuildFiles } from "../builds/disk_files.ts";
import { listTracked } from "../builds/tracked_files.ts";
import type { Cli } from "../cli.ts";

interface Rules {
  /** The root of the repository, or "/" outside of one. */
  readonly top: string;
  readonly rules: GitIgnore;
  readonly tracked: () => Promise<ReadonlySet<string>>;
}

/** Paths are absolute, and need not exist. */
export class IgnoredFiles {
  /** Why Git could not list a repository's files. They then count as untracked, so production's are kept. */
  gitProblem: string | undefined;
  readonly #cli: Cli;
  readonly #project: string;
  readonly #rulesByDirectory = new Map<string, Rules>();
  #hasRules = false;

  constructor(cli: Cli, project: string) {
    this.#cli = cli;
    this.#project = project;
  }

  async has(file: string): Promise<boolean> {
    const { top, rules, tracked } = await this.#rulesIn(posix.dirname(file));
    const path = posix.relative(top, file);
    return rules.excludes(path) && !(await tracked()).has(path);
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
    const files = diskBuildFiles(this.#cli);
    // The directory may be a file here, or one that only a container's user can read.
    const kindOf = (name: string) => files.kindOf(posix.join(directory, name)).catch(() => undefined);
    const isRepository = (await kindOf(".git")) !== undefined;
    const outer = isRepository || directory === "/" ? undefined : await this.#rulesIn(posix.dirname(directory));
    // Rules that ignore the entire project, such as those of a home directory, say nothing about its files.
    const isForeign = directory === this.#project && outer?.rules.excludes(posix.relative(outer.top, directory), true);
    const found = outer && !isForeign ? outer : this.#newRules(directory, isRepository);
    if ((await kindOf(".gitignore")) === "file") {
      const text = Buffer.from(await files.readFile(posix.join(directory, ".gitignore"))).toString();
      found.rules.add(posix.relative(found.top, directory), text);
      this.#hasRules = true;
    }
    this.#rulesByDirectory.set(directory, found);
    return found;
  }

  #newRules(top: string, isRepository: boolean): Rules {
    let tracked: Promise<ReadonlySet<string>> | undefined;
    const list = async () => new Set(isRepository ? await this.#listTracked(top) : []);
    return { top, rules: new GitIgnore("", { hasDefaults: false }), tracked: () => (tracked ??= list()) };
  }

  async #listTracked(top: string): Promise<string[]> {
    try {
      return await listTracked(this.#cli, top);
    } catch (error) {
      this.gitProblem = describeError(error).split("\n")[0];
      return [];
    }
  }
}
