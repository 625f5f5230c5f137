/** Findings about the services that have no memory ceiling, because they were above it. */
import {
  type CeilingNode,
  exemptServicesOf,
  hasMemoryLimit,
  serviceKeyOf,
} from "../../../wherry_api/node/memory_ceiling.ts";
import type { ClusterApp } from "../apps.ts";
import { memoryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";
import { projectOf } from "../project_of.ts";

export function ceilingFindings(nodes: readonly CeilingNode[], workloads: readonly ClusterApp[]): Finding[] {
  const exempt = nodes.flatMap(exemptServicesOf);
  return workloads.flatMap((workload): Finding[] => {
    const { name, namespace, pods } = workload;
    if (!pods.some((pod) => exempt.includes(serviceKeyOf(pod, name) ?? "") && !hasMemoryLimit(pod, name))) return [];
    return [
      {
        id: "NoMemoryCeiling",
        about: `${namespace}/${name}`,
        severity: "low",
        finding: `${projectOf(workload).name}/${name} is exempt from the memory ceiling, because it already used more than its server's memory`,
        risk: "if it leaks, it fills the swap and slows down the other apps",
        command: memoryCommand(name),
        autoFixable: false,
      },
    ];
  });
}
