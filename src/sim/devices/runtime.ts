/** Implements ContainerRuntime on the simulated Docker daemon. It passes the same contract suite as real Docker. */

import { type Clock, sleep } from "../../env/clock.ts";
import { untilAborted } from "../../lib/abort.ts";
import { readTar } from "../../lib/tar.ts";
import {
  type ContainerConfig,
  type ContainerResources,
  type ContainerRuntime,
  detachDelayMs,
  type ImageAccounts,
  type LayeredImage,
  type LogChunk,
  type ObservedContainer,
  type ObservedImage,
  type ObservedSandbox,
  RuntimeError,
  type RuntimeEvent,
  type RuntimeExecOptions,
  type RuntimeHandler,
  type RuntimeLogOptions,
  type RuntimeStream,
  type RuntimeVersion,
  type SandboxConfig,
} from "../../node/container/runtime.ts";
import { imageArchive, parseImageArchive, type SimImage } from "./built_image.ts";
import type { SimProcess } from "./container_process.ts";
import type { SimPostgres } from "./postgres.ts";

/** The constant memory usage of every container. */
const containerMemoryBytes = 1_000_000;

export interface SimSandbox {
  readonly id: string;
  readonly cluster: string;
  readonly config: SandboxConfig;
  readonly createdAtMs: number;
  state: "created" | "running" | "exited";
  pid: number;
}

export interface SimContainer {
  readonly id: string;
  readonly cluster: string;
  readonly sandboxId: string;
  readonly config: ContainerConfig;
  /** Initially the resources in `config`. `updateContainer` changes them. */
  resources: ContainerResources;
  ceilingBytes?: number;
  wasSqueezed?: boolean;
  readonly createdAtMs: number;
  process: SimProcess | undefined;
  state: "created" | "running" | "exited";
  startedAtMs?: number;
  finishedAtMs?: number;
  exitCode?: number;
  oomKilled: boolean;
  error?: string;
  readonly outputListeners: Set<(chunk: LogChunk) => void>;
}

export type RuntimeOperation =
  "list" | "create" | "start" | "stop" | "remove" | "update" | "pull" | "exec" | "logs" | "version" | "image";

/** What the runtime needs from the daemon. `SimDocker` implements it. */
export interface SimDaemon {
  /** Gets each file that is copied into a container. `text` is Latin-1. */
  readonly onPutFile?: ((container: string, path: string, text: string) => void) | undefined;
  readonly clock: Clock;
  readonly available: boolean;
  readonly sandboxes: Map<string, SimSandbox>;
  readonly containers: Map<string, SimContainer>;
  readonly frozenPods: ReadonlySet<string>;
  volumePathOf(image: string): string | undefined;
  /** Fake programs for `exec`, by name. Each function returns the script that the simulated process runs. */
  readonly programs: ReadonlyMap<string, (container: ContainerConfig) => readonly string[]>;
  readonly postgres: Pick<SimPostgres, "exec"> | undefined;
  readonly runtimeHandlers: readonly RuntimeHandler[];
  readonly accounts: ImageAccounts;
  /** Starts an operation: waits for a random latency between `fromMs` and `toMs`, and throws if a fault is injected. */
  simulateCall(verb: RuntimeOperation, fromMs: number, toMs: number): Promise<void>;
  now(): number;
  newId(): string;
  newPid(): number;
  run(container: SimContainer): void;
  startProcess(argv: readonly string[], onOutput: (chunk: LogChunk) => void): SimProcess;
  kill(containerId: string): void;
  stopSandbox(sandboxId: string): void;
  /** Removes a sandbox or a container, like `docker rm -f`. */
  forceRemove(id: string): void;
  image(name: string): ObservedImage | undefined;
  images(): ObservedImage[];
  addImage(name: string, options?: { readonly id?: string | undefined }): void;
  tagImage(name: string, tag: string): void;
  addBuiltImage(tag: string, image: SimImage): void;
  /** Undefined unless the image is present and came from a build. */
  builtImage(name: string): SimImage | undefined;
  pull(name: string): void;
  removeImage(reference: string): boolean;
  emit(event: RuntimeEvent): void;
  /** Returns a function that unsubscribes the listener. */
  listen(listener: (event: RuntimeEvent | "disconnected") => void): () => void;
}

export class SimRuntime implements ContainerRuntime {
  readonly #docker: SimDaemon;
  readonly #cluster: string;
  readonly #markedExecs = new Map<{ kill(): void }, string>();

  constructor(docker: SimDaemon, cluster: string) {
    this.#docker = docker;
    this.#cluster = cluster;
  }

  async version(): Promise<RuntimeVersion> {
    await this.#docker.simulateCall("version", 1, 3);
    return {
      name: "docker",
      version: "0.0.0",
      operatingSystem: "simulated",
      kernelVersion: "0.0.0",
      liveRestore: false,
      cgroupDriver: "cgroupfs",
      handlers: this.#docker.runtimeHandlers,
    };
  }

  async ping(): Promise<void> {
    await this.#docker.simulateCall("version", 1, 3);
  }

  isProcessRunning = async (pid: number) =>
    [...this.#docker.sandboxes.values()].some((sandbox) => sandbox.pid === pid && sandbox.state === "running");
  isMountedByContainer = async (path: string) =>
    [...this.#docker.containers.values()].some(
      ({ state, config }) => state === "running" && config.mounts.some(({ hostPath }) => hostPath.includes(path)),
    );
  imageDirectory = async () => "/var/lib/containerd";
  writableLayer = async (id: string) => ({
    directory: `/var/lib/containerd/${id}`,
    lowerDirectories: ["/var/lib/containerd/image"],
  });

  #sandbox(id: string): SimSandbox {
    const sandbox = this.#docker.sandboxes.get(id);
    if (sandbox?.cluster === this.#cluster) return sandbox;
    throw new RuntimeError("NotFound", `Cannot find the sandbox ${id}`);
  }

  #container(id: string): SimContainer {
    const container = this.#docker.containers.get(id);
    if (container?.cluster === this.#cluster) return container;
    throw new RuntimeError("NotFound", `Cannot find the container ${id}`);
  }

  async createPodSandbox(config: SandboxConfig): Promise<string> {
    await this.#docker.simulateCall("create", 9, 25);
    for (const sandbox of this.#docker.sandboxes.values())
      if (sandbox.config.pod.uid === config.pod.uid && sandbox.config.attempt === config.attempt) {
        if (sandbox.config.podAddress === config.podAddress) return sandbox.id;
        this.#docker.forceRemove(sandbox.id);
      }
    const id = this.#docker.newId();
    const createdAtMs = this.#docker.now();
    this.#docker.sandboxes.set(id, { id, cluster: this.#cluster, config, createdAtMs, state: "created", pid: 0 });
    return id;
  }

  async startPodSandbox(sandboxId: string): Promise<{ readonly pid: number }> {
    await this.#docker.simulateCall("start", 160, 190);
    const sandbox = this.#sandbox(sandboxId);
    if (sandbox.state === "exited") throw new RuntimeError("StartFailed", `the sandbox ${sandboxId} has exited`);
    if (sandbox.state === "created") {
      sandbox.state = "running";
      sandbox.pid = this.#docker.newPid();
      this.#docker.emit({ type: "started", podUid: sandbox.config.pod.uid });
    }
    return { pid: sandbox.pid };
  }

  async stopPodSandbox(sandboxId: string): Promise<void> {
    await this.#docker.simulateCall("stop", 20, 60);
    this.#docker.stopSandbox(sandboxId);
  }

  async removePodSandbox(sandboxId: string): Promise<void> {
    await this.#docker.simulateCall("remove", 20, 50);
    const sandbox = this.#docker.sandboxes.get(sandboxId);
    if (!sandbox) return;
    this.#docker.stopSandbox(sandboxId);
    this.#docker.sandboxes.delete(sandboxId);
    this.#docker.emit({ type: "removed", podUid: sandbox.config.pod.uid });
  }

  async createContainer(sandboxId: string, requested: ContainerConfig): Promise<string> {
    await this.#docker.simulateCall("create", 9, 25);
    const sandbox = this.#sandbox(sandboxId);
    const config = { ...requested, imageId: this.#docker.image(requested.imageId ?? requested.image)?.id };
    if (config.imageId === undefined)
      throw new RuntimeError("ImageNotFound", `Cannot create the container ${config.name}: no image ${config.image}`);
    for (const existing of this.#docker.containers.values()) {
      const { pod, name, attempt } = existing.config;
      if (pod.uid === config.pod.uid && name === config.name && attempt === config.attempt) {
        if (existing.sandboxId === sandboxId) return existing.id;
        this.#docker.forceRemove(existing.id);
      }
    }
    const id = this.#docker.newId();
    this.#docker.containers.set(id, {
      id,
      cluster: this.#cluster,
      sandboxId: sandbox.id,
      config,
      resources: config.resources,
      createdAtMs: this.#docker.now(),
      process: undefined,
      state: "created",
      oomKilled: false,
      outputListeners: new Set(),
    });
    return id;
  }

  async putFiles(containerId: string, archive: AsyncIterable<Uint8Array>): Promise<void> {
    await this.#docker.simulateCall("create", 9, 25);
    const { id } = this.#container(containerId);
    for await (const { path, type, content } of readTar(archive)) {
      const bytes = Buffer.concat(await Array.fromAsync(content));
      if (type === "file") this.#docker.onPutFile?.(id, `/${path}`, bytes.toString("latin1"));
    }
  }

  async startContainer(containerId: string): Promise<void> {
    await this.#docker.simulateCall("start", 65, 95);
    const container = this.#container(containerId);
    if (container.state === "running") return;
    if (container.state === "exited") throw new RuntimeError("StartFailed", `the container ${containerId} has exited`);
    if (this.#docker.sandboxes.get(container.sandboxId)?.state !== "running")
      throw new RuntimeError("StartFailed", `cannot join the sandbox ${container.sandboxId}: it is not running`);
    this.#docker.run(container);
  }

  async stopContainer(containerId: string, graceSeconds: number): Promise<void> {
    await this.#docker.simulateCall("stop", 5, 20);
    const container = this.#docker.containers.get(containerId);
    if (container?.state !== "running" || !container.process) return;
    container.process.terminate();
    const timer = this.#docker.clock.schedule(graceSeconds * 1000, () => this.#docker.kill(containerId));
    await container.process.exitCode;
    timer.cancel();
    // Yield, so that the exit is recorded before this call returns.
    await Promise.resolve();
  }

  async removeContainer(containerId: string): Promise<void> {
    await this.#docker.simulateCall("remove", 15, 40);
    const container = this.#docker.containers.get(containerId);
    if (!container) return;
    this.#docker.kill(containerId);
    this.#docker.containers.delete(containerId);
    this.#docker.emit({ type: "removed", podUid: container.config.pod.uid });
  }

  async updateContainer(containerId: string, resources: ContainerResources): Promise<void> {
    await this.#docker.simulateCall("update", 5, 15);
    const container = this.#container(containerId);
    const { memoryLimitBytes } = resources;
    if (memoryLimitBytes !== undefined && memoryLimitBytes < containerMemoryBytes)
      throw new RuntimeError(
        "InvalidArgument",
        `Cannot update the container ${containerId}: it uses more memory than that`,
      );
    container.resources = { ...container.resources, ...resources };
  }

  async setMemoryCeiling(containerId: string, bytes: number): Promise<void> {
    await this.#docker.simulateCall("update", 5, 15);
    this.#container(containerId).ceilingBytes = bytes;
  }

  async enforceMemoryCeiling(containerId: string): Promise<void> {
    this.#container(containerId).wasSqueezed = true;
  }

  async list(
    podUids?: readonly string[],
  ): Promise<{ sandboxes: readonly ObservedSandbox[]; containers: readonly ObservedContainer[] }> {
    await this.#docker.simulateCall("list", 1, 5);
    const filterByClusterAndPod = <T extends Pick<SimContainer, "cluster"> & { config: Pick<ContainerConfig, "pod"> }>(
      all: Iterable<T>,
    ) =>
      [...all].filter(
        ({ cluster, config }) => cluster === this.#cluster && (podUids?.includes(config.pod.uid) ?? true),
      );
    return {
      sandboxes: filterByClusterAndPod(this.#docker.sandboxes.values()).map(
        ({ id, config, state, pid, createdAtMs }) => ({
          id,
          pod: config.pod,
          attempt: config.attempt,
          state,
          ...(state === "running" ? { pid } : {}),
          ...(config.podAddress === undefined ? {} : { podAddress: config.podAddress }),
          labels: config.labels,
          createdAtMs,
        }),
      ),
      containers: filterByClusterAndPod(this.#docker.containers.values()).map((container) => {
        const { id, sandboxId, config, state, createdAtMs, startedAtMs, finishedAtMs, exitCode, error } = container;
        return {
          id,
          sandboxId,
          pod: config.pod,
          name: config.name,
          attempt: config.attempt,
          state,
          image: config.image,
          imageId: config.imageId ?? "sha256:unknown",
          createdAtMs,
          labels: config.labels,
          ...(startedAtMs === undefined ? {} : { startedAtMs }),
          ...(finishedAtMs === undefined ? {} : { finishedAtMs }),
          ...(exitCode === undefined ? {} : { exitCode, oomKilled: container.oomKilled }),
          ...(error === undefined ? {} : { error }),
        };
      }),
    };
  }

  async *events(signal: AbortSignal): AsyncGenerator<RuntimeEvent> {
    while (!signal.aborted) {
      if (!this.#docker.available) {
        await sleep(this.#docker.clock, 100, signal);
        continue;
      }
      // Start with an event for no particular pod, which signals that the stream has (re)connected.
      const queue: (RuntimeEvent | "disconnected")[] = [{ type: "other", podUid: "" }];
      let wake: () => void = () => undefined;
      const unsubscribe = this.#docker.listen((event) => {
        queue.push(event);
        wake();
      });
      const abort = () => wake();
      signal.addEventListener("abort", abort);
      try {
        while (!signal.aborted) {
          const event = queue.shift();
          if (event === "disconnected") break;
          if (event !== undefined) yield event;
          else
            await new Promise<void>((resolve) => {
              wake = resolve;
              if (signal.aborted || queue.length > 0) resolve();
            });
        }
      } finally {
        unsubscribe();
        signal.removeEventListener("abort", abort);
      }
    }
  }

  async imageStatus(image: string): Promise<ObservedImage | undefined> {
    await this.#docker.simulateCall("image", 1, 2);
    const found = this.#docker.image(image);
    const volume = this.#docker.volumePathOf(image);
    return found && volume ? { ...found, volumes: [volume] } : found;
  }

  async imageSources(imageId: string): Promise<readonly string[] | undefined> {
    return this.#docker.image(imageId)?.sources;
  }

  async unpackImage(): Promise<void> {
    await this.#docker.simulateCall("image", 100, 500);
  }

  async imageAccounts(): Promise<ImageAccounts> {
    return this.#docker.accounts;
  }

  async pullImage(image: string): Promise<void> {
    await this.#docker.simulateCall("pull", 500, 3000);
    this.#docker.pull(image);
  }

  async saveImage(tag: string): Promise<AsyncIterable<Uint8Array>> {
    await this.#docker.simulateCall("image", 100, 500);
    if (this.#docker.image(tag) === undefined) throw new RuntimeError("NotFound", `Cannot save the image ${tag}`);
    const built = this.#docker.builtImage(tag);
    if (built !== undefined) return imageArchive(tag, built);
    // Only images from a simulated build have a tar archive. For any other image, the archive is its name and ID.
    const id = this.#docker.image(tag)?.id;
    return (async function* () {
      yield new TextEncoder().encode(`${tag} ${id}`);
    })();
  }

  loadImage(archive: AsyncIterable<Uint8Array>): Promise<void> {
    return this.#load(archive, undefined);
  }

  async loadMissingLayers({ name, archive }: LayeredImage): Promise<void> {
    await this.#load(await archive(0), name);
  }

  async #load(archive: AsyncIterable<Uint8Array>, renameTo: string | undefined): Promise<void> {
    await this.#docker.simulateCall("image", 100, 500);
    const bytes = Buffer.concat(await Array.fromAsync(archive));
    const isTar = bytes.includes(0);
    if (isTar) {
      const { name, image } = await parseImageArchive(bytes);
      return this.#docker.addBuiltImage(renameTo ?? name, image);
    }
    const [name = "", id] = bytes.toString().split(" ");
    this.#docker.addImage(renameTo ?? name, { id });
  }

  async tagImage(imageId: string, tag: string): Promise<void> {
    await this.#docker.simulateCall("image", 1, 2);
    this.#docker.tagImage(imageId, tag);
  }

  async listImages(): Promise<readonly ObservedImage[]> {
    await this.#docker.simulateCall("image", 1, 2);
    return this.#docker.images();
  }

  async removeImage(imageId: string): Promise<boolean> {
    await this.#docker.simulateCall("image", 5, 50);
    return this.#docker.removeImage(imageId);
  }

  async logs(containerId: string, options: RuntimeLogOptions, signal: AbortSignal): Promise<AsyncIterable<LogChunk>> {
    await this.#docker.simulateCall("logs", 1, 3);
    const { process } = this.#container(containerId);
    const isRequestedStream = (chunk: LogChunk) => (chunk.stream === "stdout" ? options.stdout : options.stderr);
    const all = process?.read(0, options.follow, signal) ?? noOutput();
    const skipCount =
      options.tailLines === undefined ? 0 : Math.max(0, (process?.outputChunkCount ?? 0) - options.tailLines);
    return (async function* () {
      let index = 0;
      for await (const chunk of all) if (index++ >= skipCount && isRequestedStream(chunk)) yield chunk;
    })();
  }

  async killMarkedExecs(isSelected: (mark: string) => boolean): Promise<number> {
    const selected = [...this.#markedExecs].filter(([, mark]) => isSelected(mark));
    for (const [process] of selected) process.kill();
    return selected.length;
  }

  async exec(containerId: string, options: RuntimeExecOptions): Promise<RuntimeStream> {
    await this.#docker.simulateCall("exec", 60, 90);
    if (this.#container(containerId).state !== "running")
      throw new RuntimeError("Unknown", `the container ${containerId} is not running`);
    if (this.#docker.frozenPods.has(this.#container(containerId).config.pod.uid))
      throw new RuntimeError("Unknown", `the container ${containerId} is frozen`);
    const isRunning = () => this.#docker.containers.get(containerId)?.state === "running";
    const ofPostgres = this.#docker.postgres?.exec(this.#container(containerId).config, options.command, isRunning);
    if (ofPostgres !== undefined) return ofPostgres;
    const script = this.#docker.programs.get(options.command[0] ?? "")?.(this.#container(containerId).config);
    const process = this.#docker.startProcess(script ?? options.command, () => undefined);
    if (!options.stdin) process.endStdin();
    const { timeoutMs, mark } = options;
    if (mark !== undefined) {
      this.#markedExecs.set(process, mark);
      void process.exitCode.then(() => this.#markedExecs.delete(process));
    }
    const exitCode = (async () => {
      if (timeoutMs === undefined) return process.exitCode;
      const cancelTimeout = new AbortController();
      const timeout = sleep(this.#docker.clock, timeoutMs, cancelTimeout.signal).then((): "timedOut" => "timedOut");
      const outcome = await Promise.race([process.exitCode, timeout]);
      cancelTimeout.abort();
      if (outcome !== "timedOut") return outcome;
      process.kill();
      throw new RuntimeError("Timeout", `${options.command.join(" ")} timed out`);
    })();
    exitCode.catch(() => undefined);
    return streamOf(process, process.read(0, true, new AbortController().signal), exitCode, () => process.kill());
  }

  async attach(containerId: string): Promise<RuntimeStream> {
    await this.#docker.simulateCall("exec", 5, 10);
    const { process, config, state } = this.#container(containerId);
    if (!process || state !== "running")
      throw new RuntimeError("InvalidArgument", `Cannot attach to the container ${containerId}: it is not running`);
    const detach = new AbortController();
    const output = process.read(process.outputChunkCount, true, detach.signal);
    const stream = streamOf(process, output, process.exitCode, () => detach.abort());
    if (config.stdinOnce) return stream;
    return {
      ...stream,
      exitCode: Promise.race([process.exitCode, untilAborted(detach.signal).then(() => undefined)]),
      endStdin: () => void this.#docker.clock.schedule(detachDelayMs, () => detach.abort()),
    };
  }
}

function streamOf(
  process: SimProcess,
  output: AsyncIterable<LogChunk>,
  exitCode: Promise<number | undefined>,
  close: () => void,
): RuntimeStream {
  return {
    output,
    writeStdin: (bytes) => Promise.resolve(process.writeStdin(bytes)),
    endStdin: () => process.endStdin(),
    resize: () => Promise.resolve(),
    exitCode,
    close,
  };
}

async function* noOutput(): AsyncGenerator<LogChunk> {}
