/** The interface for read access to a remote Git repository. */

export interface Remote {
  readonly url: string;
  readonly credentials: GitCredentials;
}

export interface GitCredentials {
  readonly username?: string | undefined;
  /** An access token or a password, for https and http. */
  readonly token?: string | undefined;
  /** PEM certificates that replace the host's CAs. */
  readonly ca?: string | undefined;
  readonly sshKey?: string | undefined;
  /** Lines in the format of OpenSSH's known_hosts. */
  readonly knownHosts?: string | undefined;
}

export interface Commit {
  readonly id: string;
  readonly subject: string;
  readonly author: string;
  /** RFC 3339. */
  readonly time: string;
}

export interface RemoteRef {
  /** "refs/heads/main", "refs/tags/v1" or "HEAD". */
  readonly name: string;
  readonly commitId: string;
}

export interface RemoteBranch {
  /** Without "refs/heads/". */
  readonly name: string;
  readonly commitId: string;
  readonly isDefault: boolean;
}

export interface TreeEntry {
  readonly type: "file" | "symlink" | "submodule";
  readonly id: string;
  readonly size: number;
  readonly isExecutable: boolean;
}

/** One commit in a temporary bare repository. There is no work tree. */
export interface FetchedCommit {
  readonly commit: Commit;
  /** The commit's files, by path without a leading slash. */
  readonly entries: ReadonlyMap<string, TreeEntry>;
  /** Reads the contents of the blobs, keyed by blob ID. */
  readBlobs(blobs: readonly TreeEntry[]): Promise<ReadonlyMap<string, Uint8Array>>;
  /** Reads one blob in chunks, without holding all of it in memory. */
  streamBlob(blob: TreeEntry): AsyncIterable<Uint8Array>;
  /**
   * Stops counting this commit towards the limit on concurrent fetches. Call it before a build, so that the build does
   * not block other fetches.
   */
  releaseSlot?(): void;
}

/** A Git client. Each method has a timeout, and throws SourceError on failure. */
export interface Git {
  /** Looks up a branch or tag. Without `ref`, it looks up the default branch. */
  resolve(remote: Remote, ref: string | undefined, signal: AbortSignal): Promise<RemoteRef>;
  /** Lists the repository's own branches. The refs of pull requests are not among them. */
  branches(remote: Remote, signal: AbortSignal): Promise<RemoteBranch[]>;
  /** Fetches the newest commit of a ref, and deletes the download after `use` has finished. */
  fetch<T>(
    remote: Remote,
    ref: RemoteRef,
    signal: AbortSignal,
    use: (fetched: FetchedCommit) => Promise<T>,
  ): Promise<T>;
}
