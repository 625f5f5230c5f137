/**
 * Wraps the container runtime to enforce fencing for volumes with automatic failover (`failoverAfter`). A container
 * that uses such a volume starts only if both conditions are met:
 * - This node holds the volume's lease.
 * - A separate "guard" process is able to freeze the pod when that lease expires.
 */
import type { Client } from "../../../client/client.ts";
import type { Informer } from "../../../client/informer.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import { failoverAfterAnnotation, isReplicated } from "../../../kinds/storage/replicated.ts";
import { overridingRuntime } from "../../../node/container/overriding_runtime.ts";
import { type ContainerRuntime, RuntimeError, type SandboxConfig } from "../../../node/container/runtime.ts";
import type { Freezer } from "../backup/freezer.ts";
import type { Fence } from "./fence.ts";
import { epochsLabel, type FencedPods } from "./fenced_pods.ts";
import { formatEpochs, needsFencing } from "./lease.ts";

export interface FencedRuntimeOptions {
  readonly fence: Pick<Fence, "acquire" | "admit">;
  readonly fencedPods: FencedPods;
  readonly client: Client;
  /** This node's pods. */
  readonly pods: Informer<Pod>;
  /**
   * Tracks containers that are paused briefly for a snapshot or a backup. Docker rejects an exec in a paused container.
   */
  readonly paused?: Pick<Freezer, "startExec"> | undefined;
}

export function fencedRuntime(runtime: ContainerRuntime, options: FencedRuntimeOptions): ContainerRuntime {
  const { fence, fencedPods } = options;
  const fencedVolumesOf = createVolumeLookup(options);
  /** Maps the ID of each existing container that uses a fenced volume to its pod's UID. */
  const podUidByContainerId = new Map<string, string>();
  const overrides: Partial<ContainerRuntime> = {
    async createPodSandbox(config) {
      // If the lookup fails (for example, because a claim is not bound yet), create an unfenced sandbox.
      // `createContainer` repeats the lookup. If the pod turns out to need fencing, `createContainer` stops the
      // sandbox, and the kubelet re-creates it.
      const volumeNames = await fencedVolumesOf(config.pod).catch(() => []);
      if (volumeNames.length === 0) return runtime.createPodSandbox(config);
      await fencedPods.discoverExisting();
      // Record each volume's "epoch" in a sandbox label. The epoch is a counter that increases whenever the volume
      // moves to another node. By comparing the label with the current epoch, the fence can detect that the volume has
      // moved.
      const epochs = await fence.acquire(volumeNames);
      const labels = { ...config.labels, [epochsLabel]: formatEpochs(epochs) };
      // Always pass limits, even empty ones, so that the pod gets a parent cgroup that the guard can freeze.
      const id = await runtime.createPodSandbox({ ...config, labels, limits: config.limits ?? {} });
      fencedPods.addSandbox(config.pod.uid, epochs, id);
      return id;
    },
    async createContainer(sandboxId, config) {
      const isFenced = fencedPods.get(config.pod.uid) !== undefined || (await fencedVolumesOf(config.pod)).length > 0;
      if (!isFenced) return runtime.createContainer(sandboxId, config);
      await fencedPods.discoverExisting();
      if (!fencedPods.get(config.pod.uid)?.sandboxIds.has(sandboxId)) {
        await runtime.stopPodSandbox(sandboxId);
        throw new RuntimeError("Unavailable", "Cannot use a sandbox that is not fenced; it is created again");
      }
      const id = await runtime.createContainer(sandboxId, config);
      podUidByContainerId.set(id, config.pod.uid);
      return id;
    },
    async startContainer(id) {
      const podUid = podUidByContainerId.get(id);
      if (podUid !== undefined) await fence.admit(podUid);
      await runtime.startContainer(id);
    },
    exec(id, execOptions) {
      const start = () => runtime.exec(id, execOptions);
      return options.paused?.startExec(id, start) ?? start();
    },
    async removeContainer(id) {
      await runtime.removeContainer(id);
      podUidByContainerId.delete(id);
    },
    async stopPodSandbox(id) {
      await runtime.stopPodSandbox(id);
      fencedPods.removeSandbox(id);
    },
    async removePodSandbox(id) {
      // Stop the containers first. Otherwise they could keep running after the guard stops watching the pod.
      if (fencedPods.list().some(({ sandboxIds }) => sandboxIds.has(id))) await runtime.stopPodSandbox(id);
      fencedPods.removeSandbox(id);
      await runtime.removePodSandbox(id);
    },
  };
  return overridingRuntime(runtime, overrides);
}

/**
 * Returns a function that finds a pod's volumes with `failoverAfter`. Results are cached, so that a container can
 * restart without the API server.
 */
function createVolumeLookup({ client, pods }: FencedRuntimeOptions): (pod: SandboxConfig["pod"]) => Promise<string[]> {
  const cache = new Map<string, string[]>();
  pods.on({ delete: ({ metadata }) => cache.delete(metadata.uid) });
  return async ({ namespace, name, uid }) => {
    const cached = cache.get(uid);
    if (cached !== undefined) return cached;
    const pod = pods.get(namespace, name);
    // A pod that is missing from the informer cache needs no fencing. It is either a static pod, which cannot have
    // claims, or a deleted pod, whose containers will not start.
    if (pod?.metadata.uid !== uid) return [];
    const fencedVolumeNames = new Set<string>();
    for (const { persistentVolumeClaim, ephemeral, name: volumeName } of pod.spec.volumes ?? []) {
      const claimName = persistentVolumeClaim?.claimName ?? (ephemeral && `${name}-${volumeName}`);
      if (claimName === undefined) continue;
      const { metadata, spec } = await client.get(persistentVolumeClaimKind, { namespace, name: claimName });
      if (!spec.volumeName) throw new RuntimeError("Unavailable", `The claim ${namespace}/${claimName} is not bound`);
      const volume = await client.get(persistentVolumeKind, { name: spec.volumeName });
      // The claim counts too, because a pod can start before the leader has copied its setting to the volume.
      const isTurnedOn = (metadata.annotations?.[failoverAfterAnnotation] ?? "never") !== "never";
      if (isReplicated(volume) && (isTurnedOn || needsFencing(volume))) fencedVolumeNames.add(spec.volumeName);
    }
    if (pods.get(namespace, name)?.metadata.uid === uid) cache.set(uid, [...fencedVolumeNames]);
    return [...fencedVolumeNames];
  };
}
