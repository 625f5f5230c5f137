import type { Clock } from "../../env/clock.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { HostInfo } from "../host.ts";
import type { RuntimeCache } from "../pod/runtime_cache.ts";
import type { Cgroups } from "./cgroups.ts";
import type { KernelFiles } from "./kernel_files.ts";

/** Where the kubelet's metrics come from. */
export interface MetricsSources {
  readonly clock: Clock;
  readonly nodeName: string;
  readonly hostInfo: HostInfo;
  readonly files: KernelFiles;
  readonly cgroups: Cgroups;
  readonly runtimeCache: RuntimeCache;
  pods(): readonly Observed<Pod>[];
}
