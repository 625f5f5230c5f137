/** Gives an invited user's deploy the app's own version of each mounted file that is not code. See DESIGN.md. */

import { posix } from "node:path";
import type { LocalDirectories, LocalFile, MountSource } from "../../apps/compose/service/context.ts";
import { placeholderFilePattern } from "../../apps/compose/volumes/binds.ts";
import { isWithin } from "../../wherry_api/storage/host_paths.ts";
import { checkoutOf } from "../builds/checkout.ts";
import { isUsedByBuild } from "../builds/untracked_files.ts";
import type { Cli } from "../cli.ts";
import { localDirectories, readLocalFiles } from "../compose/files.ts";
import { withFailure } from "../errors.ts";
import { printable } from "../output/table.ts";
import { absolutePath } from "../path.ts";
import { acceptsHazards, ask, canAskAboutHazards } from "../settings/hazard_prompt.ts";
import { shellQuote } from "../ssh.ts";
import { byPath, DeployedFiles, type DeployedInput, filesOf, linksLoss, unreadLoss } from "./deployed_files.ts";
import type { LiveFile, ServiceMount } from "./live_files.ts";

const replacePrefix = "replace:";
const copyPrefix = "copy:";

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
 * is a directory, and `detached` a file, that the app can write on the server. `dropped` and `left` are files that only
 * the server has, although Git does not ignore them: a copy lacks the former, and the latter stay in place.
 */
type Outcome = "kept" | "withheld" | "replaced" | "omitted" | "added" | "data" | "detached" | "dropped" | "left";

const isContent = (path: string) => !placeholderFilePattern.test(path);
const maxNames = 10;

export class KeptMounts implements LocalDirectories {
  readonly nodeName: LocalDirectories["nodeName"];
  readonly #cli: Cli;
  readonly #input: MountsInput;
  readonly #own: LocalDirectories;
  readonly #deployed: DeployedFiles;
  /** A deploy converts its files several times, and decides once. */
  readonly #answers = new Map<string, Promise<MountSource | undefined>>();
  readonly #outcomes = new Map<string, Outcome>();
  /** The directories that stay on the server although their files could not be read, and why. */
  readonly #unchecked = new Map<string, string>();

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
    const hasCode = all.some((path) => !unversioned.has(path) && isContent(path));
    // Docker has created a directory that the server lacked at the last deploy.
    const current = stored ?? (onServer && ({ kind: "directory", files: "tooLarge" } as const));
    const kept = current && { ...current, keptAs: onServer ?? ("copy" as const) };
    const versions = { source, mounts, own, stored, kept };
    if (!hasCode && onServer && kept?.kind === "directory" && mounts.some(({ isWritable }) => isWritable)) {
      if (own.some(isContent)) this.#outcomes.set(source, "data");
      return kept;
    }
    if (!hasCode && (!isDirectory || (await ignored.coversAllOf(source)))) return this.#choose(versions, isDirectory);
    const isMixed = isDirectory && (hasCode || unversioned.size > 0 || onServer !== undefined);
    return isMixed ? this.#mix(versions, hasCode) : this.#own.read(source);
  }

  /** Decides about a file or a directory that is ignored as a whole. */
  async #choose({ source, mounts, own, stored, kept }: Versions, isDirectory: boolean) {
    const hasCopy = own.some(isContent);
    if (stored === undefined && mounts.length === 0) {
      if (hasCopy) this.#outcomes.set(source, "added");
      return this.#own.read(source);
    }
    const { live } = hasCopy && isDirectory ? await this.#deployed.readOnServer(source) : {};
    const isWritable = mounts.some((one) => one.isWritable);
    const isLargeData = hasCopy && isWritable && (await readLocalFiles(this.#cli, source)) === "tooLarge";
    if (!hasCopy || isLargeData || !(await this.#findDifference(source, own, live ?? filesOf(stored)))) {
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
  async #mix({ source, mounts, own, stored, kept }: Versions, hasCode: boolean) {
    const { live, cause } = hasCode || own.some(isContent) ? await this.#deployed.readOnServer(source) : {};
    const theirs = live ?? filesOf(stored);
    const ignored = await this.#ignoredAmong(source, [...own, ...theirs.map(({ path }) => path)]);
    const { files, links, outcomes } = await this.#merge(source, theirs, own, ignored);
    for (const [path, outcome] of outcomes)
      if (outcome === "replaced" || outcome === "withheld" || !this.#outcomes.has(path))
        this.#outcomes.set(path, outcome);
    const copy = { kind: "directory", files, keptAs: "copy" } as const;
    const replaces = [...outcomes.values()].includes("replaced");
    const isUnknown = live === undefined && stored?.files === "tooLarge";
    if (typeof kept?.keptAs !== "object") {
      if (isUnknown && files !== "tooLarge" && !files.some(({ path }) => isContent(path))) return kept;
      return outcomes.size === 0 ? this.#own.read(source) : copy;
    }

    const isCode = (path: string) =>
      !ignored.has(path) &&
      isContent(path) &&
      !/(^|\/)\.git(\/|$)/.test(path) &&
      !this.#deployed.isHidden(source, path);
    const ownCode = own.filter(isCode);
    const theirCode = theirs.filter(({ path, bytes }) => bytes && isCode(path));
    const known = new Set([...own, ...filesOf(stored).map(({ path }) => path)]);
    const markUnknown = (outcome: Outcome) => {
      for (const { path } of theirCode) if (!known.has(path)) this.#outcomes.set(posix.join(source, path), outcome);
    };
    const wantsCopy = this.#isAllowed(source) || this.#allowed(copyPrefix).includes(source);
    // The app may have written the files that only the server has.
    const mayBeData = !wantsCopy && mounts.some(({ isWritable }) => isWritable);
    const compared = mayBeData ? theirCode.filter(({ path }) => known.has(path)) : theirCode;
    const difference = hasCode && !isUnknown ? await this.#findDifference(source, ownCode, compared) : undefined;
    if (!replaces && difference === undefined && !(wantsCopy && cause !== undefined)) {
      if (hasCode && cause !== undefined) this.#unchecked.set(source, cause);
      if (hasCode) markUnknown("left");
      return kept;
    }
    if (files === "tooLarge") throw await this.#tooLargeError(source, difference, mounts);
    if (this.#isAllowed(source)) this.#outcomes.set(source, "replaced");
    else if (cause === undefined) await this.#acceptLoss(source, linksLoss(links.map(this.#nameOf)));
    else if (await this.#input.ignored.hasRulesFor([source])) await this.#acceptLoss(source, unreadLoss(cause, stored));
    markUnknown("dropped");
    return copy;
  }

  async #tooLargeError(
    source: string,
    difference: string | undefined,
    [mount]: readonly ServiceMount[],
  ): Promise<Error> {
    const name = this.#nameOf(source);
    const differs = difference === undefined ? "" : `your ${this.#nameOf(difference)} differs from the server's, and `;
    const fits = (await readLocalFiles(this.#cli, source)) !== "tooLarge";
    const replace = fits
      ? `. To deploy only your files, without the app's ignored ones, add ${this.#flagFor(source)}`
      : "";
    // A volume around the mount would hide the files that the image has there.
    const isCovered = this.#input.mounts.some(
      ({ service, path }) => service === mount?.service && mount.path.startsWith(`${path}/`),
    );
    const build = isCovered
      ? ""
      : `. Or remove the mount, and build the files into the image with "COPY ${name} ${mount?.path}"`;
    return new Error(
      printable(
        `nothing was changed, because ${differs}${name}, which ${this.#input.app} mounts from the server, is too large to deploy as a copy (over 150 kB or 500 files). Have the same change made on the server, such as with git pull, and deploy again${build}${replace}`,
      ),
    );
  }

  /** Returns the app's files for a new mount of `source`. */
  async #readCurrent(source: string, stored: MountSource | undefined, isFile: boolean) {
    if (this.#isAllowed(source)) return stored;
    const { current, loss } = await this.#deployed.readCurrent(source, stored, isFile);
    await this.#acceptLoss(source, loss);
    return current;
  }

  /** Throws if a copy of `source` may lack some of the app's files, unless the user accepts that. */
  async #acceptLoss(source: string, loss: string | undefined): Promise<void> {
    if (loss === undefined || this.#allowed(copyPrefix).includes(source)) return;
    const text = printable(`${this.#nameOf(source)} would become a copy of the server's files, which ${loss}`);
    const flag = printable(this.#flagFor(source, copyPrefix));
    if (await acceptsHazards(this.#cli, [{ id: flag, text }])) return;
    const cause = `nothing was changed, because ${text}. To keep the server's files, deploy there`;
    const flags = ["--allow", copyPrefix + this.#nameOf(source)];
    throw withFailure(new Error(`${cause}. To go ahead anyway, add: ${flag}`), { code: "Hazard", cause, flags });
  }

  /** Returns a file in which the deployer's `paths` differ from `theirs`. Like Git, it ignores most of the mode. */
  async #findDifference(source: string, paths: readonly string[], theirs: readonly LiveFile[]) {
    const own = new Set(paths);
    const theirFiles = new Map(theirs.map((file) => [file.path, file]));
    for (const path of new Set([...own, ...theirFiles.keys()].filter(isContent))) {
      const file = posix.join(source, path);
      const { mode = 0, bytes } = theirFiles.get(path) ?? {};
      if (!own.has(path) || bytes === undefined) return file;
      for await (const mine of checkoutOf(this.#cli).walk(file)) {
        if (mine.size !== bytes.length || ((mine.mode ^ mode) & 0o100) !== 0) return file;
        if (!Buffer.concat(await Array.fromAsync(mine.read())).equals(bytes)) return file;
      }
    }
    return undefined;
  }

  async #ignoredAmong(source: string, paths: readonly string[]): Promise<Set<string>> {
    const found = new Set<string>();
    for (const path of paths) if (await this.#input.ignored.has(posix.join(source, path))) found.add(path);
    return found;
  }

  /** Returns the deployer's code in the directory `source`, with the chosen version of each ignored file. */
  async #merge(source: string, all: readonly LiveFile[], own: readonly string[], ignored: ReadonlySet<string>) {
    const kept = [] as LiveFile[];
    const skipped = new Set<string>();
    const outcomes = new Map<string, Outcome>();
    const ownPaths = new Set(own);
    const theirFiles = new Map(all.map((file) => [file.path, file]));
    for (const [unit, paths] of await this.#unitsOf(source, own, ignored)) {
      const mine = paths.filter((path) => ownPaths.has(path));
      const theirs = paths.flatMap((path) => theirFiles.get(path) ?? []);
      const named = posix.join(source, unit);
      const isDirectory = !ignored.has(unit);
      const differs = (await this.#findDifference(source, mine, theirs)) !== undefined;
      const isOffered = differs && mine.some(isContent);
      const isAsked = isDirectory && theirs.length > 0;
      const replacesAll =
        isOffered && (this.#input.isJob || this.#isAllowed(named) || (isAsked && (await this.#asks(named))));
      const replaces = (path: string) => replacesAll || (differs && this.#isAllowed(posix.join(source, path)));
      for (const path of paths) if (!replaces(path)) skipped.add(path);
      for (const file of theirs) if (!replaces(file.path)) kept.push(file);
      const unreplaced = isOffered && isAsked ? "withheld" : theirs.length > 0 ? "kept" : "omitted";
      outcomes.set(named, paths.some(replaces) ? "replaced" : unreplaced);
    }
    const links = kept.flatMap(({ path, bytes }) => (bytes === undefined ? posix.join(source, path) : []));
    const others = kept.flatMap(({ bytes, ...file }): LocalFile[] => (bytes === undefined ? [] : [{ ...file, bytes }]));
    const files = own.length === 0 ? others : await readLocalFiles(this.#cli, source, skipped, others);
    return { files: files === "tooLarge" ? files : files.toSorted(byPath), links, outcomes } as const;
  }

  /** Groups the ignored paths by what is kept or replaced as one: a directory that is ignored as a whole, or a file. */
  async #unitsOf(source: string, own: readonly string[], ignored: ReadonlySet<string>) {
    const code = own.filter((path) => !ignored.has(path) && isContent(path));
    const isWhole = async (directory: string) =>
      directory !== "." &&
      (await this.#input.ignored.coversAllOf(posix.join(source, directory))) &&
      !code.some((path) => path.startsWith(`${directory}/`));
    const units = new Map<string, string[]>();
    for (const path of ignored) {
      let unit = path;
      while (await isWhole(posix.dirname(unit))) unit = posix.dirname(unit);
      const paths = units.get(unit) ?? [];
      paths.push(path);
      units.set(unit, paths);
    }
    return units;
  }

  async #listOwn(source: string, isDirectory: boolean): Promise<string[]> {
    if (!isDirectory) return [""];
    const paths: string[] = [];
    for await (const { type, path } of checkoutOf(this.#cli).walk(source)) if (type === "file") paths.push(path);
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
    const built = this.#input.allow.flatMap((id) =>
      id.startsWith(replacePrefix) && isUsedByBuild(this.#cli, id)
        ? absolutePath(this.#input.directory, id.slice(replacePrefix.length))
        : [],
    );
    const unused = this.#allowed(replacePrefix).filter(
      (one) => ![...this.#outcomes.keys(), ...built].some((to) => isWithin(to, one) || isWithin(one, to)),
    );
    const shortNote = (paths: readonly string[], text: (names: string) => string) =>
      note(paths.slice(0, maxNames), (names) =>
        text(paths.length > maxNames ? `${names} and ${paths.length - maxNames} more` : names),
      );
    return [
      ...[...this.#unchecked].map(
        ([path, cause]) =>
          `your ${this.#nameOf(path)} is not deployed: ${app} keeps the one on the server, which may differ and cannot be read (${cause}). To deploy yours as a copy, which may lack the server's ignored files, add ${this.#flagFor(path, copyPrefix)}`,
      ),
      ...shortNote(
        pathsOf("dropped"),
        (names) => `${app} will no longer see the server's ${names}, which this checkout lacks`,
      ),
      ...shortNote(
        pathsOf("left"),
        (names) =>
          `${app} keeps ${names} on the server, which this checkout lacks, because the app may have written it`,
      ),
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
        (names) =>
          `--allow replaces nothing at ${names}, because no file that Git ignores is mounted or built in there`,
      ),
      ...(ignored.gitProblem && pathsOf("kept", "withheld", "omitted").length > 0
        ? [
            `a file that .gitignore names is kept even if it is tracked, because Git did not answer: ${ignored.gitProblem}`,
          ]
        : []),
    ];
  }
}
