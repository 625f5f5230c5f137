/** All that a node's kubelet knows in figures, put together for kubelet.ts. */
import type { Clock } from "../../env/clock.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Family } from "../../lib/prometheus_text.ts";
import type { ContainerRuntime } from "../container/runtime.ts";
import type { HostFacts, PodFiles } from "../host.ts";
import type { ObservedPods } from "../pod/runtime_cache.ts";
import type { DiskFigures } from "./disk_stats.ts";
import type { KernelFiles } from "./kernel_files.ts";
import type { KubeletMeters } from "./kubelet_meters.ts";
import type { MeteredStorage } from "./metered_storage.ts";
import { answerMetrics, type MetricsRoutesSources } from "./metrics_routes.ts";
import { PodDisks } from "./pod_disk_usage.ts";
import { UsageBook } from "./usage_tracker.ts";

export interface FiguresOptions {
  readonly clock: Clock;
  readonly runtime: ContainerRuntime;
  readonly observed: ObservedPods;
  readonly files: PodFiles;
  readonly kernelFiles: KernelFiles;
  readonly disks: DiskFigures;
  readonly facts: HostFacts;
  readonly storage: MeteredStorage;
  readonly meters: KubeletMeters;
  readonly nodeName: string;
  readonly kubeletVersion: string;
  readonly dataDir: string;
  requestFigures(): readonly Family[] | Promise<readonly Family[]>;
  readonly traffic?: MetricsRoutesSources["traffic"];
  readonly podsDir: string;
  pods(): readonly Observed<Pod>[];
}

export class KubeletFigures {
  readonly usage: UsageBook;
  readonly podDisks: PodDisks;
  /** Where the engine keeps images and containers; undefined until it has said so. */
  readonly engineDir: () => Promise<string | undefined>;
  readonly #sources: MetricsRoutesSources;

  constructor(options: FiguresOptions) {
    const { clock, runtime, observed, kernelFiles } = options;
    let known: string | undefined;
    const engineDir = async () => {
      known ??= await runtime.version().then(
        ({ dataDir }) => dataDir,
        () => undefined,
      );
      return known;
    };
    const usage = new UsageBook({ files: kernelFiles, clock, containers: () => observed.containers() });
    this.usage = usage;
    this.engineDir = engineDir;
    this.podDisks = new PodDisks({ ...options, engineDir });
    this.#sources = {
      ...options,
      pods: () => options.pods(),
      requestFigures: () => options.requestFigures(),
      files: kernelFiles,
      cgroups: usage.cgroups,
      usage: () => usage.report(),
      past: (minutes) => usage.past(minutes),
      course: (...what) => usage.course(...what),
      podDisks: this.podDisks,
      engineDir,
    };
  }

  /** undefined: nothing of this kind is there. */
  answer(url: URL): Promise<Response | undefined> {
    return answerMetrics(this.#sources, url);
  }
}
