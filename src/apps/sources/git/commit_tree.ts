/** The directory tree of a fetched commit. Symlinks are resolved within the commit, never on the host. */

import type { FetchedCommit, TreeEntry } from "./git.ts";
import { SourceError } from "./source_error.ts";

export interface Selection {
  readonly files: ReadonlyMap<string, TreeEntry>;
  /** The symlinks that were left out because they point outside the repository. */
  readonly externalLinks: readonly string[];
  /** Maps each omitted path to a message that explains why it was omitted. Only the first few such paths are listed. */
  readonly notes: ReadonlyMap<string, string>;
}

export interface FileLimits {
  readonly bytes: number;
  readonly files: number;
}

/** The limits on symlink chains and target length. They match those of Linux. */
const maxLinkHops = 40;
const maxLinkBytes = 4096;
const maxDepth = 100;
const maxLinks = 5000;

export const parentOf = (path: string) => path.slice(0, Math.max(0, path.lastIndexOf("/")));
const joinPath = (directory: string, name: string) => (directory === "" ? name : `${directory}/${name}`);
export const isWithin = (path: string, directory: string) =>
  directory === "" || path === directory || path.startsWith(`${directory}/`);

export const outsideRepository = Symbol("outside the repository");

export class CommitTree {
  readonly #entries: ReadonlyMap<string, TreeEntry>;
  readonly #symlinkTargets: ReadonlyMap<string, string>;
  readonly #children = new Map<string, Set<string>>([["", new Set()]]);
  /** The remaining work budget, which bounds the time that malicious symlinks can take to resolve. */
  #stepsLeft = 2_000_000;

  static async read({ entries, readBlobs }: FetchedCommit): Promise<CommitTree> {
    const links = [...entries].filter(([, { type, size }]) => type === "symlink" && size <= maxLinkBytes);
    if (links.length > maxLinks)
      throw new SourceError("TooLarge", `the commit has more than ${maxLinks} symlinks. Use a smaller repository`);
    const blobs = links.length === 0 ? undefined : await readBlobs(links.map(([, entry]) => entry));
    return new CommitTree(
      entries,
      new Map(links.map(([path, { id }]) => [path, new TextDecoder().decode(blobs?.get(id))])),
    );
  }

  private constructor(entries: ReadonlyMap<string, TreeEntry>, targets: ReadonlyMap<string, string>) {
    this.#entries = entries;
    this.#symlinkTargets = targets;
    for (const path of entries.keys()) {
      if (path.length > maxLinkBytes || path.split("/").length > maxDepth) throw tooComplexError();
      for (let child = path; child !== ""; child = parentOf(child)) {
        this.#consumeStep();
        const siblings = this.#children.get(parentOf(child));
        if (siblings === undefined) this.#children.set(parentOf(child), new Set([child]));
        else if (siblings.add(child)) break;
      }
    }
  }

  #consumeStep(): void {
    if (this.#stepsLeft-- <= 0) throw tooComplexError();
  }

  isDirectory(path: string): boolean {
    return this.#children.has(path);
  }

  /** The paths of a directory's entries, in Git's order. */
  childrenOf(directory: string): Iterable<string> {
    return this.#children.get(directory) ?? [];
  }

  targetOf(symlink: string): string | undefined {
    return this.#symlinkTargets.get(symlink);
  }

  /** Like realpath(3). Returns undefined for a missing file and for a loop. */
  resolve(directory: string, path: string): string | typeof outsideRepository | undefined {
    const pending = path.split("/").reverse();
    let current = directory;
    let hops = 0;
    for (let part = pending.pop(); part !== undefined; part = pending.pop()) {
      this.#consumeStep();
      if (part === "" || part === ".") continue;
      if (!this.isDirectory(current)) return undefined;
      if (part === ".." && current === "") return outsideRepository;
      const next = part === ".." ? parentOf(current) : joinPath(current, part);
      const target = this.#symlinkTargets.get(next);
      if (target === undefined) current = next;
      else if (target.startsWith("/")) return outsideRepository;
      else if (++hops > maxLinkHops) return undefined;
      else pending.push(...target.split("/").reverse());
    }
    return this.isDirectory(current) || this.#entries.get(current)?.type === "file" ? current : undefined;
  }

  /** Selects all files under `root`, which may itself be a file. Returns undefined if they exceed the limits. */
  select(root: string, limits: FileLimits, isWanted: (path: string) => boolean = () => true): Selection | undefined {
    const files = new Map<string, TreeEntry>();
    const notes = new Map<string, string>();
    const externalLinks: string[] = [];
    let bytes = 0;
    let visits = 0;
    const visit = (logicalPath: string, path: string, ancestors: readonly string[]): boolean => {
      if (ancestors.length > maxDepth) throw tooComplexError();
      // Limit the number of visits, because symlinks to directories can multiply the number of paths.
      if (++visits > 2 * (this.#entries.size + this.#children.size + limits.files)) return false;
      const resolvedPath = this.resolve(parentOf(path), path.slice(path.lastIndexOf("/") + 1));
      if (resolvedPath === outsideRepository) externalLinks.push(logicalPath);
      if (resolvedPath === outsideRepository || resolvedPath === undefined || ancestors.includes(resolvedPath)) {
        const reason =
          this.#entries.get(path)?.type === "submodule" ? "a submodule" : "a symlink that cannot be followed";
        if (notes.size < 10) notes.set(logicalPath, `${logicalPath} is ${reason}, so it is left out`);
        return true;
      }
      const entry = this.#entries.get(resolvedPath);
      if (entry?.type === "file") {
        if (!isWanted(logicalPath)) return true;
        files.set(logicalPath, entry);
        bytes += entry.size;
        return bytes <= limits.bytes && files.size <= limits.files;
      }
      const childAncestors = [...ancestors, resolvedPath];
      return [...this.childrenOf(resolvedPath)].every((child) =>
        visit(joinPath(logicalPath, child.slice(child.lastIndexOf("/") + 1)), child, childAncestors),
      );
    };
    const start = this.resolve("", root);
    if (start === outsideRepository) externalLinks.push(root);
    return typeof start !== "string" || visit(root, start, []) ? { files, externalLinks, notes } : undefined;
  }
}

function tooComplexError(): SourceError {
  return new SourceError("TooLarge", "the commit's directories or symlinks are nested too deeply. Simplify them");
}
