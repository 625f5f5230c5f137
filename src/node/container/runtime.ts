import type { DeviceRequest, HealthTiming, Ulimit } from "../../kinds/core/pod/compose_settings.ts";

/**
 * What the kubelet needs from a container runtime: CRI's operations, with one sandbox for each pod. It is implemented
 * by docker/real/runtime.ts and by the simulated runtime in sim/, and both pass runtime_contract.ts. All calls reject
 * with RuntimeError.
 *
 * Guarantees:
 * - Only containers with this cluster's label are listed, stopped or removed.
 * - createContainer and createPodSandbox are idempotent by name. An existing container with the same name is returned,
 *   unless it has another IP address or is in another sandbox: then it is replaced.
 * - A stopped or removed container stays so. Removing a container that does not exist is not an error.
 * - A container that was stopped or removed, or is missing from a list, has no processes left.
 */
export interface ContainerRuntime {
  /** Resolves when the engine answers. */
  version(signal?: AbortSignal): Promise<RuntimeVersion>;
  /** The same at next to no cost. */
  ping(): Promise<void>;

  /** Creates the sandbox without starting it; its containers may be created before it is started. */
  createPodSandbox(config: SandboxConfig): Promise<string>;
  /** Starts it; afterwards its network namespace can be reached through `pid`. */
  startPodSandbox(sandboxId: string): Promise<{ readonly pid: number }>;
  /** Kills the sandbox and every container in it. */
  stopPodSandbox(sandboxId: string): Promise<void>;
  removePodSandbox(sandboxId: string): Promise<void>;

  createContainer(sandboxId: string, config: ContainerConfig): Promise<string>;
  startContainer(containerId: string): Promise<void>;
  /** SIGTERM (or the image's signal), then SIGKILL after `graceSeconds`. Resolves when it has ended. */
  stopContainer(containerId: string, graceSeconds: number): Promise<void>;
  removeContainer(containerId: string): Promise<void>;
  /**
   * Other limits for a container that runs on; its oomScoreAdjust stays, and so does a limit that is absent here. Rejects with
   * InvalidArgument when it uses more memory than it is to have.
   */
  updateContainer(containerId: string, resources: ContainerResources): Promise<void>;

  /** Sandboxes and containers of this cluster on this engine, running or not. With `podUids`, only of those pods. */
  list(podUids?: readonly string[]): Promise<{
    readonly sandboxes: readonly ObservedSandbox[];
    readonly containers: readonly ObservedContainer[];
  }>;
  /** Tells that something changed (started, died, was removed); the consumer lists again. Ends on `signal`. */
  events(signal: AbortSignal): AsyncIterable<RuntimeEvent>;

  /** A path on the file system that holds images and writable layers, or undefined if none is known. */
  imageDirectory(): Promise<string | undefined>;
  /** Rejects if the layer can be neither found nor measured. */
  writableLayer(containerId: string): Promise<WritableLayer>;

  imageStatus(image: string): Promise<ObservedImage | undefined>;
  /** Finds the `sources` that `imageStatus` left out. This reads the whole image, once for each ID. */
  imageSources(imageId: string): Promise<readonly string[] | undefined>;
  /** Of an image that is present, by its ID. */
  imageAccounts(imageId: string): Promise<ImageAccounts>;
  /** Writes the files of an image that is present into an empty directory, and syncs them to disk. */
  unpackImage(imageId: string, directory: string, signal: AbortSignal): Promise<void>;
  pullImage(image: string, signal?: AbortSignal, login?: RegistryCredentials): Promise<void>;
  /** An archive of the image under that tag, for `loadImage`. Reading it fails if the archive is incomplete. */
  saveImage(tag: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>>;
  /** Rejects with InvalidArgument, and changes no tag, if the archive is incomplete or for another architecture. */
  loadImage(archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>;
  listImages(): Promise<readonly ObservedImage[]>;
  /**
   * Removes a tag, and with the last tag the image. An ID removes the image even if it has a tag. Resolves to false if
   * Docker rejects that, as it does for an image in use. An absent image is not an error.
   */
  removeImage(reference: string): Promise<boolean>;

  logs(containerId: string, options: RuntimeLogOptions, signal: AbortSignal): Promise<AsyncIterable<LogChunk>>;
  exec(containerId: string, options: RuntimeExecOptions): Promise<RuntimeStream>;
  /** Rejects with InvalidArgument if the container has exited. Docker also attaches to one that has yet to start. */
  attach(containerId: string, options: { readonly stdin: boolean; readonly tty: boolean }): Promise<RuntimeStream>;
}

export interface RuntimeVersion {
  /** "docker". */
  readonly name: string;
  /** "20.10.24". */
  readonly version: string;
  readonly operatingSystem: string;
  readonly kernelVersion: string;
  /** Containers survive a restart of the engine. */
  readonly liveRestore: boolean;
  readonly cgroupDriver: "cgroupfs" | "systemd";
  /** The directory of the containers' logs and metadata. Images may be elsewhere: see `imageDirectory`. */
  readonly dataDir?: string;
  /** A message for the administrator, if the image store was recently switched. */
  readonly storeSwitch?: string;
  /** The default runtime has the name "". */
  readonly handlers: readonly RuntimeHandler[];
}

/** The directory of a container's writable layer, which does not change, or else its current size. */
export type WritableLayer = { readonly directory: string } | { readonly bytes: number };

/** An OCI runtime that a RuntimeClass can name. */
export interface RuntimeHandler {
  readonly name: string;
  readonly recursiveReadOnly: boolean;
}

/** The text of an image's /etc/passwd and /etc/group; "" for a file that it does not have. */
export interface ImageAccounts {
  readonly passwd: string;
  readonly group: string;
}

export interface SandboxConfig {
  /** The pod mounts storage that outlives it, which can hang, and which backups pause the pod for. */
  readonly hasStorage?: boolean;
  readonly pod: { readonly namespace: string; readonly name: string; readonly uid: string };
  readonly attempt: number;
  readonly hostname: string;
  /** "pod": a network of its own, wired by the kubelet; "host": the node's. */
  readonly network: "pod" | "host";
  readonly hostPid: boolean;
  readonly hostIpc: boolean;
  readonly shareProcessNamespace: boolean;
  /** "10.42.0.7/24": kept as a label, so that a restarted kubelet knows which addresses are taken. */
  readonly podAddress?: string;
  readonly sysctls: Readonly<Record<string, string>>;
  /** What all its containers may have together; absent: each has its own limits, and that is all. */
  readonly limits?: PodLimits;
  readonly labels: Readonly<Record<string, string>>;
}

export interface PodLimits {
  readonly hugePages?: readonly { readonly pageBytes: number; readonly limitBytes: number }[];
  /** Microseconds of processor time in each 100 ms. */
  readonly cpuQuotaMicros?: number;
  readonly memoryBytes?: number;
}

export interface ContainerConfig {
  readonly pod: { readonly namespace: string; readonly name: string; readonly uid: string };
  readonly name: string;
  /** How often this container of this pod has been started before. */
  readonly attempt: number;
  readonly image: string;
  /** The image's ENTRYPOINT and CMD are kept where these are absent. An empty command leaves only CMD. */
  readonly command?: readonly string[];
  readonly args?: readonly string[];
  readonly workingDir?: string;
  /** Absent: the image's STOPSIGNAL. */
  readonly stopSignal?: string;
  /** The name of a RuntimeHandler; absent: the default one. Sandboxes always use the default one. */
  readonly runtimeHandler?: string;
  readonly env: readonly { readonly name: string; readonly value: string }[];
  readonly mounts: readonly Mount[];
  /** Docker volumes by name. Unlike an image's anonymous volumes, they are not removed with the container. */
  readonly namedVolumes?: readonly { readonly name: string; readonly containerPath: string }[];
  /** Device nodes of the host. `permissions` is a part of "rwm", and all of it by default. */
  readonly devices?: readonly (Pick<Mount, "hostPath" | "containerPath"> & { readonly permissions?: string })[];
  /** Names in the Container Device Interface, such as "nvidia.com/gpu=0". */
  readonly cdiDevices?: readonly string[];
  readonly deviceRequests?: readonly DeviceRequest[];
  readonly deviceCgroupRules?: readonly string[];
  readonly pidsLimit?: number;
  readonly ulimits?: readonly Ulimit[];
  /** The container gets a network namespace with only a loopback interface, instead of the sandbox's. */
  readonly noNetwork?: { readonly hostname: string };
  /** The runtime's init process runs as PID 1. */
  readonly init?: true;
  readonly stdin: boolean;
  readonly stdinOnce: boolean;
  readonly tty: boolean;
  readonly resources: ContainerResources;
  readonly security: ContainerSecurity;
  /** The container whose processes it sees, by its id. */
  readonly processesOf?: string;
  /** Kept as labels: restartCount, the hash of the container's spec, what a restarted kubelet must know. */
  readonly labels: Readonly<Record<string, string>>;
}

export interface Mount {
  readonly hostPath: string;
  readonly containerPath: string;
  readonly readOnly: boolean;
  /** Mounts below a read-only mount are read-only too. Absent: they stay as they are on the host. */
  readonly recursiveReadOnly?: true;
  /** Mounts below a read-only mount are read-only too if the runtime supports that, as with `docker run`. */
  readonly defaultReadOnly?: true;
  /** Absent: what is mounted on either side later stays there. */
  readonly propagation?: "rslave" | "rshared";
  /** If `hostPath` is empty, it first gets the files, owner and mode that the image has at `containerPath`. */
  readonly fillFromImage?: true;
  /** A new tmpfs with these options is mounted instead of `hostPath`. */
  readonly tmpfs?: readonly string[];
}

export interface ContainerResources {
  readonly cpuShares?: number;
  /** Microseconds of processor time in each 100 ms. */
  readonly cpuQuotaMicros?: number;
  readonly memoryLimitBytes?: number;
  readonly oomScoreAdjust: number;
}

export interface ContainerSecurity {
  readonly privileged: boolean;
  readonly runAsUser?: number;
  /** Only with `runAsUser`. If it is set, the user's groups in the image are not added. */
  readonly runAsGroup?: number;
  readonly supplementalGroups: readonly number[];
  readonly readOnlyRootFilesystem: boolean;
  readonly addCapabilities: readonly string[];
  readonly dropCapabilities: readonly string[];
  readonly noNewPrivileges: boolean;
  readonly seccompProfile: "unconfined" | "default" | { readonly localhost: string };
  /** The name of a profile that the kernel has; absent: the engine's own, where the machine has AppArmor. */
  readonly appArmorProfile?: string;
  /** Parts of its SELinux label: "level:s0:c1,c2". Of no effect on a machine without SELinux. */
  readonly seLinuxLabel: readonly string[];
}

export interface ObservedSandbox {
  readonly id: string;
  readonly pod: { readonly namespace: string; readonly name: string; readonly uid: string };
  readonly attempt: number;
  readonly state: "created" | "running" | "exited";
  readonly pid?: number;
  readonly podAddress?: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly createdAtMs: number;
}

export interface ObservedContainer {
  readonly id: string;
  readonly sandboxId: string;
  readonly pod: { readonly namespace: string; readonly name: string; readonly uid: string };
  readonly name: string;
  readonly attempt: number;
  readonly state: "created" | "running" | "exited";
  /** What the pod asked for, and what the engine resolved it to. */
  readonly image: string;
  readonly imageId: string;
  readonly exitCode?: number;
  readonly oomKilled?: boolean;
  /** The engine's message when it could not start. */
  readonly error?: string;
  /** Nobody saw its end: it was removed while it ran. Never said by an engine (removed_containers.ts). */
  readonly lost?: boolean;
  /** The kubelet ended it to start another, whatever the pod's policy says of its exit code. Never said by an engine (worker_context.ts). */
  readonly replaced?: boolean;
  /** Its Compose restart policy leaves it exited. Never set by a runtime (pod/final_exits.ts). */
  readonly isFinal?: boolean;
  readonly createdAtMs: number;
  readonly startedAtMs?: number;
  readonly finishedAtMs?: number;
  readonly labels: Readonly<Record<string, string>>;
}

export interface RuntimeEvent {
  readonly type: "started" | "died" | "removed" | "other";
  readonly podUid: string;
  /** Which container or sandbox; absent where the event is about none. */
  readonly containerId?: string;
}

export interface ObservedImage {
  readonly id: string;
  readonly tags: readonly string[];
  readonly sizeBytes: number;
  /** A digest of its layers and settings, which is the same in both image stores. Absent in a list. */
  readonly content?: string;
  /** The repositories that it was pulled from. Empty if it was built or loaded. Absent if that is unknown. */
  readonly sources?: readonly string[];
  /** Its references of the form REPOSITORY@DIGEST. The containerd store has them for local images too. */
  readonly digests?: readonly string[];
  /** In Go's terms, such as "arm64". `listImages` does not report it. */
  readonly architecture?: string;
  /** The image's USER: a number, a name, or "". */
  readonly user: string;
  /** The TCP ports of the image's EXPOSE, in ascending order. */
  readonly exposedPorts?: readonly number[];
  readonly healthCheck?: HealthTiming & { readonly command: readonly string[] };
}

/** Who pulls, where a registry asks. */
export interface RegistryCredentials {
  readonly username: string;
  readonly password: string;
  /** In place of a password, where the registry gave one. */
  readonly identityToken?: string;
  /** As the login names it: "https://index.docker.io/v1/". */
  readonly serverAddress: string;
}

export interface RuntimeLogOptions {
  readonly follow: boolean;
  readonly timestamps: boolean;
  readonly tailLines?: number;
  /** Seconds since the epoch. */
  readonly since?: number;
  readonly stdout: boolean;
  readonly stderr: boolean;
}

export interface LogChunk {
  readonly stream: "stdout" | "stderr";
  readonly bytes: Uint8Array;
}

export interface RuntimeExecOptions {
  readonly command: readonly string[];
  readonly stdin: boolean;
  readonly tty: boolean;
  /** For probes: the process is given up after this long, and `exitCode` rejects with Timeout. */
  readonly timeoutMs?: number;
}

export interface RuntimeStream {
  readonly output: AsyncIterable<LogChunk>;
  writeStdin(bytes: Uint8Array): Promise<void>;
  endStdin(): void;
  resize(columns: number, rows: number): Promise<void>;
  readonly exitCode: Promise<number | undefined>;
  close(): void;
}

export type RuntimeErrorCode =
  | "Unavailable"
  | "NotFound"
  | "ImageNotFound"
  | "RegistryUnavailable"
  | "InvalidArgument"
  | "StartFailed"
  | "Timeout"
  | "Unknown";

export class RuntimeError extends Error {
  override readonly name = "RuntimeError";
  readonly code: RuntimeErrorCode;

  constructor(code: RuntimeErrorCode, message: string, cause?: unknown) {
    super(message, { cause });
    this.code = code;
  }
}
