/**
 * Small fakes for a simulated host: an in-memory file system for pods, a shutdown inhibitor, a dialer whose connections
 * a test controls, and static host information.
 */
import type {
  Connection,
  Dialer,
  GrpcResponse,
  HostInfo,
  PodFile,
  PodFiles,
  ShutdownInhibitor,
} from "../../node/host.ts";

type Kind = "file" | "directory" | "socket" | "characterDevice" | "blockDevice";

const isBelow = (path: string, directory: string) => path[directory.length] === "/" && path.startsWith(directory);

export class SimPodFiles implements PodFiles {
  readonly files = new Map<string, { readonly content: Uint8Array; readonly mode: number }>();
  /** The mode of each directory, by path. */
  readonly directories = new Map<string, number>([["/", 0o755]]);
  /** The source of each mount, by mount point. */
  readonly mounts = new Map<string, string>();
  readonly memoryBackedMounts = new Set<string>();
  /** The fsGroup applied to each path. */
  readonly fsGroups = new Map<string, number>();

  #makeParents(path: string): void {
    const parts = path.split("/");
    for (let depth = parts.length - 1; depth > 1; depth--) {
      const parent = parts.slice(0, depth).join("/");
      if (!this.directories.has(parent)) this.directories.set(parent, 0o755);
    }
  }

  async writeFile(path: string, content: Uint8Array, mode: number): Promise<void> {
    this.#makeParents(path);
    this.files.set(path, { content: content.slice(), mode });
  }

  writeDurably(path: string, content: Uint8Array): Promise<void> {
    return this.writeFile(path, content, 0o600);
  }

  readInside(base: string, path: string, limit: number): Promise<Uint8Array | undefined> {
    return this.readFile(`${base}/${path}`, limit);
  }

  async mountHugePages(path: string, _pageBytes: number, _sizeBytes: number): Promise<void> {
    this.memoryBackedMounts.add(path);
  }

  /** Creates a symbolic link, which is simulated by a file that contains the target path. */
  async link(path: string, target: string): Promise<void> {
    await this.writeFile(path, new TextEncoder().encode(target), 0o777);
  }

  async makeDirectory(path: string, mode: number): Promise<void> {
    this.#makeParents(path);
    this.directories.set(path, mode);
  }

  async writeDirectory(path: string, files: readonly PodFile[]): Promise<void> {
    await this.removeTree(path);
    await this.makeDirectory(path, 0o755);
    for (const file of files) await this.writeFile(`${path}/${file.path}`, file.content, file.mode);
  }

  async readFile(path: string, limit: number): Promise<Uint8Array | undefined> {
    return this.files.get(path)?.content.slice(0, limit);
  }

  async list(path: string): Promise<readonly string[]> {
    const names = new Set<string>();
    for (const map of [this.files, this.directories])
      for (const existingPath of map.keys())
        if (isBelow(existingPath, path)) names.add(existingPath.slice(path.length + 1).split("/", 1)[0] ?? "");
    return [...names].sort();
  }

  async resolve(path: string): Promise<string> {
    return path.replace(/\/+/g, "/").replace(/(?<=.)\/$/, "");
  }

  readonly blockDevices = new Set<string>();

  async kindOf(path: string): Promise<Kind | undefined> {
    if (this.blockDevices.has(path)) return "blockDevice";
    if (this.files.has(path)) return "file";
    return this.directories.has(path) ? "directory" : undefined;
  }

  async mountTmpfs(path: string): Promise<void> {
    this.memoryBackedMounts.add(path);
  }

  async mountNetwork(_type: string, _source: string, target: string): Promise<void> {
    await this.makeDirectory(target, 0o755);
  }

  mountDevice(device: string, target: string): Promise<void> {
    return this.bindMount(device, target, []);
  }

  async bindMount(source: string, target: string, _options: readonly string[]): Promise<void> {
    await this.makeDirectory(target, 0o755);
    this.mounts.set(target, source);
  }

  async unmount(path: string): Promise<void> {
    this.mounts.delete(path);
    await this.removeTree(path);
  }

  /** The source of each mounted subPath, by its target. */
  readonly subPaths = new Map<string, string>();

  async mountSubPath(base: string, path: string, target: string): Promise<void> {
    const fullPath = `${base}/${path}`;
    this.subPaths.set(target, fullPath);
    const mode = this.directories.get(base) ?? 0o755;
    if (!this.files.has(fullPath) && !this.directories.has(fullPath)) await this.makeDirectory(fullPath, mode);
    await this.makeDirectory(target, mode);
  }

  /** The simulated runtime has no shims, which are all that this decides. */
  /** Undefined unless a test simulates file systems. Each path is on the one of its longest mount point. */
  mountPoints: readonly string[] | undefined;

  async fileSystemsOf(path: string): Promise<{ containing: string; below: string[] }> {
    if (this.mountPoints === undefined) throw new Error("file systems are not simulated");
    const above = this.mountPoints.filter((point) => `${path}/`.startsWith(`${point}/`));
    return {
      containing: above.sort((a, b) => b.length - a.length)[0] ?? "/",
      below: this.mountPoints.filter((point) => point.startsWith(`${path}/`)),
    };
  }

  async isMounted(path: string): Promise<boolean> {
    return this.mounts.has(path);
  }

  async applyFsGroup(path: string, group: number, _onRootMismatch: boolean): Promise<void> {
    this.fsGroups.set(path, group);
  }

  async shareMounts(): Promise<void> {}

  /** The mounts with private propagation. Containers do not see anything that is later mounted below these paths. */
  readonly privateMounts = new Set<string>();

  async receivesMountPropagation(path: string): Promise<boolean> {
    return !this.privateMounts.has(path);
  }

  async moveDirectory(from: string, to: string): Promise<void> {
    const move = <T>(map: Map<string, T>) => {
      for (const [path, value] of [...map])
        if (path === from || path.startsWith(`${from}/`)) {
          map.delete(path);
          map.set(to + path.slice(from.length), value);
        }
    };
    move(this.files);
    move(this.directories);
  }

  async removeTree(path: string): Promise<void> {
    for (const map of [this.files, this.directories])
      for (const existingPath of map.keys())
        if (existingPath === path || isBelow(existingPath, path)) map.delete(existingPath);
  }

  /** A file's text, for tests. */
  text(path: string): string | undefined {
    const file = this.files.get(path);
    return file && new TextDecoder().decode(file.content);
  }
}

/** A shutdown inhibitor whose host shuts down when the test calls `shutDown`. */
export class SimShutdownInhibitor implements ShutdownInhibitor {
  /** Whether the node has taken its inhibitor lock by calling `waitForShutdown`. */
  wasLockAcquired = false;
  /** Whether the node has released its inhibitor lock. */
  isReleased = false;
  maxDelaySeconds = Number.POSITIVE_INFINITY;
  shutDown: () => void = () => {};

  waitForShutdown(
    seconds: number,
    signal: AbortSignal,
  ): Promise<{ readonly seconds: number; release(): void } | undefined> {
    this.wasLockAcquired = true;
    const release = () => {
      this.isReleased = true;
    };
    return new Promise((resolve) => {
      signal.addEventListener("abort", () => resolve(undefined), { once: true });
      this.shutDown = () => resolve({ seconds: Math.min(seconds, this.maxDelaySeconds), release });
    });
  }
}

/**
 * A fake dialer. A connection succeeds if its "address:port" is in `openEndpoints`, or if the `accepts` callback allows
 * it. Connections echo their input.
 */
export class SimDialer implements Dialer {
  readonly openEndpoints = new Set<string>();
  /** The responses of gRPC servers, by "address:port/SERVICE/METHOD". */
  readonly grpcResponses = new Map<string, GrpcResponse>();
  readonly #accepts: (address: string, port: number) => boolean;

  constructor(accepts: (address: string, port: number) => boolean = () => false) {
    this.#accepts = accepts;
  }

  async callGrpc(address: string, port: number, method: string): Promise<GrpcResponse> {
    const response = this.grpcResponses.get(`${address}:${port}${method}`);
    if (response === undefined) throw new Error(`dial tcp ${address}:${port}: connect: connection refused`);
    return response;
  }

  connectInNetns(pid: number, port: number): Promise<Connection> {
    return this.connect(`inside ${pid}`, port);
  }

  async connect(address: string, port: number): Promise<Connection> {
    const endpoint = `${address}:${port}`;
    if (!this.openEndpoints.has(endpoint) && !this.#accepts(address, port))
      throw new Error(`dial tcp ${endpoint}: connect: connection refused`);
    const queue: Uint8Array[] = [];
    let wake: () => void = () => undefined;
    let isClosed = false;
    const end = () => {
      isClosed = true;
      wake();
    };
    return {
      input: (async function* () {
        while (true) {
          const bytes = queue.shift();
          if (bytes !== undefined) yield bytes;
          else if (isClosed) return;
          else
            await new Promise<void>((resolve) => {
              wake = resolve;
            });
        }
      })(),
      async write(bytes) {
        queue.push(bytes);
        wake();
      },
      end,
      close: end,
    };
  }
}

export const simHostInfo: HostInfo = {
  cpus: 4,
  memoryBytes: 8 * 2 ** 30,
  storageBytes: 100 * 2 ** 30,
  hasAppArmor: false,
  architecture: "amd64",
  osImage: "Simulated",
  kernelVersion: "0.0.0",
  machineId: "0123456789abcdef0123456789abcdef",
  systemUuid: "01234567-89ab-cdef-0123-456789abcdef",
  bootId: "fedcba98-7654-3210-fedc-ba9876543210",
  hostName: "boat",
  resolvConf: "nameserver 192.0.2.53\nsearch example.com\n",
  hostResolvConf: "nameserver 127.0.0.53\nsearch example.com\n",
  hosts: "127.0.0.1\tlocalhost\n",
};
