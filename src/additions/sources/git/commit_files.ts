/** Turns a fetched commit into files in memory. Symlinks are resolved within the commit, never on the host. */
import { SourceError } from "../source_error.ts";
import type { FetchedCommit, TreeEntry } from "./git.ts";

export interface CommitFiles {
  readonly files: ReadonlyMap<string, { readonly bytes: Uint8Array; readonly isExecutable: boolean }>;
  /** The path to deploy, relative to the root of `files`. Empty means the root. */
  readonly path: string;
  readonly notes: readonly string[];
}

export interface FileLimits {
  readonly bytes: number;
  readonly files: number;
}

/** The limits on symlink chains and target length. They match those of Linux. */
const maxLinkHops = 40;
const maxLinkBytes = 4096;
const maxDepth = 100;

const parentOf = (path: string) => path.slice(0, Math.max(0, path.lastIndexOf("/")));
const joinPath = (directory: string, name: string) => (directory === "" ? name : `${directory}/${name}`);
const isWithin = (path: string, directory: string) =>
  directory === "" || path === directory || path.startsWith(`${directory}/`);

/**
 * Reads the whole commit if it is within the limits. Otherwise, reads only the directory of `path` and makes it the
 * root, so that a reference to an omitted file is an error. Throws SourceError.
 */
export async function commitFiles(fetched: FetchedCommit, path: string, limits: FileLimits): Promise<CommitFiles> {
  const tree = await Tree.read(fetched, limits);
  const resolvedPath = tree.resolve("", path);
  if (resolvedPath === outsideRepository)
    throw new SourceError("Invalid", `the path ${path} is a symlink to outside the repository`);
  if (resolvedPath === undefined)
    throw new SourceError("NotFound", `the commit has no file or directory ${path}. Add it, or choose another path`);
  const directory = tree.isDirectory(resolvedPath) ? path : parentOf(path);
  for (const root of new Set(["", directory])) {
    const selection = tree.select(root, directory, limits);
    if (selection === undefined) continue;
    const blobs = await fetched.readBlobs([...selection.files.values()]);
    const relative = (name: string) => (root === "" ? name : name.slice(root.length + 1));
    const files = [...selection.files].map(
      ([name, { id, isExecutable }]) =>
        [relative(name), { bytes: blobs.get(id) ?? new Uint8Array(), isExecutable }] as const,
    );
    const partialReadNotes =
      root === "" ? [] : [`the repository is too large to read in full, so only ${root}/ is available`];
    return { files: new Map(files), path: relative(path), notes: [...partialReadNotes, ...selection.notes] };
  }
  throw new SourceError(
    "TooLarge",
    `${directory || "the repository"} has more than ${limits.files} files or ${limits.bytes / 2 ** 20} MiB. Move the files to deploy into a smaller directory, and use it as the path`,
  );
}

const outsideRepository = Symbol("outside the repository");

class Tree {
  readonly #entries: ReadonlyMap<string, TreeEntry>;
  readonly #targets: ReadonlyMap<string, string>;
  readonly #children = new Map<string, Set<string>>([["", new Set()]]);
  /** The remaining work budget, which bounds the time that malicious symlinks can take to resolve. */
  #stepsLeft = 2_000_000;

  static async read({ entries, readBlobs }: FetchedCommit, limits: FileLimits): Promise<Tree> {
    const links = [...entries].filter(([, { type, size }]) => type === "symlink" && size <= maxLinkBytes);
    if (links.length > limits.files)
      throw new SourceError("TooLarge", `the commit has more than ${limits.files} symlinks. Use a smaller repository`);
    const blobs = links.length === 0 ? undefined : await readBlobs(links.map(([, entry]) => entry));
    return new Tree(entries, new Map(links.map(([path, { id }]) => [path, new TextDecoder().decode(blobs?.get(id))])));
  }

  private constructor(entries: ReadonlyMap<string, TreeEntry>, targets: ReadonlyMap<string, string>) {
    this.#entries = entries;
    this.#targets = targets;
    for (const path of entries.keys()) {
      if (path.length > maxLinkBytes || path.split("/").length > maxDepth) throw tooComplexError();
      for (let child = path; child !== ""; child = parentOf(child)) {
        this.#step();
        const siblings = this.#children.get(parentOf(child));
        if (siblings === undefined) this.#children.set(parentOf(child), new Set([child]));
        else if (siblings.add(child)) break;
      }
    }
  }

  #step(): void {
    if (this.#stepsLeft-- <= 0) throw tooComplexError();
  }

  isDirectory(path: string): boolean {
    return this.#children.has(path);
  }

  /** Like realpath(3). Returns undefined for a missing file and for a loop. */
  resolve(directory: string, path: string): string | typeof outsideRepository | undefined {
    const pending = path.split("/").reverse();
    let current = directory;
    let hops = 0;
    for (let part = pending.pop(); part !== undefined; part = pending.pop()) {
      this.#step();
      if (part === "" || part === ".") continue;
      if (!this.isDirectory(current)) return undefined;
      if (part === ".." && current === "") return outsideRepository;
      const next = part === ".." ? parentOf(current) : joinPath(current, part);
      const target = this.#targets.get(next);
      if (target === undefined) current = next;
      else if (target.startsWith("/")) return outsideRepository;
      else if (++hops > maxLinkHops) return undefined;
      else pending.push(...target.split("/").reverse());
    }
    return this.isDirectory(current) || this.#entries.get(current)?.type === "file" ? current : undefined;
  }

  /**
   * Returns the files below `root`, or undefined if they exceed the limits. A symlink to outside the repository is an
   * error if it is in `deployDirectory`, and is skipped otherwise.
   */
  select(root: string, deployDirectory: string, limits: FileLimits) {
    const files = new Map<string, TreeEntry>();
    const notes: string[] = [];
    let bytes = 0;
    const visit = (name: string, path: string, ancestors: readonly string[]): boolean => {
      if (ancestors.length > maxDepth) throw tooComplexError();
      const resolvedPath = this.resolve(parentOf(path), path.slice(path.lastIndexOf("/") + 1));
      if (resolvedPath === outsideRepository && isWithin(name, deployDirectory))
        throw new SourceError("Invalid", `${name} is a symlink to outside the repository. Remove it, or commit a copy`);
      if (resolvedPath === outsideRepository || resolvedPath === undefined || ancestors.includes(resolvedPath)) {
        const reason =
          this.#entries.get(path)?.type === "submodule" ? "a submodule" : "a symlink that cannot be followed";
        if (notes.length < 10) notes.push(`${name} is ${reason}, so it is left out`);
        return true;
      }
      const entry = this.#entries.get(resolvedPath);
      if (entry?.type === "file") {
        files.set(name, entry);
        bytes += entry.size;
        return bytes <= limits.bytes && files.size <= limits.files;
      }
      const childAncestors = [...ancestors, resolvedPath];
      return [...(this.#children.get(resolvedPath) ?? [])].every((child) =>
        visit(joinPath(name, child.slice(child.lastIndexOf("/") + 1)), child, childAncestors),
      );
    };
    const start = this.resolve("", root);
    return typeof start === "string" && visit(root, start, []) ? { files, notes } : undefined;
  }
}

function tooComplexError(): SourceError {
  return new SourceError("TooLarge", "the commit's directories or symlinks are nested too deeply. Simplify them");
}
