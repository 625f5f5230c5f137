/** The memory and swap of apps, and whether the nodes have room, for `wherry status`. */
import type { ClusterApp } from "../../health/diagnosis/apps.ts";
import { memoryWaitFindings } from "../../health/diagnosis/findings/memory_findings.ts";
import { projectOf, qualifiedProjectOf } from "../../health/diagnosis/project_of.ts";
import { zeroQuantity } from "../../kinds/machinery/quantities.ts";
import { integerValue } from "../../kinds/machinery/quantity.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import type { Forecast } from "../../wherry_api/metrics/forecast.ts";
import {
  type MemoryUsage,
  type NodeMemory,
  roomOf,
  roomText,
  sumOfUsage,
  usageText,
  withSwapBytes,
} from "../../wherry_api/metrics/node_memory.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";
import { readMetrics } from "../top/metrics.ts";
import { findingLines } from "./apps.ts";

/** Returns undefined if none of the workloads' pods was measured. */
export type UsageOf = (workloads: readonly ClusterApp[]) => MemoryUsage | undefined;

/** Measures the pods of the namespaces, where undefined means all. Those that the user may not read are left out. */
export async function readUsage(cli: Cli, namespaces: readonly (string | undefined)[]): Promise<UsageOf> {
  const read = (namespace: string | undefined) => readMetrics(cli, { plural: "pods", namespace }).catch(() => []);
  const metrics = (await Promise.all([...new Set(namespaces)].map(read))).flat();
  const byPod = new Map(
    metrics.map(({ metadata, containers }) => [`${metadata.namespace}/${metadata.name}`, containers]),
  );
  return (workloads) => {
    const parts = workloads
      .flatMap(({ pods }) => pods)
      .flatMap(({ metadata }) => byPod.get(`${metadata.namespace}/${metadata.name}`) ?? [])
      .map(({ usage }) => {
        const swap = usage.get("swap");
        return {
          memoryBytes: integerValue(usage.get("memory") ?? zeroQuantity),
          swapBytes: swap && integerValue(swap),
        };
      });
    return parts.length === 0 ? undefined : sumOfUsage(parts);
  };
}

const appsPerLine = 3;

/** Lists the apps, the largest first. `nodes` is empty for a user without rights on them. */
export function memorySection(workloads: readonly ClusterApp[], usageOf: UsageOf, nodes: Forecast["nodes"]) {
  const apps = [...Map.groupBy(workloads, qualifiedProjectOf)]
    .flatMap(([label, [first, ...others]]) => {
      const usage = first && usageOf([first, ...others]);
      return first && usage ? [{ label, namespace: first.namespace, name: projectOf(first).name, ...usage }] : [];
    })
    .sort((a, b) => withSwapBytes(b) - withSwapBytes(a));
  const texts = apps.map((app) => printable(`${app.label} ${usageText(app)}`));
  const rows = [...Map.groupBy(texts, (_, index) => Math.floor(index / appsPerLine)).values()];
  const measured = nodes.flatMap(({ name, memory }) => (memory ? [{ name, memory }] : []));
  const problems = memoryWaitFindings(nodes);
  return {
    lines: [
      ...measured.map(
        ({ name, memory }) => `Memory${nodes.length > 1 ? ` of ${name}` : ""}:\t${nodeText(name, memory)}`,
      ),
      ...(rows.length === 0 ? [] : `App memory:\t${rows.map((row) => row.join(", ")).join(",\n\t")}`.split("\n")),
      ...findingLines(problems),
    ],
    report: {
      memory: {
        nodes: measured.map(({ name, memory }) => {
          const { totalBytes, availableBytes, swapBytes, freeSwapBytes } = memory;
          return { name, totalBytes, availableBytes, swapBytes, freeSwapBytes, ...roomOf(memory) };
        }),
        apps: apps.map(({ label: _, ...app }) => app),
      },
      memoryProblems: problems,
    },
  };
}

function nodeText(name: string, memory: NodeMemory): string {
  const { totalBytes, availableBytes, swapBytes, freeSwapBytes } = memory;
  const used = (free: number, total: number) => `${formatBytes(total - free)} of ${formatBytes(total)}`;
  const swap = swapBytes > 0 ? `and ${used(freeSwapBytes, swapBytes)} swap` : "no swap";
  const isSwapIgnored = freeSwapBytes > 0 && memory.swapRoomBytes === 0;
  const hint = isSwapIgnored ? ". Its swap is not room: see wherry manual memory" : "";
  const advice = roomOf(memory).hasRoom
    ? ""
    : swapBytes > 0
      ? hint
      : `. To add swap, run on ${name}: sudo wherry doctor --swap`;
  return `${roomText(memory)} (${used(availableBytes, totalBytes)} used, ${swap})${advice}`;
}
