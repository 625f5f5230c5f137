/** Assigns devices to containers. Allocation errors have the same messages as in Kubernetes. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { KeyedMutex } from "../csi/keyed_mutex.ts";
import { callPlugin } from "../csi/plugin_call.ts";
import type { KubeletRoot } from "../kubelet_root.ts";
import type { Assignment, Checkpoint } from "./checkpoint.ts";
import { type Candidates, candidatesFor, chooseDevices } from "./choice.ts";
import { devicePlugin } from "./messages.ts";
import { type DevicePlugin, type DevicePlugins, healthyDevices } from "./plugins.ts";

/**
 * Thrown if the devices are unavailable now but likely to be available soon. The pod then waits instead of being
 * rejected.
 */
export class DevicesPending extends Error {
  override readonly name = "DevicesPending";
}

export interface AllocatorOptions {
  readonly plugins: DevicePlugins;
  readonly checkpoint: Checkpoint;
  readonly kubeletRoot: KubeletRoot;
  readonly bootId: string;
  /** True unless the pod has terminated or was deleted. An inactive pod is about to release its devices. */
  isPodActive(podUid: string): boolean;
  /** True shortly after the kubelet starts, when plugins may not have registered again yet. */
  isKubeletStarting(): boolean;
}

const callTimeoutMs = 30_000;

export class Allocator {
  readonly #options: AllocatorOptions;
  readonly #mutex = new KeyedMutex();

  constructor(options: AllocatorOptions) {
    this.#options = options;
  }

  /** Returns the container's existing assignment if it is still valid. Otherwise, allocates new devices. */
  async assign(pod: Observed<Pod>, container: string, resource: string, count: number): Promise<Assignment> {
    const podUid = pod.metadata.uid;
    const isForThisContainer = (one: Assignment) =>
      one.podUid === podUid && one.container === container && one.resource === resource;
    const existing = this.#options.checkpoint.state.assignments.find(isForThisContainer);
    if (existing !== undefined && this.#isValid(existing)) return existing;
    return this.#mutex.run(resource, async () => {
      const assignment = await this.#allocate(pod, container, resource, count);
      await this.#options.checkpoint
        .writeThenApply((state) => ({
          ...state,
          assignments: [...state.assignments.filter((one) => !isForThisContainer(one)), assignment],
        }))
        .catch((cause: unknown) => {
          throw new DevicesPending(`cannot assign ${resource}`, { cause });
        });
      return assignment;
    });
  }

  /** Calls the plugin's PreStartContainer, if the plugin requires it. Call this before each start of the container. */
  async preStart({ resource, deviceIds, preStartRequired }: Assignment): Promise<void> {
    const plugin = this.#options.plugins.find(resource);
    if (!(plugin?.preStartRequired ?? preStartRequired)) return;
    if (plugin?.state !== "connected") throw new Error(`the device plugin for ${resource} is not running`);
    await callPlugin(plugin.channel, devicePlugin.preStart, { deviceIds }, callTimeoutMs).catch((cause: unknown) => {
      throw new Error("device plugin PreStartContainer rpc failed with err", { cause });
    });
  }

  #isValid({ resource, deviceIds, bootId }: Assignment): boolean {
    if (bootId !== this.#options.bootId) return false;
    const plugin = this.#options.plugins.find(resource);
    return plugin?.state !== "connected" || deviceIds.every((id) => plugin.devices.some((one) => one.id === id));
  }

  async #allocate(pod: Observed<Pod>, container: string, resource: string, count: number): Promise<Assignment> {
    const { plugins, kubeletRoot, bootId, isKubeletStarting } = this.#options;
    const plugin = plugins.find(resource);
    if (plugin?.state !== "connected" && isKubeletStarting())
      throw new DevicesPending(`the device plugin for ${resource} has not registered yet`);
    if (plugin === undefined || healthyDevices(plugin).length === 0)
      throw new Error(`no healthy devices present; cannot allocate unhealthy devices ${resource}`);
    const candidates = this.#candidates(pod, container, resource, plugin, count);
    const deviceIds = chooseDevices(candidates, await preferredDevices(plugin, candidates, count), count);
    const { containers } = await callPlugin(
      plugin.channel,
      devicePlugin.allocate,
      { containers: [{ deviceIds }] },
      callTimeoutMs,
    );
    const [response] = containers;
    if (response === undefined) throw new Error("no containers return in allocation response");
    // Older plugins list CDI devices in annotations instead of `cdiDevices`. Other annotations are ignored, as in
    // containerd.
    const cdiAnnotations = response.annotations.filter(({ key }) => key.startsWith("cdi.k8s.io/"));
    return {
      podUid: pod.metadata.uid,
      container,
      resource,
      deviceIds,
      bootId,
      preStartRequired: plugin.preStartRequired,
      env: response.envs.map(({ key, value }) => ({ name: key, value })),
      mounts: response.mounts.map((mount) => ({ ...mount, hostPath: kubeletRoot.toHostPath(mount.hostPath) })),
      devices: response.devices.map((device) => ({ ...device, hostPath: kubeletRoot.toHostPath(device.hostPath) })),
      cdiDevices: [
        ...response.cdiDevices.map(({ name }) => name),
        ...cdiAnnotations.flatMap((one) => one.value.split(",")),
      ],
    };
  }

  /** Returns the devices that the container may be given. Throws if there are fewer than `count`. */
  #candidates(pod: Observed<Pod>, container: string, resource: string, plugin: DevicePlugin, count: number) {
    const { checkpoint, isPodActive } = this.#options;
    const healthy = healthyDevices(plugin).map(({ id }) => id);
    const candidatesAssuming = (assignments: readonly Assignment[]) =>
      candidatesFor({ uid: pod.metadata.uid, spec: pod.spec }, container, healthy, assignments);
    const assignments = checkpoint.state.assignments.filter((one) => one.resource === resource);
    const current = candidatesAssuming(assignments);
    const needed = count - current.reusable.length;
    if (current.free.length >= needed) return current;
    // Make the pod wait if enough devices will be free once the inactive pods have released their devices.
    if (candidatesAssuming(assignments.filter(({ podUid }) => isPodActive(podUid))).free.length >= needed)
      throw new DevicesPending(`a terminating pod still holds ${resource}`);
    throw new Error(
      `requested number of devices unavailable for ${resource}. Requested: ${needed}, Available: ${current.free.length}`,
    );
  }
}

async function preferredDevices(
  plugin: DevicePlugin,
  { reusable, free }: Candidates,
  size: number,
): Promise<readonly string[]> {
  if (!plugin.supportsPreferredAllocation || reusable.length >= size) return [];
  const request = { containers: [{ available: [...reusable, ...free], mustInclude: reusable, size }] };
  const { containers } = await callPlugin(
    plugin.channel,
    devicePlugin.getPreferredAllocation,
    request,
    callTimeoutMs,
  ).catch((cause: unknown) => {
    throw new Error("device plugin GetPreferredAllocation rpc failed with err", { cause });
  });
  return containers[0]?.deviceIds ?? [];
}
