/**
 * Loads a commit's files into memory for the `Reader`, which parses Compose files and manifests. A small commit is
 * loaded in full. A large commit is loaded on demand: the reader reports the paths it needs, they are loaded, and the
 * reader runs again.
 */

import { isReadByGenerator, languageByMarker, markerAtEndOf } from "../../dockerfiles/recipe/source_tree.ts";
import type { DeployInput, Reader, ReadResult, TreeFile } from "../../model/deploy_input.ts";
import { type StoredFile, toStoredFiles } from "../../model/settings/definition.ts";
import {
  type CommitTree,
  type FileLimits,
  isWithin,
  outsideRepository,
  parentOf,
  type Selection,
} from "./commit_tree.ts";
import type { FetchedCommit } from "./git.ts";
import { SourceError } from "./source_error.ts";

/** The reader stops at the first missing file, so it may run once for each file that a Compose project refers to. */
const maxReads = 100;

const maxUnloadedPaths = 50_000;

const isProjectFile = (path: string) => /\.(ya?ml|env)$|(^|\/)(Dockerfile|Procfile)$/i.test(path);
const mayBeDeployed = (path: string) => isProjectFile(path) || /\.json$/i.test(path);

export class CommitFiles {
  /** For each path that could not be loaded, such as a submodule, a note that tells the user why. */
  readonly #omissionNotes = new Map<string, string>();
  readonly #fetched: FetchedCommit;
  readonly #tree: CommitTree;
  readonly #limits: FileLimits;
  readonly #path: string;
  readonly #directory: string;
  readonly #files = new Map<string, TreeFile>();
  readonly #externalLinks = new Set<string>();
  /** The files and directories that are loaded in full. */
  readonly #loadedPaths: string[] = [];
  /**
   * True if the size limits allowed only top-level project files to be loaded. That is enough for Compose, but not for
   * manifests.
   */
  #mayLackManifests = false;
  /** True if the directory has source code, and either no Dockerfile or a path that chooses the code. */
  readonly #mayGenerate: boolean;

  /** `path` is the file or directory to deploy, and "" is the root. Throws SourceError if it does not exist. */
  constructor(fetched: FetchedCommit, tree: CommitTree, path: string, limits: FileLimits) {
    const resolvedPath = tree.resolve("", path);
    if (resolvedPath === outsideRepository)
      throw new SourceError("Invalid", `the path ${path} is a symlink to outside the repository`);
    if (resolvedPath === undefined)
      throw new SourceError("NotFound", `the commit has no file or directory ${path}. Add it, or choose another path`);
    this.#fetched = fetched;
    this.#tree = tree;
    this.#limits = limits;
    this.#path = path;
    const marker = markerAtEndOf(path);
    const projectOfFile = parentOf(marker?.includes("/") ? parentOf(path) : path);
    this.#directory = tree.isDirectory(resolvedPath) ? path : projectOfFile;
    const has = (name: string) => typeof tree.resolve("", `${this.#directory}/${name}`) === "string";
    this.#mayGenerate = tree.isDirectory(resolvedPath)
      ? [...languageByMarker.keys()].some(has) && !has("Dockerfile")
      : marker !== undefined;
  }

  #isReadByGenerator(path: string): boolean {
    const directory = this.#directory;
    return (
      this.#mayGenerate &&
      isWithin(path, directory) &&
      isReadByGenerator(path.slice(directory ? directory.length + 1 : 0))
    );
  }

  /** Returns the files that the result was read from, without the build contexts. */
  usedBy({ paths = [], requestedPaths = [], generated }: ReadResult): StoredFile[] {
    const files = toStoredFiles(this.#files, (path) =>
      [...paths, ...requestedPaths].some((used) => isWithin(path, used)),
    );
    return generated ? [{ path: paths[0] ?? "", text: generated.dockerfile }, ...files] : files;
  }

  get notes(): string[] {
    return [...this.#omissionNotes.values()];
  }

  /**
   * Runs `reader`, and loads more files until the result is the same as if the whole commit had been loaded. Throws
   * SourceError.
   */
  async read(reader: Reader, input: Omit<DeployInput, "files" | "paths">): Promise<ReadResult> {
    if (this.#files.size === 0) await this.#load(this.#firstSelection(), this.#directory);
    const paths = this.#path === "" ? undefined : [this.#path];
    for (let reads = 0; reads < maxReads; reads++) {
      const tree = { files: this.#files, unloadedPaths: this.#unloadedPaths(), ignoredPaths: [] };
      const result = await reader({ ...input, ...tree, paths });
      if (result.code !== undefined && (await this.#loadForGenerator())) continue;
      if (this.#mayLackManifests && result.type !== "compose") break;
      if (await this.#loadRequested(result.requestedPaths ?? [])) continue;
      this.#checkOmittedPaths(result);
      return result;
    }
    throw this.#tooLargeError(this.#directory);
  }

  /** Returns whether any file was added. */
  async #loadForGenerator(): Promise<boolean> {
    const countBefore = this.#files.size;
    const selection = this.#tree.select(this.#directory, this.#limits, (path) => this.#isReadByGenerator(path));
    await this.#load(selection && { ...selection, notes: new Map() }, this.#directory);
    return this.#files.size > countBefore;
  }

  #unloadedPaths(): string[] {
    const paths = this.#mayGenerate ? [...this.#fetched.entries.keys()] : [];
    return paths.filter((path) => isWithin(path, this.#directory) && !this.#files.has(path)).slice(0, maxUnloadedPaths);
  }

  /** Unloads the files that the reader does not need. This saves memory while the commit waits for a long build. */
  unloadUnused({ requestedPaths = [], code }: ReadResult): void {
    const isNeeded = (path: string) => mayBeDeployed(path) || (code !== undefined && this.#isReadByGenerator(path));
    for (const path of this.#files.keys())
      if (path !== this.#path && !isNeeded(path) && !requestedPaths.some((used) => isWithin(path, used)))
        this.#files.delete(path);
  }

  #firstSelection(): Selection | undefined {
    const directory = this.#directory;
    for (const root of new Set(["", directory, this.#path])) {
      const selection = this.#tree.select(root, this.#limits);
      if (selection === undefined) continue;
      this.#loadedPaths.push(root);
      return selection;
    }
    // Use half of the limits, and leave the rest for the files that the reader requests.
    const half = { bytes: this.#limits.bytes / 2, files: this.#limits.files / 2 };
    const candidates = this.#tree.select(this.#path, half, mayBeDeployed);
    if (candidates !== undefined) return candidates;
    this.#mayLackManifests = true;
    return this.#tree.select(directory, half, (path) => parentOf(path) === directory && isProjectFile(path));
  }

  /** Returns whether any file was added. */
  async #loadRequested(paths: readonly string[]): Promise<boolean> {
    const countBefore = this.#files.size;
    for (const path of paths) {
      if (this.#loadedPaths.some((loaded) => isWithin(path, loaded))) continue;
      await this.#load(this.#tree.select(path, this.#limits), path);
      this.#loadedPaths.push(path);
    }
    return this.#files.size > countBefore;
  }

  async #load(selection: Selection | undefined, root: string): Promise<void> {
    if (selection === undefined) throw this.#tooLargeError(root);
    const added = [...selection.files].filter(([path]) => !this.#files.has(path));
    const entries = added.map(([, entry]) => entry);
    const sizes = [...this.#files.values()].map(({ bytes }) => bytes.length).concat(entries.map(({ size }) => size));
    if (sizes.length > this.#limits.files || sizes.reduce((sum, size) => sum + size, 0) > this.#limits.bytes)
      throw this.#tooLargeError(root);
    const blobs = entries.length === 0 ? undefined : await this.#fetched.readBlobs(entries);
    for (const [path, { id, isExecutable }] of added)
      this.#files.set(path, { bytes: blobs?.get(id) ?? new Uint8Array(), isExecutable });
    for (const link of selection.externalLinks) this.#externalLinks.add(link);
    for (const [path, note] of selection.notes) this.#omissionNotes.set(path, note);
  }

  /**
   * Handles the paths that could not be loaded, such as submodules and symlinks to outside the repository.
   *
   * Throws if the deployed directory contains such a symlink. Paths that only an image build uses are exempt, and their
   * notes are dropped. For example, the link `storage -> /data` is fine in a build, because it then points to a path
   * inside the image.
   */
  #checkOmittedPaths({ builds = [], requestedPaths = [], problem, type }: ReadResult): void {
    const mayBuild = builds.length > 0 || (problem !== undefined && type === "compose");
    const isUsedByReader = (link: string) =>
      (parentOf(link) === this.#directory && isProjectFile(link)) ||
      requestedPaths.some((path) => isWithin(link, path) || isWithin(path, link));
    if (mayBuild)
      for (const path of this.#omissionNotes.keys()) if (!isUsedByReader(path)) this.#omissionNotes.delete(path);
    const link = [...this.#externalLinks].find(
      (one) => isWithin(one, this.#directory) && (!mayBuild || isUsedByReader(one)),
    );
    if (link !== undefined)
      throw new SourceError("Invalid", `${link} is a symlink to outside the repository. Remove it, or commit a copy`);
  }

  #tooLargeError(path: string): SourceError {
    const { files, bytes } = this.#limits;
    return new SourceError(
      "TooLarge",
      `${path || "the repository"} has more than ${files} files or ${bytes / 2 ** 20} MiB to deploy or mount. Move the files to deploy into a smaller directory, and copy large files into an image`,
    );
  }
}
