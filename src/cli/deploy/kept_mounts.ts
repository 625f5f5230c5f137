/**
 * Gives an invited user's deploy the app's own version of each mounted file that is not code. This file gathers the
 * facts and carries out the decisions, which `mounts/rules.ts` makes. See DESIGN.md.
 */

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
import { acceptsHazards, ask, canAskAboutHazards } from "../settings/hazard_prompt.ts";
import { byPath, DeployedFiles, type DeployedInput, filesOf, linksLoss, unreadLoss } from "./deployed_files.ts";
import type { LiveFile, ServiceMount } from "./live_files.ts";
import { allowedPaths, allowFlag, allowId, type Consent, nameIn } from "./mounts/allow_flags.ts";
import { mountNotes } from "./mounts/notes.ts";
import {
  classifySource,
  decideEntry,
  decideIgnored,
  decideMixed,
  type MixedDecision,
  type Outcome,
} from "./mounts/rules.ts";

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
  readonly isDirectory: boolean;
  /** The app's mounts of the source. */
  readonly mounts: readonly ServiceMount[];
  /** Whether one of those mounts is writable. */
  readonly isWritable: boolean;
  /** Whether the app mounts the source from a path on the server. */
  readonly isOnServer: boolean;
  /** The paths of the deployer's files, relative to the source. */
  readonly own: readonly string[];
  readonly stored: MountSource | undefined;
  /** What to convert so that the mounts stay as they are. */
  readonly kept: MountSource | undefined;
}

/** A path on a server. */
interface ServerPath {
  readonly node: string;
  readonly path: string;
}

/** The deployer's code in a directory, with the chosen version of each ignored entry. */
interface MergedCopy {
  readonly files: MountSource["files"];
  /** The app's links, which a copy cannot hold. */
  readonly links: readonly string[];
  /** The outcome of each ignored entry. */
  readonly outcomes: ReadonlyMap<string, Outcome>;
}

const isContent = (path: string) => !placeholderFilePattern.test(path);
const pathsOf = (files: readonly { readonly path: string }[]) => files.map(({ path }) => path);

function serverPathOf(mounts: readonly ServiceMount[]): ServerPath | undefined {
  for (const { backing } of mounts)
    if (backing.type === "hostPath" && backing.node !== undefined) return { node: backing.node, path: backing.path };
  return undefined;
}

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
    if (await this.#isAsForOwner(source)) return this.#own.read(source);
    const versions = await this.#readVersions(source);
    const { isDirectory, isOnServer, own, stored, kept } = versions;
    const paths = isDirectory ? [...own, ...pathsOf(filesOf(stored))] : [""];
    const ignored = await this.#ignoredAmong(source, paths);
    const hasCode = paths.some((path) => !ignored.has(path) && isContent(path));
    const type = classifySource({
      isDirectory,
      isOnServer,
      hasCode,
      hasIgnoredFiles: ignored.size > 0,
      isIgnoredAsWhole: isDirectory && !hasCode && (await this.#input.ignored.coversAllOf(source)),
      isWritableDirectoryOnServer: isOnServer && versions.isWritable && kept?.kind === "directory",
    });
    switch (type) {
      case "code":
        return this.#own.read(source);
      case "data":
        if (own.some(isContent)) this.#outcomes.set(source, "data");
        return kept;
      case "ignored":
        return this.#readIgnored(versions);
      case "mixed":
        return this.#readMixed(versions, hasCode);
    }
  }

  /** Whether the source has become a volume, or is the server's file itself. It then has only one version. */
  async #isAsForOwner(source: string): Promise<boolean> {
    const mounts = this.#deployed.mountsOf(source);
    if (mounts.some(({ backing, isWritable }) => backing.type === "claim" && isWritable)) return true;
    const onServer = serverPathOf(mounts);
    return onServer?.path === source && onServer.node === (await this.nodeName());
  }

  async #readVersions(source: string): Promise<Versions> {
    const mounts = this.#deployed.mountsOf(source);
    const onServer = serverPathOf(mounts);
    const ownKind = await this.#cli.env.files.kindOf(source);
    let stored = await this.#deployed.readStored(source);
    const isFile = (ownKind ?? stored?.kind) === "file";
    if (this.#deployed.isNew(source) && (!isFile || (await this.#input.ignored.has(source))))
      stored = await this.#readCurrent(source, stored, isFile);
    const isDirectory = ownKind !== "file" && (stored?.kind ?? ownKind) === "directory";
    const kind = isDirectory ? "directory" : "file";
    // Docker has created a directory that the server lacked at the last deploy.
    const current = stored ?? (onServer && ({ kind: "directory", files: "tooLarge" } as const));
    return {
      source,
      isDirectory,
      mounts,
      isWritable: mounts.some(({ isWritable }) => isWritable),
      isOnServer: onServer !== undefined,
      own: ownKind === kind ? await this.#listOwn(source, isDirectory) : [],
      stored,
      kept: current && { ...current, keptAs: onServer ?? "copy" },
    };
  }

  async #readIgnored(versions: Versions): Promise<MountSource | undefined> {
    const { source, isDirectory } = versions;
    const isNew = versions.stored === undefined && versions.mounts.length === 0;
    const hasOwnFiles = versions.own.some(isContent);
    const differs = !isNew && hasOwnFiles && (await this.#differsAsWhole(versions));
    const { use, outcome } = decideIgnored({
      isDirectory,
      isNew,
      hasOwnFiles,
      differs,
      wantsOwn: differs && (await this.#wantsOwn(source, { mayAsk: isDirectory })),
      isPrivate: this.#input.privateFiles.includes(source),
      isWritableOnServer: versions.isWritable && versions.isOnServer,
    });
    if (outcome !== undefined) this.#outcomes.set(source, outcome);
    if (use === "kept") return versions.kept;
    const own = await this.#own.read(source);
    // The deployer's host may be a server, where the app may not mount their checkout.
    return use === "ownCopy" ? own && { ...own, keptAs: "copy" } : own;
  }

  async #differsAsWhole({ source, isDirectory, isWritable, own, stored }: Versions): Promise<boolean> {
    const { live } = isDirectory ? await this.#deployed.readOnServer(source) : {};
    // The deployer's large and writable files are their own data, and no version of the app's.
    if (isWritable && (await readLocalFiles(this.#cli, source)) === "tooLarge") return false;
    return (await this.#findDifference(source, own, live ?? filesOf(stored))) !== undefined;
  }

  async #readMixed(versions: Versions, hasCode: boolean): Promise<MountSource | undefined> {
    const { source, isOnServer, own, stored } = versions;
    const { live, cause } = hasCode || own.some(isContent) ? await this.#deployed.readOnServer(source) : {};
    const deployed = live ?? filesOf(stored);
    const ignored = await this.#ignoredAmong(source, [...own, ...pathsOf(deployed)]);
    const copy = await this.#merge(source, deployed, own, ignored);
    const isUnreadable = cause !== undefined;
    const isUnknown = live === undefined && stored?.files === "tooLarge";
    const { difference, serverOnly } = isOnServer
      ? await this.#compareCode(versions, deployed, ignored, hasCode && !isUnknown)
      : { serverOnly: [] };
    const replacesEntry = [...copy.outcomes.values()].includes("replaced");
    const decision = decideMixed({
      isOnServer,
      hasCode,
      hasIgnoredFiles: copy.outcomes.size > 0,
      hasIgnoreRules: isUnreadable && (await this.#input.ignored.hasRulesFor([source])),
      isUnreadable,
      isUnknown,
      needsCopy: replacesEntry || difference !== undefined || (isUnreadable && this.#wantsCopy(source)),
      isCopyEmpty: copy.files !== "tooLarge" && !pathsOf(copy.files).some(isContent),
      isCopyTooLarge: copy.files === "tooLarge",
      isReplaceAllowed: this.#isReplaceAllowed(source),
    });

    if (decision.use === "refusal") throw await this.#tooLargeError(source, difference, versions.mounts);
    if (decision.loss === "links") await this.#acceptLoss(source, linksLoss(copy.links.map(this.#nameOf)));
    if (decision.loss === "unreadFiles") await this.#acceptLoss(source, unreadLoss(cause ?? "", stored));
    if (decision.isUnchecked) this.#unchecked.set(source, cause ?? "");
    this.#recordMixed(source, decision, copy, serverOnly);
    if (decision.use === "kept") return versions.kept;
    if (decision.use === "own") return this.#own.read(source);
    return { kind: "directory", files: copy.files, keptAs: "copy" };
  }

  #recordMixed(source: string, decision: MixedDecision, copy: MergedCopy, serverOnly: readonly string[]): void {
    // Another mount may have the same entry. What needs the deployer's attention outranks that mount's outcome.
    for (const [path, outcome] of copy.outcomes)
      if (outcome === "replaced" || outcome === "withheld" || !this.#outcomes.has(path))
        this.#outcomes.set(path, outcome);
    if (decision.outcome !== undefined) this.#outcomes.set(source, decision.outcome);
    if (decision.serverOnly === undefined) return;
    for (const path of serverOnly) this.#outcomes.set(posix.join(source, path), decision.serverOnly);
  }

  /** Returns a file in which the deployer's code differs from the server's, and the code that only the server has. */
  async #compareCode(
    { source, isWritable, own, stored }: Versions,
    deployed: readonly LiveFile[],
    ignored: ReadonlySet<string>,
    isComparable: boolean,
  ): Promise<{ difference?: string | undefined; serverOnly: readonly string[] }> {
    const isCode = (path: string) =>
      !ignored.has(path) &&
      isContent(path) &&
      !/(^|\/)\.git(\/|$)/.test(path) &&
      !this.#deployed.isHidden(source, path);
    const deployedCode = deployed.filter(({ path, bytes }) => bytes && isCode(path));
    const known = new Set([...own, ...pathsOf(filesOf(stored))]);
    const serverOnly = pathsOf(deployedCode).filter((path) => !known.has(path));
    if (!isComparable) return { serverOnly };
    // The app may have written the files that only the server has.
    const mayBeData = isWritable && !this.#wantsCopy(source);
    const compared = mayBeData ? deployedCode.filter(({ path }) => known.has(path)) : deployedCode;
    return { difference: await this.#findDifference(source, own.filter(isCode), compared), serverOnly };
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
      ? `. To deploy only your files, without the app's ignored ones, add ${allowFlag(this.#input.directory, source, "replace")}`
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
    if (this.#isReplaceAllowed(source)) return stored;
    const { current, loss } = await this.#deployed.readCurrent(source, stored, isFile);
    await this.#acceptLoss(source, loss);
    return current;
  }

  /** Throws if a copy of `source` may lack some of the app's files, unless the user accepts that. */
  async #acceptLoss(source: string, loss: string | undefined): Promise<void> {
    if (loss === undefined || this.#allowed("copy").includes(source)) return;
    const text = printable(`${this.#nameOf(source)} would become a copy of the server's files, which ${loss}`);
    const flag = printable(allowFlag(this.#input.directory, source, "copy"));
    if (await acceptsHazards(this.#cli, [{ id: flag, text }])) return;
    const cause = `nothing was changed, because ${text}. To keep the server's files, deploy there`;
    const flags = ["--allow", allowId(this.#input.directory, source, "copy")];
    throw withFailure(new Error(`${cause}. To go ahead anyway, add: ${flag}`), { code: "Hazard", cause, flags });
  }

  /** Returns a file in which the deployer's `paths` differ from `deployed`. Like Git, it ignores most of the mode. */
  async #findDifference(source: string, paths: readonly string[], deployed: readonly LiveFile[]) {
    const own = new Set(paths);
    const deployedByPath = new Map(deployed.map((file) => [file.path, file]));
    for (const path of new Set([...own, ...deployedByPath.keys()].filter(isContent))) {
      const file = posix.join(source, path);
      const { mode = 0, bytes } = deployedByPath.get(path) ?? {};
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

  async #merge(
    source: string,
    deployed: readonly LiveFile[],
    own: readonly string[],
    ignored: ReadonlySet<string>,
  ): Promise<MergedCopy> {
    const ownPaths = new Set(own);
    const deployedByPath = new Map(deployed.map((file) => [file.path, file]));
    const outcomes = new Map<string, Outcome>();
    const unreplaced = new Set<string>();
    for (const [entry, paths] of await this.#entriesOf(source, own, ignored)) {
      const entryPath = posix.join(source, entry);
      const ownFiles = paths.filter((path) => ownPaths.has(path));
      const deployedFiles = paths.flatMap((path) => deployedByPath.get(path) ?? []);
      const isDirectory = !ignored.has(entry);
      const isDeployed = deployedFiles.length > 0;
      const isSame = (await this.#findDifference(source, ownFiles, deployedFiles)) === undefined;
      const differs = !isSame && ownFiles.some(isContent);
      const wantsAll = differs && (await this.#wantsOwn(entryPath, { mayAsk: isDirectory && isDeployed }));
      const isWanted = (path: string) => wantsAll || (!isSame && this.#isReplaceAllowed(posix.join(source, path)));
      outcomes.set(entryPath, decideEntry({ isDirectory, isDeployed, differs, wantsOwn: paths.some(isWanted) }));
      for (const path of paths) if (!isWanted(path)) unreplaced.add(path);
    }
    const kept = [...unreplaced].flatMap((path) => deployedByPath.get(path) ?? []);
    const links = kept.flatMap(({ path, bytes }) => (bytes === undefined ? posix.join(source, path) : []));
    const keptFiles = kept.flatMap(({ bytes, ...file }): LocalFile[] =>
      bytes === undefined ? [] : [{ ...file, bytes }],
    );
    const files = own.length === 0 ? keptFiles : await readLocalFiles(this.#cli, source, unreplaced, keptFiles);
    return { files: files === "tooLarge" ? files : files.toSorted(byPath), links, outcomes };
  }

  /** Groups the ignored paths by what is kept or replaced as one: a directory that is ignored as a whole, or a file. */
  async #entriesOf(source: string, own: readonly string[], ignored: ReadonlySet<string>) {
    const code = own.filter((path) => !ignored.has(path) && isContent(path));
    const isWhole = async (directory: string) =>
      directory !== "." &&
      (await this.#input.ignored.coversAllOf(posix.join(source, directory))) &&
      !code.some((path) => path.startsWith(`${directory}/`));
    const entries = new Map<string, string[]>();
    for (const path of ignored) {
      let entry = path;
      while (await isWhole(posix.dirname(entry))) entry = posix.dirname(entry);
      const paths = entries.get(entry) ?? [];
      paths.push(path);
      entries.set(entry, paths);
    }
    return entries;
  }

  async #listOwn(source: string, isDirectory: boolean): Promise<string[]> {
    if (!isDirectory) return [""];
    const paths: string[] = [];
    for await (const { type, path } of checkoutOf(this.#cli).walk(source)) if (type === "file") paths.push(path);
    return paths;
  }

  /** Whether the deployer wants their version of an ignored path, which differs from the app's. */
  async #wantsOwn(path: string, { mayAsk }: { readonly mayAsk: boolean }): Promise<boolean> {
    if (this.#input.isJob || this.#isReplaceAllowed(path)) return true;
    if (!mayAsk || !canAskAboutHazards(this.#cli)) return false;
    const question = `Git ignores ${this.#nameOf(path)}, and yours differs from the one that ${this.#input.app} runs with. Replace it with yours, such as a build's output? [y/N] `;
    return /^y(es)?$/i.test(await ask(this.#cli.env.terminal, question));
  }

  #wantsCopy(source: string): boolean {
    return this.#isReplaceAllowed(source) || this.#allowed("copy").includes(source);
  }

  #isReplaceAllowed(path: string): boolean {
    return !this.#input.privateFiles.includes(path) && this.#allowed("replace").some((one) => isWithin(path, one));
  }

  #allowed(consent: Consent): string[] {
    return allowedPaths(this.#input.directory, this.#input.allow, consent);
  }

  #nameOf = (path: string) => nameIn(this.#input.directory, path);

  /** Describes what `read` has decided so far. */
  notes(): string[] {
    const { app, directory, allow, ignored } = this.#input;
    const usedByBuilds = allow.filter((id) => isUsedByBuild(this.#cli, id));
    return mountNotes({
      app,
      directory,
      outcomes: this.#outcomes,
      unchecked: this.#unchecked,
      allowed: this.#allowed("replace"),
      allowedForBuilds: allowedPaths(directory, usedByBuilds, "replace"),
      gitProblem: ignored.gitProblem,
    });
  }
}
