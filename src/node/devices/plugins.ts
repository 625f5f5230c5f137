/** Registers device plugins, and watches their device lists. DESIGN.md describes the lifecycle. */
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { isExtendedResource } from "../../kinds/core/pod/resource_validation.ts";
import { type GrpcChannel, grpcCodes } from "../../protocols/grpc/grpc.ts";
import { callPlugin, DriverError } from "../csi/plugin_call.ts";
import type { PluginSockets } from "../csi/plugin_sockets.ts";
import type { Checkpoint } from "./checkpoint.ts";
import { apiVersion, devicePlugin } from "./messages.ts";

export interface Device {
  readonly id: string;
  readonly isHealthy: boolean;
  readonly numaNodes: readonly number[];
}

export interface DevicePlugin {
  readonly channel: GrpcChannel;
  readonly preStartRequired: boolean;
  /** True if the plugin implements GetPreferredAllocation. */
  readonly supportsPreferredAllocation: boolean;
  /** The last device list that the plugin sent. */
  devices: readonly Device[];
  /**
   * A plugin is "registered" at first, "connected" once it has sent a device list, and "disconnected" when its
   * ListAndWatch stream ends.
   */
  state: "registered" | "connected" | "disconnected";
  readonly abortController: AbortController;
}

export interface DevicePluginsOptions {
  readonly plugins: PluginSockets;
  readonly clock: Clock;
  readonly checkpoint: Checkpoint;
  /** Called when the node's capacity may have changed. */
  onCapacityChanged(): void;
  recordEvent(type: "Normal" | "Warning", reason: string, message: string): void;
}

/** How long to retry connecting to a plugin, because it may register shortly before it starts listening. */
const connectTimeoutMs = 10_000;
const connectRetryMs = 200;
const reconnectMs = 5000;
/** How long the devices of a disconnected plugin still count towards the node's capacity. */
export const disconnectedGraceMs = 300_000;

export class DevicePlugins {
  readonly #options: DevicePluginsOptions;
  readonly #byResource = new Map<string, DevicePlugin>();
  #isClosed = false;

  constructor(options: DevicePluginsOptions) {
    this.#options = options;
  }

  /** Returns the plugin that provides the resource, or undefined if there is none. */
  find(resource: string): DevicePlugin | undefined {
    return this.#byResource.get(resource);
  }

  /**
   * Registers a plugin, replacing any earlier plugin for the resource. If this throws, the error message is sent to the
   * plugin.
   */
  async register(resource: string, socket: string, versions: readonly string[]): Promise<void> {
    try {
      if (!versions.includes(apiVersion))
        throw new Error(
          `requested API version "${versions.join()}" is not supported by kubelet. Supported version is ["${apiVersion}"]`,
        );
      if (!isExtendedResource(resource)) throw new Error(`the ResourceName "${resource}" is invalid`);
      await this.#connect(resource, socket);
    } catch (error) {
      const message = `Cannot register the device plugin for ${resource}: ${describeError(error)}`;
      this.#options.recordEvent("Warning", "DevicePluginRejected", message);
      throw error;
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const { abortController } of this.#byResource.values()) abortController.abort();
  }

  async #connect(resource: string, socket: string): Promise<void> {
    const { plugins, checkpoint } = this.#options;
    const channel = plugins.connect(socket);
    try {
      const options = await this.#fetchPluginOptions(channel);
      // Write the resource to the checkpoint before the Node advertises it. Otherwise, after a restart, the kubelet
      // might not know that the resource belongs to a device plugin.
      if (!checkpoint.state.resources.includes(resource))
        await checkpoint.writeThenApply((state) => ({
          ...state,
          resources: [...new Set([...state.resources, resource])],
        }));
      if (this.#isClosed) throw new Error("the kubelet is shutting down");
      const abortController = new AbortController();
      abortController.signal.addEventListener("abort", () => channel.close());
      const previous = this.#byResource.get(resource);
      previous?.abortController.abort();
      const plugin: DevicePlugin = {
        ...options,
        channel,
        abortController,
        state: "registered",
        devices: previous?.devices ?? [],
      };
      this.#byResource.set(resource, plugin);
      void this.#watchWithRetries(resource, plugin);
    } catch (error) {
      channel.close();
      throw error;
    }
  }

  async #fetchPluginOptions(channel: GrpcChannel) {
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + connectTimeoutMs;
    for (;;) {
      try {
        return await callPlugin(channel, devicePlugin.getOptions, {}, connectTimeoutMs);
      } catch (error) {
        const isStarting = error instanceof DriverError && error.code === grpcCodes.unavailable;
        if (!isStarting || this.#isClosed || clock.monotonicMs() >= deadlineMs) throw error;
        await sleep(clock, connectRetryMs);
      }
    }
  }

  /**
   * Watches the plugin's devices, and reconnects if the stream ends. Removes the plugin once it has been disconnected
   * for `disconnectedGraceMs`. Never throws.
   */
  async #watchWithRetries(resource: string, plugin: DevicePlugin): Promise<void> {
    const { clock, onCapacityChanged, recordEvent } = this.#options;
    const { signal } = plugin.abortController;
    let disconnectedAtMs = 0;
    do {
      const cause = await this.#watch(resource, plugin);
      if (signal.aborted) return;
      if (plugin.state !== "disconnected") {
        plugin.state = "disconnected";
        disconnectedAtMs = clock.monotonicMs();
        const message =
          `The device plugin for ${resource} disconnected (${cause}). Running containers keep their devices, but no ` +
          "new pod can get one. Check the plugin's pod and its logs";
        recordEvent("Warning", "DevicePluginDisconnected", message);
        onCapacityChanged();
      }
      await sleep(clock, reconnectMs, signal);
      if (signal.aborted) return;
    } while (clock.monotonicMs() - disconnectedAtMs < disconnectedGraceMs);
    plugin.abortController.abort();
    this.#byResource.delete(resource);
    onCapacityChanged();
  }

  /** Runs one ListAndWatch stream. When the stream ends, returns the reason. */
  #watch(resource: string, plugin: DevicePlugin): Promise<string> {
    const { path, request, response } = devicePlugin.listAndWatch;
    return new Promise((resolve) => {
      const stream = plugin.channel.stream(path, {
        message: (bytes) => {
          try {
            const entries = response.decode(bytes).devices.map(({ id, health, topology }): [string, Device] => {
              const numaNodes = topology?.nodes.map((node) => node.id) ?? [];
              return [id, { id, isHealthy: health === "Healthy", numaNodes }];
            });
            this.#update(resource, plugin, [...new Map(entries).values()]);
          } catch (error) {
            resolve(`it sent an invalid list of devices: ${describeError(error)}`);
            stream.cancel();
          }
        },
        ended: (error) => resolve(error?.message ?? "it closed the stream"),
      });
      stream.send(request.encode({}));
      stream.halfClose();
    });
  }

  #update(resource: string, plugin: DevicePlugin, devices: readonly Device[]): void {
    const { onCapacityChanged, recordEvent } = this.#options;
    const unhealthyIds = (list: readonly Device[]) => list.filter((one) => !one.isHealthy).map(({ id }) => id);
    const unhealthyBefore = new Set(unhealthyIds(plugin.devices));
    const unhealthyNow = unhealthyIds(devices);
    const newlyUnhealthy = unhealthyNow.filter((id) => !unhealthyBefore.has(id));
    const isNewlyConnected = plugin.state !== "connected";
    const hasSameCounts = devices.length === plugin.devices.length && unhealthyNow.length === unhealthyBefore.size;
    plugin.devices = devices;
    plugin.state = "connected";
    if (isNewlyConnected)
      recordEvent("Normal", "DevicePluginRegistered", `The device plugin for ${resource} is registered`);
    if (newlyUnhealthy.length > 0) {
      const names = `${newlyUnhealthy.slice(0, 10).join(", ")}${newlyUnhealthy.length > 10 ? ", ..." : ""}`;
      recordEvent(
        "Warning",
        "DeviceUnhealthy",
        `The device plugin for ${resource} reports unhealthy devices: ${names}`,
      );
    }
    if (isNewlyConnected || !hasSameCounts) onCapacityChanged();
  }
}

/** Returns the plugin's healthy devices, or none if the plugin is not connected. */
export function healthyDevices(plugin: DevicePlugin | undefined): readonly Device[] {
  return plugin?.state === "connected" ? plugin.devices.filter(({ isHealthy }) => isHealthy) : [];
}
