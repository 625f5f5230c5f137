/** Gives an invited user's deploy the app's own version of each mounted file that is not code. See DESIGN.md. */
import { posix } from "node:path";
import type { LocalDirectories, LocalFile, MountSource } from "../../apps/compose/context.ts";
import { digestOfFiles } from "../../apps/compose/files_as_objects.ts";
import type { Mount } from "../../apps/compose/mounts.ts";
import { placeholderFilePattern } from "../../apps/compose/volumes/binds.ts";
import { DeployError } from "../../apps/deploy/context.ts";
import { TreeFiles } from "../../apps/deploy/read/tree_files.ts";
import { type AppDefinition, toFileTree } from "../../apps/deploy/settings/definition.ts";
import { isWithin } from "../../wherry_api/storage/host_paths.ts";
import type { Cli } from "../cli.ts";
import { localDirectories, readLocalFiles } from "../compose/files.ts";
import { ask, canAskAboutHazards } from "../hazard_prompt.ts";
import { printable } from "../output/table.ts";
import { absolutePath } from "../path.ts";
import { shellQuote } from "../ssh.ts";
import type { IgnoredFiles } from "./ignored_files.ts";

export const replacePrefix = "replace:";

/** The app as it runs, and who deploys it from where. */
export interface MountsInput {
  readonly app: string;
  readonly deployed: AppDefinition;
  readonly mounts: readonly Mount[];
  readonly directory: string;
  readonly ignored: IgnoredFiles;
  readonly isJob: boolean;
  /** The env files and secret files. `withDeployedEnv` chooses between the two versions of those, and says so. */
  readonly privateFiles: readonly string[];
  /** The absolute paths of `--allow replace:PATH`. */
  readonly replaces: readonly string[];
}

/** The app's and the deployer's version of a mount's source. */
interface Versions {
  readonly source: string;
  /** The app's mounts of the source. */
  readonly mounts: readonly Mount[];
  /** The paths of the deployer's files, relative to the source. */
  readonly own: readonly string[];
  readonly stored: MountSource | undefined;
  /** What to convert so that the mounts stay as they are. */
  readonly kept: MountSource | undefined;
}

/**
 * `withheld` is a kept directory that may be a build's output. `omitted` and `added` have no deployed version. `copied`
 * is a directory that leaves the server.
 */
type Outcome = "kept" | "withheld" | "replaced" | "omitted" | "added" | "copied";

const filesOf = (source: MountSource | undefined) => (Array.isArray(source?.files) ? source.files : []);
const isSame = (a: MountSource["files"] | undefined, b: MountSource["files"] | undefined) =>
  typeof a === "object" && typeof b === "object" && digestOfFiles(a) === digestOfFiles(b);
/** The order of `LocalFiles.walk`. Another order would restart the service. */
const byPath = (a: LocalFile, b: LocalFile) => (a.path.replaceAll("/", "\0") < b.path.replaceAll("/", "\0") ? -1 : 1);

export class KeptMounts implements LocalDirectories {
  readonly nodeName: LocalDirectories["nodeName"];
  readonly #cli: Cli;
  readonly #input: MountsInput;
  readonly #own: LocalDirectories;
  /** A deploy converts its files several times, and decides once. */
  readonly #answers = new Map<string, Promise<MountSource | undefined>>();
  readonly #outcomes = new Map<string, Outcome>();

  constructor(cli: Cli, input: MountsInput) {
    this.#cli = cli;
    this.#input = input;
    this.#own = localDirectories(cli);
    this.nodeName = this.#own.nodeName;
  }

  read(source: string): Promise<MountSource | undefined> {
    const answer = this.#answers.get(source) ?? this.#decide(source);
    this.#answers.set(source, answer);
    return answer;
  }

  async #decide(source: string): Promise<MountSource | undefined> {
    const { directory, ignored } = this.#input;
    const mounts = this.#input.mounts.filter(
      ({ identity }) => identity?.type === "path" && absolutePath(directory, identity.source) === source,
    );
    const [onServer] = mounts.flatMap(({ backing }) =>
      backing.type === "hostPath" && backing.node !== undefined ? { node: backing.node, path: backing.path } : [],
    );
    const isVolume = mounts.some(({ backing, isWritable }) => backing.type === "claim" && isWritable);
    if (isVolume || (onServer?.path === source && onServer.node === (await this.nodeName())))
      return this.#own.read(source);
    const stored = await this.#readStored(source);
    const ownKind = await this.#cli.env.files.kindOf(source);
    const isDirectory = ownKind !== "file" && (stored?.kind ?? ownKind) === "directory";
    const own = ownKind === (isDirectory ? "directory" : "file") ? await this.#listOwn(source, isDirectory) : [];
    const all = isDirectory ? [...new Set([...own, ...filesOf(stored).map(({ path }) => path)])] : [""];
    const unversioned = new Set<string>();
    for (const path of all) if (await ignored.has(posix.join(source, path))) unversioned.add(path);
    const hasCode = all.some((path) => !unversioned.has(path) && !placeholderFilePattern.test(path));
    // Docker has created a directory that the server lacked at the last deploy.
    const current = stored ?? (onServer && ({ kind: "directory", files: "tooLarge" } as const));
    const kept = current && { ...current, keptAs: onServer ?? ("copy" as const) };
    const versions = { source, mounts, own, stored, kept };
    if (!hasCode && (!isDirectory || (await ignored.coversAllOf(source)))) return this.#choose(versions, isDirectory);
    return isDirectory && (hasCode || unversioned.size > 0) ? this.#mix(versions, unversioned) : this.#own.read(source);
  }

  /** Decides about a file or a directory that is ignored as a whole. */
  async #choose({ source, mounts, own, stored, kept }: Versions, isDirectory: boolean) {
    const hasCopy = own.some((path) => !placeholderFilePattern.test(path));
    if (stored === undefined && mounts.length === 0) {
      if (hasCopy) this.#outcomes.set(source, "added");
      return this.#own.read(source);
    }
    const files = hasCopy ? await readLocalFiles(this.#cli, source) : undefined;
    const isData = files === "tooLarge" && mounts.some(({ isWritable }) => isWritable);
    if (files === undefined || isData || isSame(files, stored?.files)) {
      this.#outcomes.set(source, "kept");
      return kept;
    }
    const replaces = this.#input.isJob || this.#isAllowed(source) || (isDirectory && (await this.#asks(source)));
    if (!this.#input.privateFiles.includes(source))
      this.#outcomes.set(source, replaces ? "replaced" : isDirectory ? "withheld" : "kept");
    if (!replaces) return kept;
    // The deployer's host may be a server, where the app may not mount their checkout.
    const replacement = await this.#own.read(source);
    return replacement && { ...replacement, keptAs: "copy" as const };
  }

  /** Decides about each file of a directory that has code too. */
  async #mix({ source, mounts, own, stored, kept }: Versions, unversioned: ReadonlySet<string>) {
    const files = await this.#merge(source, filesOf(stored), new Set(own), unversioned);
    const wasOnServer = typeof kept?.keptAs === "object";
    if (stored?.files === "tooLarge" && files !== "tooLarge") {
      if (files.every(({ path }) => placeholderFilePattern.test(path))) return kept;
      if (this.#isAllowed(source)) this.#outcomes.set(source, "replaced");
      // The planner protects a writable mount.
      else if (wasOnServer && !mounts.some(({ isWritable }) => isWritable))
        throw new Error(
          printable(
            `nothing was changed, because ${this.#input.app} mounts ${this.#nameOf(source)} from the server, where it has more files than yours, and too many to keep in a copy. To replace them all, add ${this.#flagFor(source)}`,
          ),
        );
    }
    if (unversioned.size === 0) return this.#own.read(source);
    if (isSame(files, stored?.files)) return kept;
    if (wasOnServer && filesOf(stored).some(({ path }) => unversioned.has(path) && !placeholderFilePattern.test(path)))
      this.#outcomes.set(source, "copied");
    return { kind: "directory", files, keptAs: "copy" } as const;
  }

  /** Returns the deployer's code in the directory `source`, with the app's version of each other file. */
  async #merge(source: string, stored: readonly LocalFile[], own: Set<string>, unversioned: ReadonlySet<string>) {
    const [kept, skipped] = [[] as LocalFile[], new Set<string>()];
    for (const path of unversioned) {
      const [file, theirs] = [posix.join(source, path), stored.find((one) => one.path === path)];
      const mine = theirs && own.has(path) ? await readLocalFiles(this.#cli, file) : undefined;
      const isUnchanged = isSame(mine, theirs && [{ ...theirs, path: "" }]);
      const replaces = !isUnchanged && (this.#isAllowed(file) || (this.#input.isJob && own.has(path)));
      if (!replaces) skipped.add(path);
      if (!replaces && theirs) kept.push(theirs);
      // An ignored subdirectory is named once.
      let named = file;
      while (posix.dirname(named) !== source && (await this.#input.ignored.coversAllOf(posix.dirname(named))))
        named = posix.dirname(named);
      const isWithheld = named !== file && own.has(path) && !isUnchanged;
      if (replaces || isWithheld) this.#outcomes.set(named, replaces ? "replaced" : "withheld");
      else if (!this.#outcomes.has(named)) this.#outcomes.set(named, theirs ? "kept" : "omitted");
    }
    const files = own.size === 0 ? kept : await readLocalFiles(this.#cli, source, skipped, kept);
    return files === "tooLarge" ? files : files.toSorted(byPath);
  }

  async #listOwn(source: string, isDirectory: boolean): Promise<string[]> {
    if (!isDirectory) return [""];
    const paths: string[] = [];
    for await (const { type, path } of this.#cli.env.files.walk(source)) if (type === "file") paths.push(path);
    return paths;
  }

  async #readStored(source: string): Promise<MountSource | undefined> {
    const { files, origin, paths: [first = ""] = [] } = this.#input.deployed;
    const tree = new TreeFiles(toFileTree(files), origin);
    const directory = origin?.directory ?? posix.join(tree.root, posix.dirname(first));
    const path = posix.join(directory, this.#nameOf(source));
    return tree.read(origin?.mounts[path] === undefined && origin?.mounts[source] ? source : path).catch((error) => {
      if (error instanceof DeployError) return undefined;
      throw error;
    });
  }

  async #asks(source: string): Promise<boolean> {
    if (!canAskAboutHazards(this.#cli)) return false;
    const question = `Git ignores ${this.#nameOf(source)}, and yours differs from the one that ${this.#input.app} runs with. Replace it with yours, such as a build's output? [y/N] `;
    return /^y(es)?$/i.test(await ask(this.#cli.env.terminal, question));
  }

  #nameOf = (path: string) => posix.relative(this.#input.directory, path) || ".";
  #isAllowed = (path: string) =>
    !this.#input.privateFiles.includes(path) && this.#input.replaces.some((one) => isWithin(path, one));

  #flagFor(path: string): string {
    const id = replacePrefix + this.#nameOf(path);
    return `--allow ${/^[\w:./@+-]+$/.test(id) ? id : shellQuote(id)}`;
  }

  /** Describes what `read` has decided so far. */
  notes(): string[] {
    const { app, ignored, replaces } = this.#input;
    const pathsOf = (...wanted: Outcome[]) =>
      [...this.#outcomes].flatMap(([path, outcome]) => (wanted.includes(outcome) ? path : []));
    const note = (paths: readonly string[], text: (names: string) => string) =>
      paths.length === 0 ? [] : [text(paths.map(this.#nameOf).join(", "))];
    const hint = (outcome: Outcome) =>
      `To deploy yours, add ${pathsOf(outcome)
        .map((path) => this.#flagFor(path))
        .join(" ")}`;
    const unused = replaces.filter(
      (one) => ![...this.#outcomes.keys()].some((to) => isWithin(to, one) || isWithin(one, to)),
    );
    return [
      ...note(pathsOf("kept"), (names) => `${app} keeps its own ${names}, which Git ignores`),
      ...note(pathsOf("withheld"), (names) => `${app} keeps its own ${names}, which Git ignores. ${hint("withheld")}`),
      ...note(
        pathsOf("omitted"),
        (names) => `${app} does not get your ${names}, which Git ignores. ${hint("omitted")}`,
      ),
      ...note(
        pathsOf("copied"),
        (names) =>
          `the ignored files in ${names} are kept as they were at the last deploy. If they were edited on the server since, deploy there again`,
      ),
      ...note(pathsOf("replaced"), (names) => `this deploy replaces the app's ${names} with this checkout's`),
      ...note(pathsOf("added"), (names) => `${app} has no ${names} yet, so it gets this checkout's, which Git ignores`),
      ...note(
        unused,
        (names) => `--allow replaces nothing at ${names}, because no file that Git ignores is mounted there`,
      ),
      ...(ignored.gitProblem && pathsOf("kept", "withheld", "omitted").length > 0
        ? [
            `a file that .gitignore names is kept even if it is tracked, because Git did not answer: ${ignored.gitProblem}`,
          ]
        : []),
    ];
  }
}
