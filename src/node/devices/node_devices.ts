/** Manages one node's devices for the kubelet, and serves the sockets for plugins and monitoring agents. */
import type { Client } from "../../client/client.ts";
import type { EventRecorder } from "../../client/events.ts";
import type { Clock } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { GrpcError, type GrpcMethods, grpcCodes } from "../../protocols/grpc/grpc.ts";
import { type AnyContainer, ConfigError } from "../container/environment.ts";
import type { PluginSockets } from "../csi/plugin_sockets.ts";
import type { HostInfo, PodFiles } from "../host.ts";
import type { KubeletRoot } from "../kubelet_root.ts";
import type { AdmissionRejection } from "../pod/admission.ts";
import type { DeviceCounts } from "../status/node_resources.ts";
import { Allocator, DevicesPending } from "./allocator.ts";
import { type Assignment, Checkpoint } from "./checkpoint.ts";
import { requestedDevices } from "./choice.ts";
import { registerRpc } from "./messages.ts";
import { DevicePlugins, disconnectedGraceMs, healthyDevices } from "./plugins.ts";
import { podResourcesMethods } from "./pod_resources.ts";

export interface NodeDevicesOptions {
  readonly client: Client;
  readonly events: Pick<EventRecorder, "report">;
  readonly clock: Clock;
  readonly log: Log;
  readonly nodeName: string;
  readonly hostInfo: HostInfo;
  readonly kubeletRoot: KubeletRoot;
  readonly files: PodFiles;
  readonly plugins: PluginSockets;
  /** This node's pods that are not deleted. */
  pods(): readonly Observed<Pod>[];
  /** Called when the node's capacity may have changed. */
  onCapacityChanged(): void;
}

export class NodeDevices {
  /** Resolves when the checkpoint has been read. Await it before calling any method. */
  readonly loaded: Promise<void>;
  readonly #options: NodeDevicesOptions;
  readonly #log: Log;
  readonly #checkpoint: Checkpoint;
  readonly #plugins: DevicePlugins;
  readonly #allocator: Allocator;
  readonly #startedAtMs: number;

  constructor(options: NodeDevicesOptions) {
    const { clock, kubeletRoot, files, hostInfo } = options;
    this.#options = options;
    this.#log = options.log.with({ area: "devices" });
    this.#startedAtMs = clock.monotonicMs();
    const checkpoint = new Checkpoint(files, `${kubeletRoot.path}/devices.json`, this.#log);
    this.#checkpoint = checkpoint;
    this.loaded = checkpoint.load();
    this.#plugins = new DevicePlugins({
      ...options,
      checkpoint,
      recordEvent: (...event) => this.#recordNodeEvent(...event),
    });
    this.#allocator = new Allocator({
      plugins: this.#plugins,
      checkpoint,
      kubeletRoot,
      bootId: hostInfo.bootId,
      isPodActive: (uid) => this.#activePods().some(({ metadata }) => metadata.uid === uid),
      isKubeletStarting: () => this.#isKubeletStarting(),
    });
  }

  /**
   * Serves the registration and pod-resources sockets until `stopped` resolves. The kubelet's directory must exist.
   * Never throws.
   */
  async run(stopped: Promise<void>): Promise<void> {
    const { kubeletRoot } = this.#options;
    await this.loaded;
    const sources = { checkpoint: this.#checkpoint, plugins: this.#plugins, activePods: () => this.#activePods() };
    const servers = await Promise.all([
      this.#listen(kubeletRoot.devicePluginsDir, this.#registrationMethods()),
      this.#listen(kubeletRoot.podResourcesDir, podResourcesMethods(sources)),
    ]);
    await stopped;
    this.#plugins.close();
    await Promise.all(servers.map((server) => server?.close()));
  }

  /** Registers a plugin that the plugin watcher has found. If this throws, the error message is sent to the plugin. */
  async register(resource: string, socket: string, versions: readonly string[]): Promise<void> {
    await this.loaded;
    await this.#plugins.register(resource, socket, versions);
  }

  /** The resource names of all known plugins, including plugins that are not running. */
  get resources(): readonly string[] {
    return this.#checkpoint.state.resources;
  }

  /**
   * Returns the device counts for the Node's status, and removes obsolete resources from the checkpoint. `capacity` is
   * the Node's current `status.capacity`.
   */
  async refreshDeviceCounts(capacity: Readonly<Record<string, string>>): Promise<DeviceCounts> {
    await this.loaded;
    const isObsoleteResource = (name: string) =>
      !this.#isKubeletStarting() &&
      this.#plugins.find(name) === undefined &&
      (capacity[name] ?? "0") === "0" &&
      !this.#checkpoint.state.assignments.some(({ resource }) => resource === name);
    if (this.resources.some(isObsoleteResource))
      await this.#checkpoint.applyThenWrite((state) => ({
        ...state,
        resources: state.resources.filter((it) => !isObsoleteResource(it)),
      }));
    return new Map(
      this.resources.map((name) => {
        const plugin = this.#plugins.find(name);
        return [name, { all: plugin?.devices.length ?? 0, healthy: healthyDevices(plugin).length }];
      }),
    );
  }

  /**
   * Assigns devices to all of the pod's containers. Returns a rejection if that fails, or throws DevicesPending if the
   * pod should wait.
   */
  async admit(pod: Observed<Pod>): Promise<AdmissionRejection | undefined> {
    try {
      for (const container of [...(pod.spec.initContainers ?? []), ...pod.spec.containers])
        for (const [resource, count] of requestedDevices(container, this.resources))
          await this.#allocator.assign(pod, container.name, resource, count);
      return undefined;
    } catch (error) {
      await this.release((uid) => uid === pod.metadata.uid);
      if (error instanceof DevicesPending) throw error;
      const message = `Allocate failed due to ${describeError(error)}, which is unexpected`;
      return { reason: "UnexpectedAdmissionError", message };
    }
  }

  /** Assigns and prepares the devices of a container that is about to be created. Throws ConfigError on failure. */
  async prepare(pod: Observed<Pod>, container: AnyContainer): Promise<Assignment[]> {
    const assignments: Assignment[] = [];
    try {
      for (const [resource, count] of requestedDevices(container, this.resources))
        assignments.push(await this.#allocator.assign(pod, container.name, resource, count));
      for (const assignment of assignments) await this.#allocator.preStart(assignment);
    } catch (error) {
      throw new ConfigError(describeError(error));
    }
    return assignments;
  }

  /** Frees the devices of the matching pods, whose containers must have stopped. Never throws. */
  async release(matches: (podUid: string) => boolean): Promise<void> {
    if (!this.#checkpoint.state.assignments.some(({ podUid }) => matches(podUid))) return;
    await this.#checkpoint.applyThenWrite((state) => ({
      ...state,
      assignments: state.assignments.filter(({ podUid }) => !matches(podUid)),
    }));
  }

  /** Whether the kubelet has only just started, so that plugins may not have registered again yet. */
  #isKubeletStarting(): boolean {
    return this.#options.clock.monotonicMs() - this.#startedAtMs < disconnectedGraceMs;
  }

  #activePods(): readonly Observed<Pod>[] {
    return this.#options.pods().filter(({ status }) => status.phase !== "Succeeded" && status.phase !== "Failed");
  }

  #registrationMethods(): GrpcMethods {
    const handle = async (bytes: Uint8Array) => {
      try {
        const { version, endpoint, resourceName } = registerRpc.request.decode(bytes);
        if (endpoint === "" || endpoint.split("/").includes(".."))
          throw new Error(`the endpoint "${endpoint}" is invalid: it must name a socket beside kubelet.sock`);
        await this.register(resourceName, `${this.#options.kubeletRoot.devicePluginsDir}/${endpoint}`, [version]);
      } catch (error) {
        throw new GrpcError(grpcCodes.unknown, describeError(error));
      }
      return registerRpc.response.encode({});
    };
    return new Map([[registerRpc.path, { kind: "unary", handle }]]);
  }

  /**
   * Serves `methods` on kubelet.sock in the directory. All existing sockets in the directory are removed first, which
   * tells the plugins to register again.
   */
  async #listen(directory: string, methods: GrpcMethods) {
    const { plugins } = this.#options;
    const socket = `${directory}/kubelet.sock`;
    try {
      for (const { path } of await plugins.listSockets(directory)) await plugins.unlink(path);
      return await plugins.listen(socket, methods);
    } catch (error) {
      this.#log.warn("cannot listen on a socket; device plugins and their monitoring may not work until a restart", {
        socket,
        error: describeError(error),
      });
      return undefined;
    }
  }

  #recordNodeEvent(type: "Normal" | "Warning", reason: string, message: string): void {
    const { client, events, nodeName } = this.#options;
    this.#log[type === "Warning" ? "warn" : "info"](message.charAt(0).toLowerCase() + message.slice(1));
    client.get(nodeKind, { name: nodeName }).then(
      (node) => events.report(node, type, reason, message),
      // If the API is unavailable, the message is only logged.
      () => undefined,
    );
  }
}
