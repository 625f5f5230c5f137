import type { DeviceRequest, HealthTiming, Ulimit } from "../../wherry_api/deploy/compose_settings.ts";
import type { ExactImage } from "../../wherry_api/deploy/exact_images.ts";
import type { PostgresImage } from "../../wherry_api/deploy/postgres_image.ts";

/**
 * The container runtime interface that the kubelet uses. It follows CRI, with one sandbox per pod. It is implemented by
 * docker/real/runtime.ts and by the simulated runtime in sim/, and both pass the tests in runtime_contract.ts. All
 * methods throw RuntimeError on failure.
 *
 * Guarantees:
 * - Only containers with this cluster's label are listed, stopped or removed.
 * - createContainer and createPodSandbox are idempotent by name: a container that already has the name is reused,
 *   unless it has a different IP address or sandbox. In that case, it is replaced.
 * - A stopped or removed container never runs again. Removing a container that does not exist is not an error.
 * - A container that was stopped or removed, or is missing from a list, has no processes left.
 */
export interface ContainerRuntime {
  /** Returns the runtime's version and configuration. Throws if the runtime is unreachable. */
  version(signal?: AbortSignal): Promise<RuntimeVersion>;
  /** A much cheaper way than `version` to check that the runtime responds. */
  ping(): Promise<void>;

  /** Creates the sandbox without starting it; its containers may be created before it is started. */
  createPodSandbox(config: SandboxConfig): Promise<string>;
  /** Starts the sandbox. Its network namespace can then be entered through `pid`. */
  startPodSandbox(sandboxId: string): Promise<{ readonly pid: number }>;
  /** Kills the sandbox and every container in it. */
  stopPodSandbox(sandboxId: string): Promise<void>;
  removePodSandbox(sandboxId: string): Promise<void>;

  createContainer(sandboxId: string, config: ContainerConfig): Promise<string>;
  /** Extracts a tar archive at the root of a container that has not started, also into its volumes. Owners are kept. */
  putFiles(containerId: string, archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>;
  startContainer(containerId: string): Promise<void>;
  /**
   * Sends SIGTERM (or the image's stop signal), then SIGKILL after `graceSeconds`. Resolves when the container has
   * exited.
   */
  stopContainer(containerId: string, graceSeconds: number): Promise<void>;
  removeContainer(containerId: string): Promise<void>;
  /**
   * Changes the resources of a running container. `oomScoreAdjust` and omitted limits stay unchanged. Throws
   * InvalidArgument if the container uses more memory than the new limit.
   */
  updateContainer(containerId: string, resources: ContainerResources): Promise<void>;
  /**
   * Limits a running container's memory and swap together in cgroups v1, and only its swap in cgroups v2. The limit
   * lasts until the container exits.
   */
  setMemoryCeiling(containerId: string, bytes: number): Promise<void>;
  /** Has the kernel kill a running container's largest process for lack of memory. Needs cgroups v2. */
  enforceMemoryCeiling(containerId: string): Promise<void>;

  /** Lists this cluster's sandboxes and containers, running or not. `podUids` restricts the list to those pods. */
  list(podUids?: readonly string[]): Promise<{
    readonly sandboxes: readonly ObservedSandbox[];
    readonly containers: readonly ObservedContainer[];
  }>;
  /**
   * Yields an event when a container starts, exits or is removed, so that the caller can list again. Ends when `signal`
   * is aborted.
   */
  events(signal: AbortSignal): AsyncIterable<RuntimeEvent>;

  /** Whether a sandbox's process exists. It asks the kernel, so it works while the runtime is down. */
  isProcessRunning(pid: number): Promise<boolean>;
  /**
   * Whether a container may have mounted a directory whose path contains `path`, or one below it. It asks the kernel,
   * so it works while the runtime is down.
   */
  isMountedByContainer(path: string): Promise<boolean>;

  /** A path on the file system that holds images and writable layers, or undefined if none is known. */
  imageDirectory(): Promise<string | undefined>;
  /** Locates or measures the container's writable layer. Throws if neither is possible. */
  writableLayer(containerId: string): Promise<WritableLayer>;

  /** Finds an image by its name, its digest or its whole ID. */
  imageStatus(image: string): Promise<ObservedImage | undefined>;
  /**
   * Returns the repositories that an image was pulled from. The first call for an image is slow, because it reads the
   * entire image. Prefer the `sources` field from `imageStatus`, and call this only if that field is absent.
   */
  imageSources(imageId: string): Promise<readonly string[] | undefined>;
  /** Reads the user and group files of a local image. */
  imageAccounts(imageId: string): Promise<ImageAccounts>;
  /** Extracts the files of a local image into an empty directory, and syncs them to disk. */
  unpackImage(imageId: string, directory: string, signal: AbortSignal): Promise<void>;
  pullImage(image: string, signal?: AbortSignal, credentials?: RegistryCredentials): Promise<void>;
  /**
   * Exports the tagged image as an archive for `loadImage`. Reading the archive fails if it is incomplete. It may lack
   * the lowest `skippedLayerCount` layers, and is then only for `loadMissingLayers`.
   */
  saveImage(tag: string, signal: AbortSignal, skippedLayerCount?: number): Promise<AsyncIterable<Uint8Array>>;
  /**
   * Imports an image archive. If it is incomplete or for another architecture, throws InvalidArgument and changes no
   * tags.
   */
  loadImage(archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>;
  /** Like `loadImage`, but requests only the layers that the node lacks. The archive can set no other name. */
  loadMissingLayers(image: LayeredImage, signal: AbortSignal): Promise<void>;
  /** Points `tag`, which has the form NAME:TAG or NAME, at the image. */
  tagImage(imageId: string, tag: string): Promise<void>;
  listImages(): Promise<readonly ObservedImage[]>;
  /**
   * Removes an image by tag or by ID. With a tag, the image itself is removed only if it has no other tags. With an ID,
   * the image is removed even if it is tagged. Returns false if Docker rejects the removal, as it does for an image in
   * use. A missing image is not an error.
   */
  removeImage(reference: string): Promise<boolean>;

  logs(containerId: string, options: RuntimeLogOptions, signal: AbortSignal): Promise<AsyncIterable<LogChunk>>;
  exec(containerId: string, options: RuntimeExecOptions): Promise<RuntimeStream>;
  /** Kills the execs whose `mark` is selected, with what they have started. Resolves to the number of processes. */
  killMarkedExecs(isSelected: (mark: string) => boolean): Promise<number>;
  /** Attaches to a created or running container. Throws InvalidArgument if the container has exited. */
  attach(containerId: string, options: { readonly stdin: boolean; readonly tty: boolean }): Promise<RuntimeStream>;
}

export interface RuntimeVersion {
  /** For example "docker". */
  readonly name: string;
  /** For example "20.10.24". */
  readonly version: string;
  readonly operatingSystem: string;
  readonly kernelVersion: string;
  /** True if containers survive a restart of the Docker daemon. */
  readonly liveRestore: boolean;
  /** True if the runtime applies SELinux labels. */
  readonly hasSeLinux?: boolean;
  readonly cgroupDriver: "cgroupfs" | "systemd";
  /** The directory of the containers' logs and metadata. Images may be elsewhere: see `imageDirectory`. */
  readonly dataDir?: string;
  /**
   * A warning for the administrator. Set only if Docker recently switched between its classic and containerd image
   * stores.
   */
  readonly imageStoreWarning?: string;
  /** The available OCI runtimes. The default runtime has the name "". */
  readonly handlers: readonly RuntimeHandler[];
}

/**
 * The directory of a container's writable layer, which never changes. If the runtime cannot locate the directory, it
 * reports the layer's current size instead.
 */
export type WritableLayer =
  | {
      readonly directory: string;
      /** The directories of the image's layers, the topmost first. */
      readonly lowerDirectories: readonly string[];
    }
  | { readonly bytes: number };

/** An OCI runtime that a RuntimeClass can name. */
export interface RuntimeHandler {
  readonly name: string;
  readonly recursiveReadOnly: boolean;
}

/** The text of an image's /etc/passwd and /etc/group. A missing file is "". */
export interface ImageAccounts {
  readonly passwd: string;
  readonly group: string;
}

export interface SandboxConfig {
  /** True if the pod's mounts can hang by themselves. Such a pod does not share its containerd shim with other pods. */
  readonly mayHang?: boolean;
  readonly pod: { readonly namespace: string; readonly name: string; readonly uid: string };
  readonly attempt: number;
  readonly hostname: string;
  /** "pod" is a separate network namespace that the kubelet configures. "host" is the node's network namespace. */
  readonly network: "pod" | "host";
  readonly hostPid: boolean;
  readonly hostIpc: boolean;
  readonly shareProcessNamespace: boolean;
  /** For example "10.42.0.7/24". It is stored as a label, so that a restarted kubelet can find the IPs in use. */
  readonly podAddress?: string;
  readonly sysctls: Readonly<Record<string, string>>;
  /** Limits for the sum of the pod's containers. If absent, only the containers' own limits apply. */
  readonly limits?: PodLimits;
  readonly labels: Readonly<Record<string, string>>;
}

export interface PodLimits {
  readonly hugePages?: readonly { readonly pageBytes: number; readonly limitBytes: number }[];
  /** Microseconds of CPU time per 100 ms period. */
  readonly cpuQuotaMicros?: number;
  readonly memoryBytes?: number;
}

export interface ContainerConfig {
  readonly pod: { readonly namespace: string; readonly name: string; readonly uid: string };
  readonly name: string;
  /** The number of earlier starts of this container in this pod. */
  readonly attempt: number;
  readonly image: string;
  /** The image to run, if `image` now refers to another one. The container is still reported with `image`. */
  readonly imageId?: string | undefined;
  /** Defaults to the image's ENTRYPOINT. An empty list clears the ENTRYPOINT. */
  readonly command?: readonly string[];
  /** Defaults to the image's CMD. */
  readonly args?: readonly string[];
  readonly workingDir?: string;
  /** Defaults to the image's STOPSIGNAL. */
  readonly stopSignal?: string;
  /** The grace period if the runtime stops the container by itself, as at a reboot. */
  readonly stopTimeoutSeconds?: number;
  /** The name of a RuntimeHandler, or absent for the default handler. Sandboxes always use the default handler. */
  readonly runtimeHandler?: string;
  readonly env: readonly { readonly name: string; readonly value: string }[];
  readonly mounts: readonly Mount[];
  /** Docker volumes by name. Unlike an image's anonymous volumes, they are not removed with the container. */
  readonly namedVolumes?: readonly { readonly name: string; readonly containerPath: string }[];
  /** Device nodes of the host. `permissions` is a subset of "rwm" (default: "rwm"). */
  readonly devices?: readonly (Pick<Mount, "hostPath" | "containerPath"> & { readonly permissions?: string })[];
  /** Names in the Container Device Interface, such as "nvidia.com/gpu=0". */
  readonly cdiDevices?: readonly string[];
  readonly deviceRequests?: readonly DeviceRequest[];
  readonly deviceCgroupRules?: readonly string[];
  readonly pidsLimit?: number;
  readonly ulimits?: readonly Ulimit[];
  /** If set, the container gets a network namespace with only a loopback interface, instead of the sandbox's. */
  readonly noNetwork?: { readonly hostname: string };
  /** If true, the runtime's init process runs as PID 1. */
  readonly init?: true;
  readonly stdin: boolean;
  readonly stdinOnce: boolean;
  readonly tty: boolean;
  readonly resources: ContainerResources;
  readonly security: ContainerSecurity;
  /** The ID of the container whose PID namespace this container joins. */
  readonly pidNamespaceOf?: string;
  /** State that a restarted kubelet needs, such as the grace period and the applied settings. */
  readonly labels: Readonly<Record<string, string>>;
}

export interface Mount {
  readonly hostPath: string;
  readonly containerPath: string;
  readonly readOnly: boolean;
  /**
   * If true, the submounts of a read-only mount are read-only too. If absent, they keep the mode that they have on the
   * host.
   */
  readonly recursiveReadOnly?: true;
  /** Like `recursiveReadOnly`, but only if the runtime supports it. This is the default of `docker run`. */
  readonly recursiveReadOnlyIfPossible?: true;
  /** The mount propagation mode. The default is rprivate, which propagates nothing. */
  readonly propagation?: "rslave" | "rshared";
  /**
   * Populates `hostPath` if it is an empty directory. The image's directory at `containerPath` is copied there before
   * the mount, including its owner and mode.
   */
  readonly fillFromImage?: true;
  /** If set, a new tmpfs with these options is mounted instead of `hostPath`. */
  readonly tmpfs?: readonly string[];
}

export interface ContainerResources {
  readonly cpuShares?: number;
  /** Microseconds of CPU time per 100 ms period. */
  readonly cpuQuotaMicros?: number;
  readonly memoryLimitBytes?: number;
  /** If set, the limit bounds memory and swap together in cgroups v1, and each in v2. Otherwise, it forbids swap. */
  readonly maySwap?: boolean;
  readonly oomScoreAdjust: number;
}

export interface ContainerSecurity {
  readonly privileged: boolean;
  readonly runAsUser?: number;
  /** Requires `runAsUser`. If a group is set, Docker does not add the user's groups from the image's /etc/group. */
  readonly runAsGroup?: number;
  readonly supplementalGroups: readonly number[];
  readonly readOnlyRootFilesystem: boolean;
  readonly addCapabilities: readonly string[];
  readonly dropCapabilities: readonly string[];
  readonly noNewPrivileges: boolean;
  readonly seccompProfile: "unconfined" | "default" | { readonly localhost: string };
  /** The name of a loaded profile. If absent, Docker applies its default profile on hosts with AppArmor. */
  readonly appArmorProfile?: string;
  /** Parts of the SELinux label, such as "level:s0:c1,c2". Ignored on hosts without SELinux. */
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
  /** The image reference from the pod's spec. */
  readonly image: string;
  /** The ID that the runtime resolved `image` to. */
  readonly imageId: string;
  readonly exitCode?: number;
  readonly oomKilled?: boolean;
  /** The runtime's error message, if the container could not start. */
  readonly error?: string;
  /**
   * True if the container was removed while running, so its exit was not observed. Set by removed_containers.ts, never
   * by a runtime.
   */
  readonly lost?: boolean;
  /**
   * True if the kubelet killed the container in order to restart it, so it is restarted regardless of the restart
   * policy. Set by pod/worker_context.ts, never by a runtime.
   */
  readonly killedForRestart?: boolean;
  /**
   * True if the container must not be restarted under its Compose restart policy. Set by pod/final_exits.ts, never by a
   * runtime.
   */
  readonly isFinalExit?: boolean;
  readonly createdAtMs: number;
  readonly startedAtMs?: number;
  readonly finishedAtMs?: number;
  readonly labels: Readonly<Record<string, string>>;
}

export interface RuntimeEvent {
  readonly type: "started" | "died" | "removed" | "other";
  readonly podUid: string;
  /** The ID of the affected container or sandbox, if any. */
  readonly containerId?: string;
}

export interface LayeredImage {
  readonly name: string;
  /** The digests of the uncompressed layers, base layer first. Empty if they are unknown. */
  readonly layers: readonly string[];
  /** Opens an archive that may lack the lowest layers. If loading it fails, this is called again with 0. */
  archive(skippedLayerCount: number): Promise<AsyncIterable<Uint8Array>>;
}

export interface ObservedImage {
  readonly id: string;
  readonly tags: readonly string[];
  readonly sizeBytes: number;
  /**
   * A digest of the image's layers and config. Unlike `id`, it is the same in Docker's classic and containerd image
   * stores. `listImages` does not report it.
   */
  readonly content?: string;
  /** The digests of the uncompressed layers, base layer first. `listImages` does not report them. */
  readonly layers?: readonly string[];
  /**
   * The repositories that the image was pulled from. Empty if it was built or loaded locally, and absent if unknown.
   */
  readonly sources?: readonly string[];
  /** The image's REPOSITORY@DIGEST references. The containerd image store also has them for locally built images. */
  readonly digests?: readonly string[];
  /** A GOARCH value, such as "arm64". `listImages` does not report it. */
  readonly architecture?: string;
  /** The image's USER: a number, a name, or "". */
  readonly user: string;
  /** The TCP ports of the image's EXPOSE, in ascending order. */
  readonly exposedPorts?: readonly number[];
  /** The paths of the image's VOLUME. */
  readonly volumes?: readonly string[];
  readonly healthCheck?: HealthTiming & { readonly command: readonly string[] };
  readonly postgres?: ExactImage["postgres"] & PostgresImage;
  /** The image's POSTGRES_INITDB_ARGS. */
  readonly initdbArgs?: string | undefined;
}

/** Credentials for pulling from a private registry. */
export interface RegistryCredentials {
  readonly username: string;
  readonly password: string;
  /** A token from the registry. If set, it is used instead of the password. */
  readonly identityToken?: string;
  /** The registry as the Docker config names it, such as "https://index.docker.io/v1/". */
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
  /**
   * The timeout, used for exec probes. When it expires, the process is abandoned and `exitCode` rejects with Timeout.
   */
  readonly timeoutMs?: number;
  /** A text by which `killMarkedExecs` finds the process later. */
  readonly mark?: string | undefined;
}

export interface RuntimeStream {
  /** Resolves when an exec's process has started, or has failed to. Docker returns the stream before that. */
  untilStarted?(): Promise<void>;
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

/**
 * The end of a client's input detaches it from a container without `stdinOnce`. Output is passed on for this much
 * longer, so that the client sees a prompt response to its last line.
 */
export const detachDelayMs = 1000;
