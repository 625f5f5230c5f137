/** Resource usage of pods and nodes, from metrics.k8s.io. */
import { integerValue, milliValue, parseQuantity } from "../../../../kinds/machinery/quantity.ts";

type Quantities = { readonly cpu: string; readonly memory: string; readonly swap?: string };

export interface PodUsageSample {
  readonly metadata: { readonly name: string; readonly namespace: string };
  readonly containers: readonly { readonly usage: Quantities }[];
}

export interface NodeUsageSample {
  readonly metadata: { readonly name: string };
  readonly usage: Quantities;
}

export interface Usage {
  readonly cpuMilli: number;
  readonly memoryBytes: number;
  readonly swapBytes: number;
}

export function usageOf(quantities: readonly Quantities[]): Usage {
  let cpuMilli = 0;
  let memoryBytes = 0;
  let swapBytes = 0;
  for (const { cpu, memory, swap = "0" } of quantities) {
    cpuMilli += milliValue(parseQuantity(cpu));
    memoryBytes += integerValue(parseQuantity(memory));
    swapBytes += integerValue(parseQuantity(swap));
  }
  return { cpuMilli, memoryBytes, swapBytes };
}

/** Formats CPU usage, such as "120m" or "1.2 cores". */
export function cpuText(millicores: number): string {
  return millicores < 1000 ? `${Math.round(millicores)}m` : `${(millicores / 1000).toFixed(1)} cores`;
}

/** Formats CPU usage as a percentage. As in `docker stats`, 100% is one core. */
export const cpuPercentText = (millicores: number) =>
  `${millicores < 100 ? (millicores / 10).toFixed(1) : Math.round(millicores / 10)}%`;
