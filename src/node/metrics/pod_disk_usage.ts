/**
 * Measures the ephemeral storage that pods use: their containers' writable layers and logs, and their ephemeral
 * volumes. Measuring is slow, so it is done on demand and the result is cached.
 */
import type { Clock } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import {
  type ContainerRuntime,
  type ObservedContainer,
  RuntimeError,
  type WritableLayer,
} from "../container/runtime.ts";
import type { RuntimeCache } from "../pod/runtime_cache.ts";
import type { DiskStats } from "./disk_stats.ts";

export interface PodDiskUsageOptions {
  readonly clock: Clock;
  readonly disks: DiskStats;
  readonly runtime: Pick<ContainerRuntime, "writableLayer">;
  readonly runtimeCache: RuntimeCache;
  readonly podsDir: string;
  /** Returns Docker's data root, or undefined if Docker has not responded yet. */
  dockerRootDir(): Promise<string | undefined>;
  pods(): readonly Observed<Pod>[];
}

export interface PodDiskUsage {
  /** Bytes of the writable layers, by container name. */
  readonly layers: ReadonlyMap<string, number>;
  /** Bytes of the logs, by container name. */
  readonly logs: ReadonlyMap<string, number>;
  /** Bytes of the disk-backed emptyDir volumes, by name. */
  readonly volumes: ReadonlyMap<string, number>;
  /**
   * One message for each layer or log that could not be measured. If the list is not empty, the real usage may be
   * higher than the sizes above.
   */
  readonly problems: readonly string[];
}

type UsageCategory = "layers" | "logs" | "volumes";

interface MeasureTarget {
  readonly uid: string;
  readonly category: UsageCategory;
  readonly name: string;
  /**
   * Whether a failed measurement is reported as a problem. True only for a running container, because an exited
   * container's directories may just have been removed.
   */
  readonly mustExist: boolean;
  /** The directory to measure, a size that is already known, or the reason why neither is available. */
  readonly source: { readonly directory: string } | WritableLayer | { readonly problem: string };
}

const categoryDescriptions = {
  layers: "the writable layer of container",
  logs: "the log of container",
  volumes: "the volume",
};

export class PodDiskUsageMeter {
  readonly #options: PodDiskUsageOptions;
  /**
   * Caches each container's writable layer by container ID: either the layer's directory, or the layer's final size if
   * the container has exited.
   */
  readonly #layers = new Map<string, WritableLayer>();
  #cachedUsage: { readonly atMs: number; readonly usageByPod: Promise<ReadonlyMap<string, PodDiskUsage>> } | undefined;

  constructor(options: PodDiskUsageOptions) {
    this.#options = options;
  }

  /** The disk usage by pod UID. A cached result is returned if it is at most `maxAgeMs` old. */
  usage(maxAgeMs: number): Promise<ReadonlyMap<string, PodDiskUsage>> {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#cachedUsage === undefined || nowMs - this.#cachedUsage.atMs > maxAgeMs)
      this.#cachedUsage = { atMs: nowMs, usageByPod: this.#measure() };
    return this.#cachedUsage.usageByPod;
  }

  async #measure(): Promise<ReadonlyMap<string, PodDiskUsage>> {
    const targets = [...(await this.#containerTargets()), ...this.#volumeTargets()];
    const directories = targets.flatMap(({ source }) => ("directory" in source ? [source.directory] : []));
    const sizes = await this.#options.disks.usedBytes(directories);
    const usageByPod = new Map<string, Record<UsageCategory, Map<string, number>> & { problems: string[] }>();
    for (const { uid, category, name, mustExist, source } of targets) {
      const podUsage = usageByPod.get(uid) ?? {
        layers: new Map(),
        logs: new Map(),
        volumes: new Map(),
        problems: [] as string[],
      };
      usageByPod.set(uid, podUsage);
      const bytes = "directory" in source ? sizes.get(source.directory) : "bytes" in source ? source.bytes : undefined;
      // Add up the sizes by name, because a restarted container still has the files of its previous instance.
      if (bytes !== undefined) podUsage[category].set(name, (podUsage[category].get(name) ?? 0) + bytes);
      else if (mustExist) {
        const reason =
          "directory" in source ? `cannot read ${source.directory}` : "problem" in source && source.problem;
        podUsage.problems.push(`${categoryDescriptions[category]} ${name} (${reason})`);
      }
    }
    return usageByPod;
  }

  async #containerTargets(): Promise<MeasureTarget[]> {
    const root = await this.#options.dockerRootDir();
    const containers = this.#options.runtimeCache.containers();
    const present = new Set(containers.map(({ id }) => id));
    for (const id of this.#layers.keys()) if (!present.has(id)) this.#layers.delete(id);
    const targets: MeasureTarget[] = [];
    for (const container of containers.filter(({ state }) => state !== "created")) {
      const { id, name, pod, state } = container;
      const layer = await this.#layerOf(container);
      if (layer === undefined) continue;
      const logs =
        root === undefined ? { problem: "Docker's data root is unknown" } : { directory: `${root}/containers/${id}` };
      const item = { uid: pod.uid, name, mustExist: state === "running" };
      targets.push({ ...item, category: "layers", source: layer }, { ...item, category: "logs", source: logs });
    }
    return targets;
  }

  /** Locates or measures the container's writable layer. Returns undefined if the container was removed. */
  async #layerOf({ id, state }: ObservedContainer): Promise<MeasureTarget["source"] | undefined> {
    try {
      const layer = this.#layers.get(id) ?? (await this.#options.runtime.writableLayer(id));
      if ("directory" in layer || state === "exited") this.#layers.set(id, layer);
      return layer;
    } catch (error) {
      return error instanceof RuntimeError && error.code === "NotFound" ? undefined : { problem: describeError(error) };
    }
  }

  #volumeTargets(): MeasureTarget[] {
    const { podsDir, pods } = this.#options;
    return pods().flatMap((pod) =>
      emptyDirPaths(podsDir, pod).map(({ name, directory }): MeasureTarget => {
        return { uid: pod.metadata.uid, category: "volumes", name, mustExist: false, source: { directory } };
      }),
    );
  }
}

/** The pod's emptyDir volumes that are on disk. */
export function emptyDirPaths(podsDir: string, { metadata, spec }: Observed<Pod>) {
  return (spec.volumes ?? [])
    .filter(({ emptyDir }) => emptyDir !== undefined && !emptyDir.medium)
    .map(({ name }) => ({ name, directory: `${podsDir}/${metadata.uid}/volumes/kubernetes.io~empty-dir/${name}` }));
}

export function totalDiskBytes(podUsage: PodDiskUsage | undefined): number {
  if (podUsage === undefined) return 0;
  return [podUsage.layers, podUsage.logs, podUsage.volumes]
    .flatMap((category) => [...category.values()])
    .reduce((sum, bytes) => sum + bytes, 0);
}
