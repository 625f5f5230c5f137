/**
 * Provides the files of a fetched commit to image builds. The commit is not checked out: each file is read from Git
 * while the build context is uploaded.
 */
import { type Clock, sleep } from "../../../env/clock.ts";
import type { ContextEntry } from "../../builds/context/pack.ts";
import { buildFailedError, maxRequestBytes } from "../../builds/protocol.ts";
import type { BuildFiles } from "../../load/builds/files/build_files.ts";
import { type CommitTree, outsideRepository } from "../git/commit_tree.ts";
import type { FetchedCommit, TreeEntry } from "../git/git.ts";
import { maxDownloadBytes } from "../git/git_output.ts";

/**
 * The size limit of one batch. Files are read in batches, because each read starts a git process. A file above the
 * limit is streamed.
 */
const maxBatchBytes = 2 * 1024 * 1024;
const maxBatchFiles = 500;
/**
 * The number of entries to list before yielding to the event loop, so that other work, such as Raft, is not blocked.
 */
const entriesPerYield = 200;
const lfsPointerPattern = /^version https:\/\/git-lfs\.github\.com\/spec\/v1\r?\n.*^oid sha256:/ms;
const maxLfsPointerBytes = 1024;

const unsupportedPathError = (path: string, reason: string) =>
  buildFailedError("InvalidContext", `${path} ${reason}. If the build does not need it, list it in .dockerignore`);

export class ContextFiles implements BuildFiles {
  /** Every file of a commit is tracked. */
  readonly repository = { trackedIn: async () => () => true };
  readonly #fetched: FetchedCommit;
  readonly #tree: CommitTree;
  readonly #clock: Clock;
  #batch: ReadonlyMap<string, Uint8Array> = new Map();

  constructor(fetched: FetchedCommit, tree: CommitTree, clock: Clock) {
    this.#fetched = fetched;
    this.#tree = tree;
    this.#clock = clock;
  }

  async kindOf(path: string): Promise<"file" | "directory" | undefined> {
    const resolved = this.#resolve(path);
    return resolved === undefined ? undefined : this.#tree.isDirectory(resolved) ? "directory" : "file";
  }

  async readFile(path: string): Promise<Uint8Array> {
    const entry = this.#fetched.entries.get(this.#resolve(path) ?? "");
    if (entry === undefined) throw buildFailedError("InvalidContext", `the commit has no file ${path}`);
    if (entry.size > maxRequestBytes)
      throw buildFailedError("InvalidContext", `${path} is too large: the limit is ${maxRequestBytes} bytes`);
    return this.#readSmallFile(path, [entry], 0);
  }

  /**
   * Yields the entries under `directory`. Every file's mtime is the current time, as in a fresh clone. Web servers
   * derive Last-Modified from the mtime, so that header never goes backwards from one build to the next.
   */
  async *walk(directory: string, shouldEnter: (directory: string) => boolean): AsyncGenerator<ContextEntry> {
    const root = this.#resolve(directory);
    if (root === undefined) throw buildFailedError("InvalidContext", `the commit has no directory ${directory}`);
    const modifiedAt = Math.floor(this.#clock.now() / 1000);
    const files: TreeEntry[] = [];
    const pending = [root];
    for (let count = 1, fullPath = pending.pop(); fullPath !== undefined; count++, fullPath = pending.pop()) {
      if (count % entriesPerYield === 0) await sleep(this.#clock, 0);
      const path = root === "" ? fullPath : fullPath.slice(root.length + 1);
      const entry = this.#fetched.entries.get(fullPath);
      const base = { path, modifiedAt, size: 0, read: async function* () {} };
      if (entry?.type === "file") {
        const read = this.#read.bind(this, fullPath, files, files.push(entry) - 1);
        yield {
          ...base,
          type: "file",
          mode: entry.isExecutable ? 0o755 : 0o644,
          size: entry.size,
          blobId: entry.id,
          read,
        };
      } else if (entry?.type === "symlink") {
        yield { ...base, type: "symlink", mode: 0o777, target: this.#tree.targetOf(fullPath) ?? "" };
      } else {
        yield { ...base, type: "directory", mode: 0o755 };
        if (!shouldEnter(path)) continue;
        if (entry?.type === "submodule")
          throw unsupportedPathError(fullPath, "is a submodule, which Wherry does not fetch");
        for (const child of [...this.#tree.childrenOf(fullPath)].reverse()) pending.push(child);
      }
    }
  }

  #resolve(path: string): string | undefined {
    const resolved = path.startsWith("/") ? outsideRepository : this.#tree.resolve("", path);
    if (resolved === outsideRepository)
      throw buildFailedError("InvalidContext", `${path} leads outside the repository. Use a path inside it`);
    if (this.#fetched.entries.get(path)?.type === "submodule")
      throw buildFailedError("InvalidContext", `${path} is a submodule, which Wherry does not fetch. Commit its files`);
    return resolved;
  }

  async *#read(path: string, files: readonly TreeEntry[], index: number): AsyncGenerator<Uint8Array> {
    const entry = files[index];
    if (entry === undefined || entry.size <= maxBatchBytes) yield await this.#readSmallFile(path, files, index);
    else if (entry.size <= maxDownloadBytes) yield* this.#fetched.streamBlob(entry);
    else throw unsupportedPathError(path, `is larger than the limit of ${maxDownloadBytes / 2 ** 20} MiB for one file`);
  }

  /** Reads `files[index]`, and prefetches the following files in the same batch. */
  async #readSmallFile(path: string, files: readonly TreeEntry[], index: number): Promise<Uint8Array> {
    const id = files[index]?.id ?? "";
    if (!this.#batch.has(id))
      this.#batch = await this.#fetched.readBlobs(firstBatch(files.slice(index, index + maxBatchFiles)));
    const bytes = this.#batch.get(id) ?? new Uint8Array();
    if (bytes.length < maxLfsPointerBytes && new TextDecoder().decode(bytes).search(lfsPointerPattern) === 0)
      throw unsupportedPathError(path, "is stored in Git LFS, which Wherry does not fetch");
    return bytes;
  }
}

function firstBatch(files: readonly TreeEntry[]): TreeEntry[] {
  let bytes = 0;
  return files.filter(({ size }) => {
    bytes += size;
    return bytes <= maxBatchBytes;
  });
}
