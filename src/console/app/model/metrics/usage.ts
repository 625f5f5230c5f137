/** Resource usage of pods and nodes, from metrics.k8s.io. */
import { integerValue, milliValue, parseQuantity } from "../../../../kinds/machinery/quantity.ts";

export interface PodUsageSample {
  readonly metadata: { readonly name: string; readonly namespace: string };
  readonly containers: readonly { readonly usage: { readonly cpu: string; readonly memory: string } }[];
}

export interface NodeUsageSample {
  readonly metadata: { readonly name: string };
  readonly usage: { readonly cpu: string; readonly memory: string };
}

export interface Usage {
  readonly cpuMilli: number;
  readonly memoryBytes: number;
}

export function usageOf(quantities: readonly { readonly cpu: string; readonly memory: string }[]): Usage {
  let cpuMilli = 0;
  let memoryBytes = 0;
  for (const { cpu, memory } of quantities) {
    cpuMilli += milliValue(parseQuantity(cpu));
    memoryBytes += integerValue(parseQuantity(memory));
  }
  return { cpuMilli, memoryBytes };
}

/** Formats CPU usage, such as "120m" or "1.2 cores". */
export function cpuText(millicores: number): string {
  return millicores < 1000 ? `${Math.round(millicores)}m` : `${(millicores / 1000).toFixed(1)} cores`;
}

/** Formats CPU usage as a percentage. As in `docker stats`, 100% is one core. */
export const cpuPercentText = (millicores: number) =>
  `${millicores < 100 ? (millicores / 10).toFixed(1) : Math.round(millicores / 10)}%`;
