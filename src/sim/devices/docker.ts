/**
 * A Docker daemon in memory and virtual time. Containers run small scripts, and latencies and faults come from the
 * seed. The kubelet uses it through runtime.ts.
 *
 * A script is a list of instructions: `print TEXT`, `print-error TEXT`, `sleep MS`, `copy` (standard input to standard
 * output, until EOF), `ignore-sigterm` (ignore SIGTERM from now on), `exit-on-sigterm` (exit with 0 on SIGTERM),
 * `crash-until TIME_MS` and `exit CODE`. After the last instruction, the process runs until it is stopped. A command
 * that does not start with "sim" runs indefinitely, so any image works. "/no/such/program" fails to start.
 *
 * A process responds with 200 on every port, unless its script has `listen ADDRESS:PORT STATUS`. It then accepts
 * connections only where it has listened so far. The address is 0.0.0.0 or 127.0.0.1. `close ADDRESS:PORT` ends that.
 */
import { type Clock, sleep } from "../../env/clock.ts";
import type { Random } from "../../env/random.ts";
import {
  type ContainerConfig,
  type ContainerRuntime,
  type ImageAccounts,
  type LogChunk,
  type ObservedImage,
  RuntimeError,
  type RuntimeErrorCode,
  type RuntimeEvent,
  type RuntimeHandler,
} from "../../node/container/runtime.ts";
import { repositoryOf } from "../../node/images/pull_secrets.ts";
import { isExactName } from "../../wherry_api/deploy/exact_images.ts";
import { idOfImage, type SimImage } from "./built_image.ts";
import { SimProcess } from "./container_process.ts";
import { type RuntimeOperation, type SimContainer, type SimDaemon, SimRuntime, type SimSandbox } from "./runtime.ts";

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

/** One host's Docker daemon. `forCluster` returns the `ContainerRuntime` for one cluster's kubelet. */
export class SimDocker implements SimDaemon {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #images = new Map<string, ObservedImage>();
  readonly #builtImagesById = new Map<string, SimImage>();
  readonly #registry: Set<string>;
  onPutFile: SimDaemon["onPutFile"];
  readonly sandboxes = new Map<string, SimSandbox>();
  readonly containers = new Map<string, SimContainer>();
  /**
   * The pods that fencing has frozen, so that they cannot write to their volumes. Their containers are still listed as
   * running.
   */
  readonly frozenPods = new Set<string>();
  /**
   * Fake programs for `exec`, by name. Each function takes the container's configuration and returns the script to run.
   */
  readonly programs = new Map<string, (container: ContainerConfig) => readonly string[]>();
  postgres: SimDaemon["postgres"];
  /** Called at the instant when a container has started. */
  onStart: (containerId: string) => void = () => undefined;
  readonly #listeners = new Set<(event: RuntimeEvent | "disconnected") => void>();
  runtimeHandlers: readonly RuntimeHandler[] = ["", "runc"].map((name) => ({ name, recursiveReadOnly: true }));
  /** The /etc/passwd and /etc/group that every image contains. */
  accounts: ImageAccounts = { passwd: "root:x:0:0::/root:/bin/sh\n", group: "root:x:0:\n" };
  #available = true;
  #latencyFactor = 1;
  /** The injected failures by operation. Each call fails with the given probability, from 0 to 1. */
  readonly #faultsByOperation = new Map<
    RuntimeOperation,
    { readonly probability: number; readonly code: RuntimeErrorCode; readonly hangMs: number }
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

  addImage(
    name: string,
    {
      isPulled = false,
      user = "",
      architecture,
      id: givenId,
    }: { id?: string | undefined; isPulled?: boolean; user?: string | undefined; architecture?: string } = {},
  ): void {
    const tag = name.includes(":") ? name : `${name}:latest`;
    const id = givenId ?? `sha256:${Buffer.from(tag).toString("hex").padEnd(64, "0").slice(0, 64)}`;
    const repository = tag.replace(/@.*|:[^:/]*$/, "");
    const origin = isPulled ? { sources: [repository], digests: [`${repository}@${id}`] } : { sources: [] };
    const tags = this.image(id)?.tags.filter(isExactName) ?? [];
    const postgres = this.postgresImages.get(id);
    const exposed = this.exposedPorts.has(tag) && { exposedPorts: this.exposedPorts.get(tag) ?? [] };
    const facts = { user, ...(architecture && { architecture }), ...(postgres && { postgres }), ...exposed };
    this.#setTags({ id, tags, sizeBytes: 1_000_000, ...origin, ...facts }, [...new Set([tag, ...tags])]);
  }

  /** The image IDs that tags of the registry have been moved to. */
  readonly movedTags = new Map<string, string>();
  /** The versions of PostgreSQL's images, by ID. */
  readonly postgresImages = new Map<string, ObservedImage["postgres"]>();
  /** The ports that images declare with EXPOSE, by tag. */
  readonly exposedPorts = new Map<string, readonly number[]>();
  /** The tags of the registry that have only an image for one architecture. */
  readonly registryPlatforms = new Map<string, { readonly architecture: string }>();
  /** Returns the path that an image declares as a VOLUME. */
  volumePathOf: (image: string) => string | undefined = () => undefined;

  addBuiltImage(tag: string, image: SimImage): void {
    const id = idOfImage(image);
    this.#builtImagesById.set(id, image);
    const stored = this.image(id) ?? { id, tags: [], sizeBytes: 1_000_000, sources: [], user: "" };
    this.#setTags(stored, [...new Set([...stored.tags, tag])]);
  }

  builtImage(name: string): SimImage | undefined {
    return this.#builtImagesById.get(this.image(name)?.id ?? "");
  }

  /** Like `docker tag`. */
  tagImage(name: string, tag: string): void {
    const image = this.image(name);
    if (image === undefined) throw new Error(`there is no image ${name}`);
    this.#setTags(image, [...new Set([...image.tags, tag])]);
  }

  #setTags(image: ObservedImage, tags: readonly string[]): void {
    for (const key of [image.id, ...image.tags]) this.#images.delete(key);
    for (const tag of tags) {
      const previous = this.#images.get(tag);
      if (previous !== undefined)
        this.#setTags(
          previous,
          previous.tags.filter((one) => !tags.includes(one)),
        );
      this.#images.set(tag, { ...image, tags });
    }
  }

  /** Points the tag at a new image. The previous image remains available by its ID. */
  moveTag(tag: string): void {
    const previousImage = this.#images.get(tag);
    if (previousImage === undefined) throw new Error(`there is no image ${tag}`);
    const remainingTags = previousImage.tags.filter((candidate) => candidate !== tag);
    if (remainingTags.length > 0) this.#setTags(previousImage, remainingTags);
    else this.#images.set(previousImage.id, { ...previousImage, tags: [] });
    this.#images.set(tag, {
      ...previousImage,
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

  /** Makes the daemon stop responding. Containers keep running. */
  becomeUnavailable(): void {
    this.#available = false;
    for (const listener of [...this.#listeners]) listener("disconnected");
  }

  /** Makes the daemon respond again after `becomeUnavailable`. */
  becomeAvailable(): void {
    this.#available = true;
  }

  /** Restarts the daemon without live-restore, which kills all containers and sandboxes. */
  restart(): void {
    for (const listener of [...this.#listeners]) listener("disconnected");
    for (const container of this.containers.values())
      if (container.state === "running") this.#markExited(container, 137);
    for (const sandbox of this.sandboxes.values()) if (sandbox.state === "running") this.#markSandboxExited(sandbox);
    this.#available = true;
  }

  /** Kills a container's process. */
  kill(containerId: string, exitCode = 137, oomKilled = false): void {
    const container = this.containers.get(containerId);
    if (container?.state !== "running") return;
    container.oomKilled = oomKilled;
    this.#markExited(container, exitCode);
  }

  /** Kills a sandbox's pause process. Its containers keep running, without a network. */
  killSandbox(sandboxId: string): void {
    const sandbox = this.sandboxes.get(sandboxId);
    if (sandbox?.state === "running") this.#markSandboxExited(sandbox);
  }

  /** Removes a sandbox or a container, like `docker rm -f`. A sandbox's containers keep running. */
  forceRemove(id: string): void {
    const container = this.containers.get(id);
    const sandbox = this.sandboxes.get(id);
    if (container?.state === "running") this.#markExited(container, 137);
    if (sandbox?.state === "running") this.#markSandboxExited(sandbox);
    this.containers.delete(id);
    this.sandboxes.delete(id);
    const pod = (container ?? sandbox)?.config.pod;
    if (pod) this.emit({ type: "removed", podUid: pod.uid });
  }

  /** Makes calls of `operation` fail with the given probability, after hanging for `hangMs`. */
  setFailureRate(
    operation: RuntimeOperation,
    probability: number,
    code: RuntimeErrorCode = "Unknown",
    hangMs = 0,
  ): void {
    if (probability === 0) this.#faultsByOperation.delete(operation);
    else this.#faultsByOperation.set(operation, { probability, code, hangMs });
  }

  /** Multiplies all latencies by `factor`. */
  setLatencyFactor(factor: number): void {
    this.#latencyFactor = factor;
  }

  // The SimDaemon interface

  /** Simulates a call's latency, between `fromMs` and `toMs`, and then throws any injected failure. */
  async simulateCall(operation: RuntimeOperation, fromMs: number, toMs: number): Promise<void> {
    const latency = (fromMs + this.#random.fraction() * (toMs - fromMs)) * this.#latencyFactor;
    if (!this.#available) throw new RuntimeError("Unavailable", "the simulated runtime is unavailable");
    await sleep(this.#clock, latency);
    if (!this.#available) throw new RuntimeError("Unavailable", "the simulated runtime became unavailable");
    const fault = this.#faultsByOperation.get(operation);
    if (fault === undefined || this.#random.fraction() >= fault.probability) return;
    await sleep(this.#clock, fault.hangMs);
    throw new RuntimeError(fault.code, `the simulated runtime failed to ${operation}`);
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

  /** Removes an image or one of its tags. Returns false if a container uses the image. */
  removeImage(reference: string): boolean {
    const image = this.image(reference);
    if (image === undefined) return true;
    const remainingTags = reference === image.id ? [] : image.tags.filter((tag) => tag !== reference);
    const usesImage = ({ config }: SimContainer) => config.imageId === image.id;
    if (remainingTags.length === 0 && [...this.containers.values()].some(usesImage)) return false;
    this.#setTags(image, remainingTags);
    return true;
  }

  pull(name: string): void {
    const [repository = "", digest] = name.split("@");
    if (
      digest &&
      !this.#registry.has(name) &&
      [...this.#registry].some((one) => repositoryOf(one) === repositoryOf(repository))
    )
      return void this.addImage(name, { isPulled: true, id: digest });
    if (!this.#registry.has(name))
      throw new RuntimeError("ImageNotFound", `Cannot pull the image "${name}": manifest unknown`);
    this.addImage(name, { isPulled: true, id: this.movedTags.get(name), ...this.registryPlatforms.get(name) });
  }

  run(container: SimContainer): void {
    const { command = [], args = [], image } = container.config;
    const argv = command.length + args.length > 0 ? [...command, ...args] : (this.builtImage(image)?.command ?? []);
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
      for (const attached of container.outputListeners) attached(chunk);
    });
    container.process = process;
    if (!container.config.stdin) process.endStdin();
    this.onStart(container.id);
    this.emit({ type: "started", podUid: container.config.pod.uid });
    process.exitCode.then((code) => this.#markExited(container, code));
  }

  startProcess(argv: readonly string[], onOutput: (chunk: LogChunk) => void): SimProcess {
    return new SimProcess(this.#clock, argv, onOutput);
  }

  #markExited(container: SimContainer, exitCode: number): void {
    if (container.state !== "running") return;
    container.state = "exited";
    container.exitCode = exitCode;
    container.finishedAtMs = this.now();
    container.process?.kill();
    this.emit({ type: "died", podUid: container.config.pod.uid });
  }

  #markSandboxExited(sandbox: SimSandbox): void {
    sandbox.state = "exited";
    this.emit({ type: "died", podUid: sandbox.config.pod.uid });
  }

  stopSandbox(sandboxId: string): void {
    for (const container of this.containers.values())
      if (container.sandboxId === sandboxId && container.state === "running") this.#markExited(container, 137);
    const sandbox = this.sandboxes.get(sandboxId);
    // A sandbox that never started stays "created", as in Docker.
    if (sandbox?.state === "running") this.#markSandboxExited(sandbox);
  }

  emit(event: RuntimeEvent): void {
    this.#note(`runtime: event ${event.type} for pod ${event.podUid}`);
    if (!this.#available) return;
    for (const listener of [...this.#listeners]) listener(event);
  }

  listen(listener: (event: RuntimeEvent | "disconnected") => void): () => void {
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
