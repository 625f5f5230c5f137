/** Gives an invited user's deploy the app's own version of each mounted file that is not code. See DESIGN.md. */
import { posix } from "node:path";
import type { LocalDirectories, LocalFile, MountSource } from "../../apps/compose/context.ts";
import { digestOfFiles } from "../../apps/compose/files_as_objects.ts";
import { placeholderFilePattern } from "../../apps/compose/volumes/binds.ts";
import { isWithin } from "../../wherry_api/storage/host_paths.ts";
import type { Cli } from "../cli.ts";
import { localDirectories, readLocalFiles } from "../compose/files.ts";
import { acceptsHazards, ask, canAskAboutHazards } from "../hazard_prompt.ts";
import { printable } from "../output/table.ts";
import { absolutePath } from "../path.ts";
import { shellQuote } from "../ssh.ts";
import { byPath, DeployedFiles, type DeployedInput, filesOf } from "./deployed_files.ts";
import type { ServiceMount } from "./live_files.ts";

const [replacePrefix, copyPrefix] = ["replace:", "copy:"];

/** Whether `KeptMounts`, and not the planner, answers to this value of `--allow`. */
export const isAboutMounts = (id: string) => id.startsWith(replacePrefix) || id.startsWith(copyPrefix);

/** The app as it runs, and who deploys it from where. */
export interface MountsInput extends DeployedInput {
  readonly app: string;
  readonly isJob: boolean;
  /** The env files and secret files. `withDeployedEnv` chooses between the two versions of those, and says so. */
  readonly privateFiles: readonly string[];
  readonly allow: readonly string[];
}

/** The app's and the deployer's version of a mount's source. */
interface Versions {
  readonly source: string;
  /** The app's mounts of the source. */
  readonly mounts: readonly ServiceMount[];
  /** The paths of the deployer's files, relative to the source. */
  readonly own: readonly string[];
  readonly stored: MountSource | undefined;
  /** What to convert so that the mounts stay as they are. */
  readonly kept: MountSource | undefined;
}

/**
 * `withheld` is a kept directory that may be a build's output. `omitted` and `added` have no deployed version. `data`
 * is a directory, and `detached` a file, that the app can write on the server.
 */
type Outcome = "kept" | "withheld" | "replaced" | "omitted" | "added" | "data" | "detached";

const isSame = (a: MountSource["files"] | undefined, b: MountSource["files"] | undefined) =>
  typeof a === "object" && typeof b === "object" && digestOfFiles(a) === digestOfFiles(b);
/** Leaves out what differs between two checkouts of one commit, such as the effect of a umask. */
const asInGit = (files: readonly LocalFile[]) =>
  files.flatMap((file) => (placeholderFilePattern.test(file.path) ? [] : { ...file, mode: file.mode & 0o100 }));

export class KeptMounts implements LocalDirectories {
  readonly nodeName: LocalDirectories["nodeName"];
  readonly #cli: Cli;
  readonly #input: MountsInput;
  readonly #own: LocalDirectories;
  readonly #deployed: DeployedFiles;
  /** A deploy converts its files several times, and decides once. */
  readonly #answers = new Map<string, Promise<MountSource | undefined>>();
  readonly #outcomes = new Map<string, Outcome>();

  constructor(cli: Cli, input: MountsInput) {
    this.#cli = cli;
    this.#input = input;
    this.#own = localDirectories(cli);
    this.#deployed = new DeployedFiles(input);
    this.nodeName = this.#own.nodeName;
  }

  read(source: string): Promise<MountSource | undefined> {
    const answer = this.#answers.get(source) ?? this.#decide(source);
    this.#answers.set(source, answer);
    return answer;
  }

  async #decide(source: string): Promise<MountSource | undefined> {
    const { ignored } = this.#input;
    const mounts = this.#deployed.mountsOf(source);
    const [onServer] = mounts.flatMap(({ backing }) =>
      backing.type === "hostPath" && backing.node !== undefined ? { node: backing.node, path: backing.path } : [],
    );
    const isVolume = mounts.some(({ backing, isWritable }) => backing.type === "claim" && isWritable);
    if (isVolume || (onServer?.path === source && onServer.node === (await this.nodeName())))
      return this.#own.read(source);
    const ownKind = await this.#cli.env.files.kindOf(source);
    let stored = await this.#deployed.readStored(source);
    const isFile = (ownKind ?? stored?.kind) === "file";
    if (this.#deployed.isNew(source) && (!isFile || (await ignored.has(source))))
      stored = await this.#readCurrent(source, stored, isFile);
    const isDirectory = ownKind !== "file" && (stored?.kind ?? ownKind) === "directory";
    const own = ownKind === (isDirectory ? "directory" : "file") ? await this.#listOwn(source, isDirectory) : [];
    const all = isDirectory ? [...own, ...filesOf(stored).map(({ path }) => path)] : [""];
    const unversioned = await this.#ignoredAmong(source, all);
    const hasCode = all.some((path) => !unversioned.has(path) && !placeholderFilePattern.test(path));
    // Docker has created a directory that the server lacked at the last deploy.
    const current = stored ?? (onServer && ({ kind: "directory", files: "tooLarge" } as const));
    const kept = current && { ...current, keptAs: onServer ?? ("copy" as const) };
    const versions = { source, mounts, own, stored, kept };
    if (!hasCode && onServer && kept?.kind === "directory" && mounts.some(({ isWritable }) => isWritable)) {
      if (own.some((path) => !placeholderFilePattern.test(path))) this.#outcomes.set(source, "data");
      return kept;
    }
    if (!hasCode && (!isDirectory || (await ignored.coversAllOf(source)))) return this.#choose(versions, isDirectory);
    const isMixed = isDirectory && (hasCode || unversioned.size > 0 || onServer !== undefined);
    return isMixed ? this.#mix(versions) : this.#own.read(source);
  }

  /** Decides about a file or a directory that is ignored as a whole. */
  async #choose({ source, mounts, own, stored, kept }: Versions, isDirectory: boolean) {
    const hasCopy = own.some((path) => !placeholderFilePattern.test(path));
    if (stored === undefined && mounts.length === 0) {
      if (hasCopy) this.#outcomes.set(source, "added");
      return this.#own.read(source);
    }
    const files = hasCopy ? await readLocalFiles(this.#cli, source) : undefined;
    const isWritable = mounts.some((one) => one.isWritable);
    if (files === undefined || (files === "tooLarge" && isWritable) || isSame(files, stored?.files)) {
      this.#outcomes.set(source, "kept");
      return kept;
    }
    const replaces = this.#input.isJob || this.#isAllowed(source) || (isDirectory && (await this.#asks(source)));
    const replaced = isWritable && typeof kept?.keptAs === "object" ? "detached" : "replaced";
    if (!this.#input.privateFiles.includes(source))
      this.#outcomes.set(source, replaces ? replaced : isDirectory ? "withheld" : "kept");
    if (!replaces) return kept;
    // The deployer's host may be a server, where the app may not mount their checkout.
    const replacement = await this.#own.read(source);
    return replacement && { ...replacement, keptAs: "copy" as const };
  }

  /** Decides about each file of a directory that has code too. */
  async #mix({ source, mounts, own, stored, kept }: Versions) {
    let merged = await this.#merge(source, filesOf(stored), new Set(own));
    const wasOnServer = typeof kept?.keptAs === "object";
    const isWritable = mounts.some((one) => one.isWritable);
    const isComparable = wasOnServer && stored?.files !== "tooLarge" && merged.files !== "tooLarge";
    const staysInPlace = isComparable && isSame(asInGit(filesOf(merged)), asInGit(filesOf(stored)));
    if (isComparable && !staysInPlace && !isWritable)
      merged = await this.#merge(source, filesOf(await this.#readCurrent(source, stored, false)), new Set(own));
    const { files, outcomes } = merged;
    for (const [path, outcome] of outcomes)
      if (outcome === "replaced" || outcome === "withheld" || !this.#outcomes.has(path))
        this.#outcomes.set(path, outcome);
    if (staysInPlace) return kept;
    if (stored?.files === "tooLarge" && files !== "tooLarge") {
      if (files.every(({ path }) => placeholderFilePattern.test(path))) return kept;
      if (this.#isAllowed(source)) this.#outcomes.set(source, "replaced");
      // The planner protects a writable mount.
      else if (wasOnServer && !isWritable)
        throw new Error(
          printable(
            `nothing was changed, because ${this.#input.app} mounts ${this.#nameOf(source)} from the server, where it has more files than yours, and too many to keep in a copy. To replace them all, add ${this.#flagFor(source)}`,
          ),
        );
    }
    if (outcomes.size === 0) return this.#own.read(source);
    return { kind: "directory", files, keptAs: "copy" } as const;
  }

  /** Returns the app's files for a copy of `source`. Throws if it may lack some, unless the user accepts that. */
  async #readCurrent(source: string, stored: MountSource | undefined, isFile: boolean) {
    if (this.#isAllowed(source)) return stored;
    const { current, loss } = await this.#deployed.readCurrent(source, stored, isFile);
    if (loss === undefined || this.#allowed(copyPrefix).includes(source)) return current;
    const text = printable(`${this.#nameOf(source)} would become a copy of the server's files, which ${loss}`);
    const flag = printable(this.#flagFor(source, copyPrefix));
    if (await acceptsHazards(this.#cli, [{ id: flag, text }])) return current;
    throw new Error(
      `nothing was changed, because ${text}. To keep the server's files, deploy there. To go ahead anyway, add: ${flag}`,
    );
  }

  async #ignoredAmong(source: string, paths: readonly string[]): Promise<Set<string>> {
    const found = new Set<string>();
    for (const path of paths) if (await this.#input.ignored.has(posix.join(source, path))) found.add(path);
    return found;
  }

  /** Returns the deployer's code in the directory `source`, with the app's version of each other file. */
  async #merge(source: string, stored: readonly LocalFile[], own: Set<string>) {
    const [kept, skipped, outcomes] = [[] as LocalFile[], new Set<string>(), new Map<string, Outcome>()];
    for (const path of await this.#ignoredAmong(source, [...own, ...stored.map((one) => one.path)])) {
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
      if (replaces || isWithheld) outcomes.set(named, replaces ? "replaced" : "withheld");
      else if (!outcomes.has(named)) outcomes.set(named, theirs ? "kept" : "omitted");
    }
    const files = own.size === 0 ? kept : await readLocalFiles(this.#cli, source, skipped, kept);
    return { kind: "directory", files: files === "tooLarge" ? files : files.toSorted(byPath), outcomes } as const;
  }

  async #listOwn(source: string, isDirectory: boolean): Promise<string[]> {
    if (!isDirectory) return [""];
    const paths: string[] = [];
    for await (const { type, path } of this.#cli.env.files.walk(source)) if (type === "file") paths.push(path);
    return paths;
  }

  async #asks(source: string): Promise<boolean> {
    if (!canAskAboutHazards(this.#cli)) return false;
    const question = `Git ignores ${this.#nameOf(source)}, and yours differs from the one that ${this.#input.app} runs with. Replace it with yours, such as a build's output? [y/N] `;
    return /^y(es)?$/i.test(await ask(this.#cli.env.terminal, question));
  }

  #nameOf = (path: string) => posix.relative(this.#input.directory, path) || ".";
  #isAllowed = (path: string) =>
    !this.#input.privateFiles.includes(path) && this.#allowed(replacePrefix).some((one) => isWithin(path, one));
  #allowed = (prefix: string) =>
    this.#input.allow.flatMap((id) =>
      id.startsWith(prefix) ? absolutePath(this.#input.directory, id.slice(prefix.length)) : [],
    );

  #flagFor(path: string, prefix = replacePrefix): string {
    const id = prefix + this.#nameOf(path);
    return `--allow ${/^[\w:./@+-]+$/.test(id) ? id : shellQuote(id)}`;
  }

  /** Describes what `read` has decided so far. */
  notes(): string[] {
    const { app, ignored } = this.#input;
    const pathsOf = (...wanted: Outcome[]) =>
      [...this.#outcomes].flatMap(([path, outcome]) => (wanted.includes(outcome) ? path : []));
    const note = (paths: readonly string[], text: (names: string) => string) =>
      paths.length === 0 ? [] : [text(paths.map(this.#nameOf).join(", "))];
    const hint = (outcome: Outcome) =>
      `To deploy yours, add ${pathsOf(outcome)
        .map((path) => this.#flagFor(path))
        .join(" ")}`;
    const unused = this.#allowed(replacePrefix).filter(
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
        pathsOf("data"),
        (names) => `${app} keeps its data in ${names} on the server, so this checkout's files there are not deployed`,
      ),
      ...note(
        pathsOf("detached"),
        (names) =>
          `${app} can write to its ${names} on the server. If this deploy goes ahead, a read-only copy of this checkout's replaces it. To keep the app's, deploy without yours`,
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
