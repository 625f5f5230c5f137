/**
 * The host interfaces that the kubelet uses besides the container runtime and the network: files that pods mount,
 * connections into pods, and host information. The real implementations are in env/real/, and the simulated ones are in
 * sim/.
 */

export interface PodFile {
  /** Relative to the volume's directory. */
  readonly path: string;
  readonly content: Uint8Array;
  readonly mode: number;
  /** The owner's UID (default: root). */
  readonly owner?: number;
}

export interface PodFiles {
  /** Replaces the file atomically, and creates parent directories with mode 0755. `group` sets the file's GID. */
  writeFile(path: string, content: Uint8Array, mode: number, group?: number): Promise<void>;
  /** Writes a root-only file and syncs it to disk, so that it survives a power failure. */
  writeDurably(path: string, content: Uint8Array): Promise<void>;
  /** Creates or replaces a symlink at `path`, and creates parent directories. */
  link(path: string, target: string): Promise<void>;
  /** Like `mkdir -p`. The last directory gets `mode` regardless of the umask, and `group` if it is given. */
  makeDirectory(path: string, mode: number, group?: number): Promise<void>;
  /**
   * Atomically replaces the directory's contents with these files, so a reader sees either the old set or the new one.
   * If nothing has changed, nothing is written, so file watchers are not triggered.
   */
  writeDirectory(path: string, files: readonly PodFile[], mode: number, group?: number): Promise<void>;
  /** Reads the first `limit` bytes. Undefined if the file does not exist. */
  readFile(path: string, limit: number): Promise<Uint8Array | undefined>;
  /**
   * Reads a file below `base`. This is safe even if containers modify `base` concurrently. Returns undefined if the
   * file does not exist. Throws if a symlink points outside `base`, or if the file is not a regular file of at most
   * `limit` bytes.
   */
  readInside(base: string, path: string, limit: number): Promise<Uint8Array | undefined>;
  /** Lists the names in a directory. Empty if the directory does not exist. */
  list(path: string): Promise<readonly string[]>;
  /** Resolves the symlinks in a path. Components that do not exist are left unchanged. */
  resolve(path: string): Promise<string>;
  kindOf(path: string): Promise<"file" | "directory" | "socket" | "characterDevice" | "blockDevice" | undefined>;
  /**
   * Mounts a tmpfs of at most `sizeBytes` on the directory, preserving its mode and group. Does nothing if it is
   * already mounted.
   */
  mountTmpfs(path: string, sizeBytes: number | undefined): Promise<void>;
  /** Like `mountTmpfs`, but mounts a hugetlbfs. */
  mountHugePages(path: string, pageBytes: number, sizeBytes: number): Promise<void>;
  /**
   * Creates `target` and mounts a network file system on it. Does nothing if something is already mounted there. Throws
   * with the output of `mount` if that fails, or if the host lacks the mount helper for this type.
   */
  mountNetwork(type: "nfs", source: string, target: string, options: readonly string[]): Promise<void>;
  /**
   * Creates `target` and mounts the file system of a block device there. Does nothing if something is already mounted
   * there. A blank device is formatted first if `mayFormat` is true. After a failure, `target` does not exist.
   */
  mountDevice(
    device: string,
    target: string,
    request: { readonly fsType: string | undefined; readonly options: readonly string[]; readonly mayFormat: boolean },
  ): Promise<void>;
  /**
   * Creates `target` and bind-mounts the directory `source` there. Mounts below `source` are not included. Does nothing
   * if `source` is already mounted at `target`. After a failure, `target` does not exist.
   */
  bindMount(source: string, target: string, options: readonly string[]): Promise<void>;
  /** Whether `path` itself is a mount point. */
  isMounted(path: string): Promise<boolean>;
  /** Identifies the file system that contains `path`, and those that are mounted below it. `path` need not exist. */
  fileSystemsOf(path: string): Promise<{ readonly containing: string; readonly below: readonly string[] }>;
  /**
   * Recursively makes `group` the owning group, with read-write access. New files inherit the group. If
   * `onRootMismatch` is true and `path` itself already has the right group and mode, the recursion is skipped, because
   * a volume may hold millions of files.
   */
  applyFsGroup(path: string, group: number, onRootMismatch: boolean): Promise<void>;
  /** Unmounts `path` and removes the mount point, but never any contents. A missing path is not an error. */
  unmount(path: string): Promise<void>;
  /**
   * Bind-mounts `base`/`path` at `target`, replacing any earlier mount. This is safe even if containers modify `base`
   * concurrently. Throws if a symlink points outside `base`. Missing directories are created with the mode of `base`.
   */
  mountSubPath(base: string, path: string, target: string): Promise<void>;
  /**
   * Makes the directory a shared mount, so that mounts below it propagate between the host and containers. This works
   * even if the host's root mount is private.
   */
  shareMounts(path: string): Promise<void>;
  /**
   * Whether mounts below `path` propagate from the host into containers. If they do, a running container that has
   * mounted `path` also sees file systems that the host mounts below `path` later.
   */
  receivesMountPropagation(path: string): Promise<boolean>;
  /** Moves a directory together with the mounts below it. A missing directory is not an error. */
  moveDirectory(from: string, to: string): Promise<void>;
  /**
   * Unmounts everything below `path`, then removes it recursively. A missing path is not an error. Does not follow
   * symlinks.
   */
  removeTree(path: string): Promise<void>;
}

/** A TCP connection. */
export interface Connection {
  readonly input: AsyncIterable<Uint8Array>;
  write(bytes: Uint8Array): Promise<void>;
  /** Closes the writing side of the connection. */
  end(): void;
  close(): void;
}

export interface GrpcResponse {
  /** The gRPC status code; 0 is OK. */
  readonly code: number;
  readonly message: string;
  readonly body: Uint8Array;
}

export interface Dialer {
  /**
   * Opens a TCP connection. Throws with a message in Go's format: "dial tcp 10.42.0.7:80: connect: connection refused".
   */
  connect(address: string, port: number, signal: AbortSignal): Promise<Connection>;
  /** Like `connect`, but to the loopback address in the network namespace of the process `pid`. */
  connectInNetns(pid: number, port: number, signal: AbortSignal): Promise<Connection>;
  /** Makes one unary gRPC call without TLS; `method` is "/SERVICE/METHOD". Throws the same errors as `connect`. */
  callGrpc(address: string, port: number, method: string, body: Uint8Array, signal: AbortSignal): Promise<GrpcResponse>;
}

/** Detects and delays a host shutdown. */
export interface ShutdownInhibitor {
  /**
   * Waits until the host starts to shut down, and then delays the shutdown until `release` is called or the time is up.
   * The result's `seconds` is the delay that the host allows, which can be less than `requestedDelaySeconds`. Resolves
   * to undefined if the host does not announce shutdowns, or if `signal` is aborted.
   */
  waitForShutdown(
    requestedDelaySeconds: number,
    signal: AbortSignal,
  ): Promise<{ readonly seconds: number; release(): void } | undefined>;
}

/** Host information, read once at startup. Only the two resolv.conf files are also read again later. */
export interface HostInfo {
  readonly cpus: number;
  readonly memoryBytes: number;
  /** The size of the file system that holds the data directory. */
  readonly storageBytes: number;
  /** The huge page pool for each page size. The pools are included in `memoryBytes`. */
  readonly hugePages?: readonly { readonly pageBytes: number; readonly count: number }[];
  /** True if AppArmor is enabled in the kernel. */
  readonly hasAppArmor: boolean;
  /** A GOARCH value, such as "amd64". */
  readonly architecture: string;
  /** For example "Debian GNU/Linux 12 (bookworm)". */
  readonly osImage: string;
  readonly kernelVersion: string;
  readonly machineId: string;
  readonly systemUuid: string;
  readonly bootId: string;
  readonly hostName: string;
  /**
   * The text of the resolv.conf to use for pods if Wherry's DNS server is disabled. It lists no loopback stub resolver,
   * because pods cannot reach such a resolver.
   */
  readonly resolvConf: string;
  /** The text of /etc/resolv.conf. */
  readonly hostResolvConf: string;
  /** The text of /etc/hosts, for host-network pods. */
  readonly hosts: string;
}
