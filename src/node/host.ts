/**
 * What the kubelet needs from its host besides the runtime and the network: files that pods mount, connections into
 * pods, and host information. The real implementations are in env/real/, and the simulated ones are in sim/.
 */

export interface PodFile {
  /** Relative to its folder. */
  readonly path: string;
  readonly content: Uint8Array;
  readonly mode: number;
  /** The user's number; root if not given. */
  readonly owner?: number;
}

export interface PodFiles {
  /** Replaces the file atomically; folders above are made (mode 0755). `group` owns it when given. */
  writeFile(path: string, content: Uint8Array, mode: number, group?: number): Promise<void>;
  /** Replaces a file that only root may read. When it resolves, the file survives a power failure. */
  writeDurably(path: string, content: Uint8Array): Promise<void>;
  /** A symbolic link at `path`, in the place of what was there; folders above are made. */
  link(path: string, target: string): Promise<void>;
  /** Makes the folder and those above; the last one gets `mode` whatever the umask is, and `group` when given. */
  makeDirectory(path: string, mode: number, group?: number): Promise<void>;
  /**
   * Makes the folder hold these files and no others, all at once: who reads it sees the old ones or the new ones. Programs
   * that watch it hear of it only when something is different.
   */
  writeDirectory(path: string, files: readonly PodFile[], mode: number, group?: number): Promise<void>;
  /** The first `limit` bytes; undefined when there is no such file. */
  readFile(path: string, limit: number): Promise<Uint8Array | undefined>;
  /**
   * Reads a file below `base`, which containers may change meanwhile. Undefined if it does not exist. Rejects if a link
   * leads out of `base`, or if it is not a regular file of at most `limit` bytes.
   */
  readInside(base: string, path: string, limit: number): Promise<Uint8Array | undefined>;
  /** Names in a folder; none when it does not exist. */
  list(path: string): Promise<readonly string[]>;
  /** The path with its symbolic links resolved. The parts that do not exist are kept. */
  resolve(path: string): Promise<string>;
  kindOf(path: string): Promise<"file" | "directory" | "socket" | "characterDevice" | "blockDevice" | undefined>;
  /** A file system in memory over the folder `path`, with its mode and group, at most `sizeBytes` large; no error when it is mounted already. */
  mountMemory(path: string, sizeBytes: number | undefined): Promise<void>;
  /** The same with huge pages. */
  mountHugePages(path: string, pageBytes: number, sizeBytes: number): Promise<void>;
  /**
   * Mounts a file system of the network at `target`, which is made; no error when something is mounted there already. Rejects with
   * what `mount` says, or that the machine lacks the program for this type.
   */
  mountNetwork(type: "nfs", source: string, target: string, options: readonly string[]): Promise<void>;
  /**
   * Bind-mounts the directory `source`, without the mounts below it, at `target`, which is created. Does nothing if
   * that directory is already mounted there. After a failure `target` does not exist.
   */
  bindMount(source: string, target: string, options: readonly string[]): Promise<void>;
  /** Whether something is mounted at the very path. */
  isMounted(path: string): Promise<boolean>;
  /**
   * All files below belong to the group, which may read and write them, and so will new ones. `lazily`: nothing is done when that is true of `path`
   * itself, as volumes may hold millions of files.
   */
  applyFsGroup(path: string, group: number, lazily: boolean): Promise<void>;
  /** Unmounts `path` and removes the empty folder or file that is left; never what is in it. No error when it is absent. */
  unmount(path: string): Promise<void>;
  /**
   * Mounts what lies at `path` below `base` at `target`, in the place of what was mounted there. Containers may change `base` meanwhile:
   * rejects when a link leads out of it. Folders that are missing are made, open to whom `base` is open to.
   */
  mountInside(base: string, path: string, target: string): Promise<void>;
  /**
   * From now on what is mounted in the folder is so for the machine and for all containers that ask for it (mount propagation), whoever
   * mounts it; also where the machine's own root does not hand mounts on.
   */
  shareMounts(path: string): Promise<void>;
  /** Whether a container that mounts the path can see what is mounted below it later. */
  canFollowMounts(path: string): Promise<boolean>;
  /** Moves a folder with all that is mounted in it. No error when there is none. */
  moveDirectory(from: string, to: string): Promise<void>;
  /** Unmounts what is mounted below, then removes everything; no error when it is absent. Does not follow links. */
  removeTree(path: string): Promise<void>;
}

/** A TCP connection. */
export interface Connection {
  readonly input: AsyncIterable<Uint8Array>;
  write(bytes: Uint8Array): Promise<void>;
  /** Half-close. */
  end(): void;
  close(): void;
}

export interface GrpcResponse {
  /** gRPC's: 0 is success. */
  readonly code: number;
  readonly message: string;
  readonly body: Uint8Array;
}

export interface Dialer {
  /** Rejects with a text that says why: "dial tcp 10.42.0.7:80: connect: connection refused". */
  connect(address: string, port: number, signal: AbortSignal): Promise<Connection>;
  /** The same to a loopback address of another network, that of the process `pid`. */
  connectInside(pid: number, port: number, signal: AbortSignal): Promise<Connection>;
  /** One unary gRPC call without TLS; `method` is "/SERVICE/METHOD". Rejects as `connect` does. */
  callGrpc(address: string, port: number, method: string, body: Uint8Array, signal: AbortSignal): Promise<GrpcResponse>;
}

/** When the machine is shut down, and a delay of that. */
export interface ShutdownInhibitor {
  /**
   * Resolves when the machine begins to end; it waits for `release`, so many seconds at most. undefined: nobody tells of that here, or `signal`
   * is aborted. The result's `seconds` is the delay that was granted, which can be shorter.
   */
  shutdown(seconds: number, signal: AbortSignal): Promise<{ readonly seconds: number; release(): void } | undefined>;
}

/** As they were at the start, but for resolvConf. */
export interface HostInfo {
  readonly cpus: number;
  readonly memoryBytes: number;
  /** Of the file system that holds the data directory. */
  readonly storageBytes: number;
  /** The pool of each page size. It is part of `memoryBytes`. */
  readonly hugePages?: readonly { readonly pageBytes: number; readonly count: number }[];
  /** The kernel confines programs by AppArmor profiles. */
  readonly hasAppArmor: boolean;
  /** Go's name: "amd64". */
  readonly architecture: string;
  /** "Debian GNU/Linux 12 (bookworm)" */
  readonly osImage: string;
  readonly kernelVersion: string;
  readonly machineId: string;
  readonly systemUuid: string;
  readonly bootId: string;
  readonly hostName: string;
  /** The node's resolv.conf whose servers a pod can reach (not a loopback stub). */
  readonly resolvConf: string;
  /** /etc/hosts, for pods on the node's network. */
  readonly hosts: string;
}
