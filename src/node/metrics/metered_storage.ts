/** Wraps pod storage and tracks where claims are mounted, for volume metrics. */
import type { Clock } from "../../env/clock.ts";
import type { Volume } from "../../kinds/core/pod/volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { Histogram } from "../../lib/prometheus_metrics.ts";
import { type MountedStorage, PodStorage } from "../volumes/pod_storage.ts";

export interface MountedClaim {
  readonly podUid: string;
  readonly volume: string;
  readonly namespace: string;
  readonly claim: string;
  readonly path: string;
}

export class MeteredStorage extends PodStorage {
  readonly operationDurations = new Histogram(
    "storage_operation_duration_seconds",
    "Storage operation duration",
    [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 15, 25, 50, 120, 300, 600],
  );
  readonly #clock: Clock;
  readonly #claims = new Map<string, MountedClaim>();

  constructor(clock: Clock, ...args: ConstructorParameters<typeof PodStorage>) {
    super(...args);
    this.#clock = clock;
  }

  /** The claims that this node's pods have mounted. */
  claims(): readonly MountedClaim[] {
    return [...this.#claims.values()];
  }

  override async setUp(
    pod: Observed<Pod>,
    volume: DeepReadonly<Volume>,
    podDirectory: string,
    signal: AbortSignal,
  ): Promise<MountedStorage> {
    const { namespace = "", name, uid } = pod.metadata;
    const startedAt = this.#clock.monotonicMs();
    let status = "fail-unknown";
    try {
      const mounted = await super.setUp(pod, volume, podDirectory, signal);
      status = "success";
      const claim = volume.persistentVolumeClaim?.claimName ?? (volume.ephemeral && `${name}-${volume.name}`);
      if (claim !== undefined)
        this.#claims.set(`${uid}/${volume.name}`, {
          podUid: uid,
          volume: volume.name,
          namespace,
          claim,
          path: mounted.path,
        });
      return mounted;
    } finally {
      const labels = { migrated: "false", operation_name: "volume_mount", status, volume_plugin: pluginOf(volume) };
      this.operationDurations.observe((this.#clock.monotonicMs() - startedAt) / 1000, labels);
    }
  }

  override async tearDown(pod: { readonly uid: string; readonly podDirectory: string }): Promise<void> {
    for (const [key, { podUid }] of this.#claims) if (podUid === pod.uid) this.#claims.delete(key);
    return super.tearDown(pod);
  }
}

/** Returns the volume plugin name to use as a metric label, such as "kubernetes.io/nfs". */
export function pluginOf(volume: DeepReadonly<Volume>): string {
  const { name: _, ...sources } = volume;
  const [source = ""] = Object.entries(sources).flatMap(([field, value]) => (value === undefined ? [] : [field]));
  return `kubernetes.io/${source.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}
