/**
 * A container runtime in memory and virtual time. Containers run small scripts, and latencies and faults come from the
 * seed. It passes the same contract suite as Docker.
 *
 * A script is a list of instructions: `print TEXT`, `print-error TEXT`, `sleep MS`, `copy` (standard input to standard
 * output, until EOF), `ignore-sigterm` (ignore SIGTERM from now on), `exit-on-sigterm` (exit with 0 on SIGTERM) and
 * `exit CODE`. After the last instruction, the process runs until it is stopped. A command that does not start with
 * "sim" runs indefinitely, so any image works. "/no/such/program" fails to start.
 */
import type { Clock } from "../../env/clock.ts";
import { sleep } from "../../env/clock.ts";
import type { Random } from "../../env/random.ts";
import {
  type ContainerConfig,
  type ContainerResources,
  type ContainerRuntime,
  type ImageAccounts,
  type LogChunk,
  type ObservedContainer,
  type ObservedImage,
  type ObservedSandbox,
  RuntimeError,
  type RuntimeErrorCode,
  type RuntimeEvent,
  type RuntimeExecOptions,
  type RuntimeHandler,
  type RuntimeLogOptions,
  type RuntimeStream,
  type RuntimeVersion,
  type SandboxConfig,
} from "../../node/container/runtime.ts";
import { SimProcess } from "./container_process.ts";

/** The constant memory usage of every container. */
const processBytes = 1_000_000;

interface SimSandbox {
  readonly id: string;
  readonly cluster: string;
  readonly config: SandboxConfig;
  readonly createdAtMs: number;
  state: "created" | "running" | "exited";
  pid: number;
}

interface SimContainer {
  readonly id: string;
  readonly cluster: string;
  readonly sandboxId: string;
  readonly config: ContainerConfig;
  /** Initially the resources in `config`. `updateContainer` changes them. */
  resources: ContainerResources;
  readonly createdAtMs: number;
  process: SimProcess | undefined;
  state: "created" | "running" | "exited";
  startedAtMs?: number;
  finishedAtMs?: number;
  exitCode?: number;
  oomKilled: boolean;
  error?: string;
  readonly attached: Set<(chunk: LogChunk) => void>;
}

export interface SimRuntimeOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Images that are already present on the node. */
  readonly images?: readonly string[];
  /** Images that can be pulled. */
  readonly registry?: readonly string[];
  /** Called for every runtime event, to record it in the simulation's trace. */
  readonly note?: (text: string) => void;
}

export type Verb =
  | "list"
  | "create"
  | "start"
  | "stop"
  | "remove"
  | "update"
  | "pull"
  | "exec"
  | "logs"
  | "version"
  | "image";

/** One host's Docker daemon. `forCluster` returns the `ContainerRuntime` for one cluster's kubelet. */
export class SimDocker {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #images = new Map<string, ObservedImage>();
  readonly #registry: Set<string>;
  readonly sandboxes = new Map<string, SimSandbox>();
  readonly containers = new Map<string, SimContainer>();
  /** The pods that the fencing guard has frozen. Their containers are listed as running, but cannot write. */
  readonly frozenPods = new Set<string>();
  /** Programs for `exec`, by name. Each returns the script to run in a container with this configuration. */
  readonly programs = new Map<string, (container: ContainerConfig) => readonly string[]>();
  /** Called at the instant when a container has started. */
  onStart: (containerId: string) => void = () => undefined;
  readonly #listeners = new Set<(event: RuntimeEvent | "cut") => void>();
  handlers: readonly RuntimeHandler[] = ["", "runc"].map((name) => ({ name, recursiveReadOnly: true }));
  /** The /etc/passwd and /etc/group that every image contains. */
  accounts: ImageAccounts = { passwd: "root:x:0:0::/root:/bin/sh\n", group: "root:x:0:\n" };
  #available = true;
  #registryAvailable = true;
  #slowness = 1;
  /** Injected failures by verb. `share` is the probability, from 0 to 1, that a call fails. */
  readonly #faults = new Map<
    Verb,
    { readonly share: number; readonly code: RuntimeErrorCode; readonly hangMs: number }
  >();
  readonly #note: (text: string) => void;
  #sequence = 0;

  constructor(options: SimRuntimeOptions) {
    this.#note = options.note ?? (() => undefined);
    this.#clock = options.clock;
    this.#random = options.random;
    this.#registry = new Set(options.registry ?? []);
    for (const name of options.images ?? []) this.addImage(name);
  }

  addImage(name: string, isPulled = false, user = "", architecture?: string): void {
    const tag = name.includes(":") ? name : `${name}:latest`;
    const id = `sha256:${Buffer.from(tag).toString("hex").padEnd(64, "0").slice(0, 64)}`;
    const repository = tag.replace(/@.*|:[^:/]*$/, "");
    const origin = isPulled ? { sources: [repository], digests: [`${repository}@${id}`] } : { sources: [] };
    this.#images.set(tag, {
      id,
      tags: [tag],
      sizeBytes: 1_000_000,
      ...origin,
      user,
      ...(architecture && { architecture }),
    });
  }

  /** Like `docker tag`. */
  tagImage(name: string, tag: string): void {
    const found = this.image(name);
    if (found === undefined) throw new Error(`there is no image ${name}`);
    this.#setTags(found, [...found.tags, tag]);
  }

  #setTags(image: ObservedImage, tags: readonly string[]): void {
    for (const key of [image.id, ...image.tags]) this.#images.delete(key);
    for (const tag of tags) this.#images.set(tag, { ...image, tags });
  }

  /** Points the tag at a new image. The previous image remains available by its ID. */
  moveTag(tag: string): void {
    const earlier = this.#images.get(tag);
    if (earlier === undefined) throw new Error(`there is no image ${tag}`);
    const others = earlier.tags.filter((one) => one !== tag);
    if (others.length > 0) this.#setTags(earlier, others);
    else this.#images.set(earlier.id, { ...earlier, tags: [] });
    this.#images.set(tag, {
      ...earlier,
      tags: [tag],
      digests: [],
      id: `sha256:${String(this.#images.size).padStart(64, "f")}`,
    });
  }

  /** Makes an image available for pulling. */
  addRegistryImage(name: string): void {
    this.#registry.add(name);
  }

  // Faults

  /** The daemon stops responding. Containers keep running. */
  becomeUnavailable(): void {
    this.#available = false;
    for (const listener of [...this.#listeners]) listener("cut");
  }

  comeBack(): void {
    this.#available = true;
  }

  /** Restarts the daemon without live-restore, which kills all containers and sandboxes. */
  restart(): void {
    for (const listener of [...this.#listeners]) listener("cut");
    for (const container of this.containers.values()) if (container.state === "running") this.#ended(container, 137);
    for (const sandbox of this.sandboxes.values()) if (sandbox.state === "running") this.#sandboxEnded(sandbox);
    this.#available = true;
  }

  /** Kills a container's process. */
  kill(containerId: string, exitCode = 137, oomKilled = false): void {
    const container = this.containers.get(containerId);
    if (container?.state !== "running") return;
    container.oomKilled = oomKilled;
    this.#ended(container, exitCode);
  }

  /** Kills a sandbox's pause process. Its containers keep running, without a network. */
  killSandbox(sandboxId: string): void {
    const sandbox = this.sandboxes.get(sandboxId);
    if (sandbox?.state === "running") this.#sandboxEnded(sandbox);
  }

  /** Removes a sandbox or a container, like `docker rm -f`. A sandbox's containers keep running. */
  removeByHand(id: string): void {
    const container = this.containers.get(id);
    const sandbox = this.sandboxes.get(id);
    if (container?.state === "running") this.#ended(container, 137);
    if (sandbox?.state === "running") this.#sandboxEnded(sandbox);
    this.containers.delete(id);
    this.sandboxes.delete(id);
    const pod = (container ?? sandbox)?.config.pod;
    if (pod) this.emit({ type: "removed", podUid: pod.uid });
  }

  /** Makes calls of `verb` fail with probability `share`, after hanging for `hangMs`. */
  fail(verb: Verb, share: number, code: RuntimeErrorCode = "Unknown", hangMs = 0): void {
    if (share === 0) this.#faults.delete(verb);
    else this.#faults.set(verb, { share, code, hangMs });
  }

  /** Multiplies all latencies by `factor`. */
  slow(factor: number): void {
    this.#slowness = factor;
  }

  setRegistryAvailable(available: boolean): void {
    this.#registryAvailable = available;
  }

  // Used by `SimRuntime`

  async begin(verb: Verb, fromMs: number, toMs: number): Promise<void> {
    const latency = (fromMs + this.#random.fraction() * (toMs - fromMs)) * this.#slowness;
    if (!this.#available) throw new RuntimeError("Unavailable", "the simulated runtime is unavailable");
    await sleep(this.#clock, latency);
    if (!this.#available) throw new RuntimeError("Unavailable", "the simulated runtime became unavailable");
    const fault = this.#faults.get(verb);
    if (fault === undefined || this.#random.fraction() >= fault.share) return;
    await sleep(this.#clock, fault.hangMs);
    throw new RuntimeError(fault.code, `the simulated runtime failed to ${verb}`);
  }

  newId(): string {
    const bytes = this.#random.bytes(28);
    const prefix = (++this.#sequence).toString(16).padStart(8, "0");
    return prefix + Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  }

  newPid(): number {
    return 1000 + ++this.#sequence;
  }

  now(): number {
    return this.#clock.now();
  }

  image(name: string): ObservedImage | undefined {
    const tagged = this.#images.get(name.includes(":") ? name : `${name}:latest`);
    return tagged ?? this.images().find(({ id, digests }) => id === name || digests?.includes(name));
  }

  images(): ObservedImage[] {
    return [...new Map([...this.#images.values()].map((image) => [image.id, image])).values()];
  }

  /** Returns false if a container uses the image. */
  removeImage(reference: string): boolean {
    const found = this.image(reference);
    if (found === undefined) return true;
    const left = reference === found.id ? [] : found.tags.filter((tag) => tag !== reference);
    const needs = ({ config }: SimContainer) => this.image(config.image)?.id === found.id;
    if (left.length === 0 && [...this.containers.values()].some(needs)) return false;
    this.#setTags(found, left);
    return true;
  }

  pull(name: string): void {
    if (!this.#registryAvailable)
      throw new RuntimeError("RegistryUnavailable", `Cannot pull the image "${name}": dial tcp: i/o timeout`);
    if (!this.#registry.has(name))
      throw new RuntimeError("ImageNotFound", `Cannot pull the image "${name}": manifest unknown`);
    this.addImage(name, true);
  }

  run(container: SimContainer): void {
    const { command = [], args = [] } = container.config;
    const argv = [...command, ...args];
    if (argv[0] === "/no/such/program") {
      container.state = "exited";
      container.exitCode = 127;
      container.finishedAtMs = this.now();
      container.error = 'exec: "/no/such/program": no such file or directory';
      throw new RuntimeError("StartFailed", `Cannot start the container ${container.id}: ${container.error}`);
    }
    container.state = "running";
    container.startedAtMs = this.now();
    const process = new SimProcess(this.#clock, argv, (chunk) => {
      for (const attached of container.attached) attached(chunk);
    });
    container.process = process;
    if (!container.config.stdin) process.endStdin();
    this.onStart(container.id);
    this.emit({ type: "started", podUid: container.config.pod.uid });
    process.ended.then((code) => this.#ended(container, code));
  }

  startProcess(argv: readonly string[], onOutput: (chunk: LogChunk) => void): SimProcess {
    return new SimProcess(this.#clock, argv, onOutput);
  }

  #ended(container: SimContainer, exitCode: number): void {
    if (container.state !== "running") return;
    container.state = "exited";
    container.exitCode = exitCode;
    container.finishedAtMs = this.now();
    container.process?.kill();
    this.emit({ type: "died", podUid: container.config.pod.uid });
  }

  #sandboxEnded(sandbox: SimSandbox): void {
    sandbox.state = "exited";
    this.emit({ type: "died", podUid: sandbox.config.pod.uid });
  }

  endSandbox(sandboxId: string): void {
    for (const container of this.containers.values())
      if (container.sandboxId === sandboxId && container.state === "running") this.#ended(container, 137);
    const sandbox = this.sandboxes.get(sandboxId);
    // A sandbox that never started stays "created", as in Docker.
    if (sandbox?.state === "running") this.#sandboxEnded(sandbox);
  }

  emit(event: RuntimeEvent): void {
    this.#note(`runtime: event ${event.type} for pod ${event.podUid}`);
    if (!this.#available) return;
    for (const listener of [...this.#listeners]) listener(event);
  }

  listen(listener: (event: RuntimeEvent | "cut") => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  get clock(): Clock {
    return this.#clock;
  }

  get available(): boolean {
    return this.#available;
  }

  forCluster(cluster: string): ContainerRuntime {
    return new SimRuntime(this, cluster);
  }
}

class SimRuntime implements ContainerRuntime {
  readonly #docker: SimDocker;
  readonly #cluster: string;

  constructor(docker: SimDocker, cluster: string) {
    this.#docker = docker;
    this.#cluster = cluster;
  }

  async version(): Promise<RuntimeVersion> {
    await this.#docker.begin("version", 1, 3);
    return {
      name: "docker",
      version: "0.0.0",
      operatingSystem: "simulated",
      kernelVersion: "0.0.0",
      liveRestore: false,
      cgroupDriver: "cgroupfs",
      handlers: this.#docker.handlers,
    };
  }

  async ping(): Promise<void> {
    await this.#docker.begin("version", 1, 3);
  }

  imageDirectory = async () => "/var/lib/containerd";
  writableLayer = async (id: string) => ({ directory: `/var/lib/containerd/${id}` });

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
    await this.#docker.begin("create", 9, 25);
    for (const sandbox of this.#docker.sandboxes.values())
      if (sandbox.config.pod.uid === config.pod.uid && sandbox.config.attempt === config.attempt) {
        if (sandbox.config.podAddress === config.podAddress) return sandbox.id;
        this.#docker.removeByHand(sandbox.id);
      }
    const id = this.#docker.newId();
    const createdAtMs = this.#docker.now();
    this.#docker.sandboxes.set(id, { id, cluster: this.#cluster, config, createdAtMs, state: "created", pid: 0 });
    return id;
  }

  async startPodSandbox(sandboxId: string): Promise<{ readonly pid: number }> {
    await this.#docker.begin("start", 160, 190);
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
    await this.#docker.begin("stop", 20, 60);
    this.#docker.endSandbox(sandboxId);
  }

  async removePodSandbox(sandboxId: string): Promise<void> {
    await this.#docker.begin("remove", 20, 50);
    const sandbox = this.#docker.sandboxes.get(sandboxId);
    if (!sandbox) return;
    this.#docker.endSandbox(sandboxId);
    this.#docker.sandboxes.delete(sandboxId);
    this.#docker.emit({ type: "removed", podUid: sandbox.config.pod.uid });
  }

  async createContainer(sandboxId: string, config: ContainerConfig): Promise<string> {
    await this.#docker.begin("create", 9, 25);
    const sandbox = this.#sandbox(sandboxId);
    if (this.#docker.image(config.image) === undefined)
      throw new RuntimeError("ImageNotFound", `Cannot create the container ${config.name}: no image ${config.image}`);
    for (const existing of this.#docker.containers.values()) {
      const { pod, name, attempt } = existing.config;
      if (pod.uid === config.pod.uid && name === config.name && attempt === config.attempt) {
        if (existing.sandboxId === sandboxId) return existing.id;
        this.#docker.removeByHand(existing.id);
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
      attached: new Set(),
    });
    return id;
  }

  async startContainer(containerId: string): Promise<void> {
    await this.#docker.begin("start", 65, 95);
    const container = this.#container(containerId);
    if (container.state === "running") return;
    if (container.state === "exited") throw new RuntimeError("StartFailed", `the container ${containerId} has exited`);
    if (this.#docker.sandboxes.get(container.sandboxId)?.state !== "running")
      throw new RuntimeError("StartFailed", `cannot join the sandbox ${container.sandboxId}: it is not running`);
    this.#docker.run(container);
  }

  async stopContainer(containerId: string, graceSeconds: number): Promise<void> {
    await this.#docker.begin("stop", 5, 20);
    const container = this.#docker.containers.get(containerId);
    if (container?.state !== "running" || !container.process) return;
    container.process.terminate();
    const timer = this.#docker.clock.schedule(graceSeconds * 1000, () => this.#docker.kill(containerId));
    await container.process.ended;
    timer.cancel();
    // Yield, so that the exit is recorded before this call returns.
    await Promise.resolve();
  }

  async removeContainer(containerId: string): Promise<void> {
    await this.#docker.begin("remove", 15, 40);
    const container = this.#docker.containers.get(containerId);
    if (!container) return;
    this.#docker.kill(containerId);
    this.#docker.containers.delete(containerId);
    this.#docker.emit({ type: "removed", podUid: container.config.pod.uid });
  }

  async updateContainer(containerId: string, resources: ContainerResources): Promise<void> {
    await this.#docker.begin("update", 5, 15);
    const container = this.#container(containerId);
    const { memoryLimitBytes } = resources;
    if (memoryLimitBytes !== undefined && memoryLimitBytes < processBytes)
      throw new RuntimeError(
        "InvalidArgument",
        `Cannot update the container ${containerId}: it uses more memory than that`,
      );
    container.resources = { ...container.resources, ...resources };
  }

  async list(
    podUids?: readonly string[],
  ): Promise<{ sandboxes: readonly ObservedSandbox[]; containers: readonly ObservedContainer[] }> {
    await this.#docker.begin("list", 1, 5);
    const ours = <T extends Pick<SimContainer, "cluster"> & { config: Pick<ContainerConfig, "pod"> }>(
      all: Iterable<T>,
    ) =>
      [...all].filter(
        ({ cluster, config }) => cluster === this.#cluster && (podUids?.includes(config.pod.uid) ?? true),
      );
    return {
      sandboxes: ours(this.#docker.sandboxes.values()).map(({ id, config, state, pid, createdAtMs }) => ({
        id,
        pod: config.pod,
        attempt: config.attempt,
        state,
        ...(state === "running" ? { pid } : {}),
        ...(config.podAddress === undefined ? {} : { podAddress: config.podAddress }),
        labels: config.labels,
        createdAtMs,
      })),
      containers: ours(this.#docker.containers.values()).map((container) => {
        const { id, sandboxId, config, state, createdAtMs, startedAtMs, finishedAtMs, exitCode, error } = container;
        return {
          id,
          sandboxId,
          pod: config.pod,
          name: config.name,
          attempt: config.attempt,
          state,
          image: config.image,
          imageId: this.#docker.image(config.image)?.id ?? "sha256:unknown",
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
      const queue: (RuntimeEvent | "cut")[] = [{ type: "other", podUid: "" }];
      let wake: () => void = () => undefined;
      const stop = this.#docker.listen((event) => {
        queue.push(event);
        wake();
      });
      const abort = () => wake();
      signal.addEventListener("abort", abort);
      try {
        while (!signal.aborted) {
          const event = queue.shift();
          if (event === "cut") break;
          if (event !== undefined) yield event;
          else
            await new Promise<void>((resolve) => {
              wake = resolve;
              if (signal.aborted || queue.length > 0) resolve();
            });
        }
      } finally {
        stop();
        signal.removeEventListener("abort", abort);
      }
    }
  }

  async imageStatus(image: string): Promise<ObservedImage | undefined> {
    await this.#docker.begin("image", 1, 2);
    return this.#docker.image(image);
  }

  async imageSources(imageId: string): Promise<readonly string[] | undefined> {
    return this.#docker.image(imageId)?.sources;
  }

  async unpackImage(): Promise<void> {
    await this.#docker.begin("image", 100, 500);
  }

  async imageAccounts(): Promise<ImageAccounts> {
    return this.#docker.accounts;
  }

  async pullImage(image: string): Promise<void> {
    await this.#docker.begin("pull", 500, 3000);
    this.#docker.pull(image);
  }

  async saveImage(tag: string): Promise<AsyncIterable<Uint8Array>> {
    await this.#docker.begin("image", 100, 500);
    if (this.#docker.image(tag) === undefined) throw new RuntimeError("NotFound", `Cannot save the image ${tag}`);
    // A simulated image archive contains only the image's name.
    return (async function* () {
      yield new TextEncoder().encode(tag);
    })();
  }

  async loadImage(archive: AsyncIterable<Uint8Array>): Promise<void> {
    await this.#docker.begin("image", 100, 500);
    for await (const chunk of archive) this.#docker.addImage(new TextDecoder().decode(chunk));
  }

  async listImages(): Promise<readonly ObservedImage[]> {
    await this.#docker.begin("image", 1, 2);
    return this.#docker.images();
  }

  async removeImage(imageId: string): Promise<boolean> {
    await this.#docker.begin("image", 5, 50);
    return this.#docker.removeImage(imageId);
  }

  async logs(containerId: string, options: RuntimeLogOptions, signal: AbortSignal): Promise<AsyncIterable<LogChunk>> {
    await this.#docker.begin("logs", 1, 3);
    const { process } = this.#container(containerId);
    const wanted = (chunk: LogChunk) => (chunk.stream === "stdout" ? options.stdout : options.stderr);
    const all = process?.read(0, options.follow, signal) ?? none();
    const skip = options.tailLines === undefined ? 0 : Math.max(0, (process?.written ?? 0) - options.tailLines);
    return (async function* () {
      let index = 0;
      for await (const chunk of all) if (index++ >= skip && wanted(chunk)) yield chunk;
    })();
  }

  async exec(containerId: string, options: RuntimeExecOptions): Promise<RuntimeStream> {
    await this.#docker.begin("exec", 60, 90);
    if (this.#container(containerId).state !== "running")
      throw new RuntimeError("Unknown", `the container ${containerId} is not running`);
    if (this.#docker.frozenPods.has(this.#container(containerId).config.pod.uid))
      throw new RuntimeError("Unknown", `the container ${containerId} is frozen`);
    const script = this.#docker.programs.get(options.command[0] ?? "")?.(this.#container(containerId).config);
    const process = this.#docker.startProcess(script ?? options.command, () => undefined);
    if (!options.stdin) process.endStdin();
    const { timeoutMs } = options;
    const exitCode = (async () => {
      if (timeoutMs === undefined) return process.ended;
      const cancelTimeout = new AbortController();
      const late = sleep(this.#docker.clock, timeoutMs, cancelTimeout.signal).then((): "late" => "late");
      const first = await Promise.race([process.ended, late]);
      cancelTimeout.abort();
      if (first !== "late") return first;
      process.kill();
      throw new RuntimeError("Timeout", `${options.command.join(" ")} timed out`);
    })();
    exitCode.catch(() => undefined);
    return streamOf(process, process.read(0, true, new AbortController().signal), exitCode, () => process.kill());
  }

  async attach(containerId: string): Promise<RuntimeStream> {
    await this.#docker.begin("exec", 5, 10);
    const { process, config, state } = this.#container(containerId);
    if (!process || state !== "running")
      throw new RuntimeError("InvalidArgument", `Cannot attach to the container ${containerId}: it is not running`);
    const detach = new AbortController();
    const output = process.read(process.written, true, detach.signal);
    const stream = streamOf(process, output, process.ended, () => detach.abort());
    return config.stdinOnce ? stream : { ...stream, endStdin: () => undefined };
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

async function* none(): AsyncGenerator<LogChunk> {}
