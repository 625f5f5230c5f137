/** The memory ceiling of apps' services, in a Node's annotations. See "The memory ceiling" in node/DESIGN.md. */

import type { Node } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { composeProjectLabel, scheduledForLabel } from "../deploy/compose_label.ts";

/** The ceiling in bytes. Absent if the node has no swap. */
export const ceilingAnnotation = "wherry.io/memory-ceiling";
/** The services that the node has found above the ceiling, as NAMESPACE/SERVICE, separated by commas. */
export const exemptAnnotation = "wherry.io/above-memory-ceiling";

export const exemptServicesOf = (node: Observed<Node> | undefined): string[] =>
  node?.metadata.annotations?.[exemptAnnotation]?.split(",").filter(Boolean) ?? [];

/** NAMESPACE/SERVICE for a container of an app, including its commands. Undefined for other workloads. */
export function serviceKeyOf({ metadata }: Observed<Pod>, container: string): string | undefined {
  const isOfApp = [composeProjectLabel, scheduledForLabel].some((label) => metadata.labels?.[label] !== undefined);
  return isOfApp ? `${metadata.namespace}/${container}` : undefined;
}

export function hasMemoryLimit({ spec }: Observed<Pod>, container: string): boolean {
  const own = [...(spec.initContainers ?? []), ...spec.containers].find(({ name }) => name === container);
  return (own?.resources?.limits?.memory ?? spec.resources?.limits?.memory) !== undefined;
}

/** The container's ceiling in bytes, or undefined if it has none. `nodes` are all nodes. */
export function ceilingOf(pod: Observed<Pod>, container: string, nodes: readonly Observed<Node>[]): number | undefined {
  const key = serviceKeyOf(pod, container);
  if (key === undefined || hasMemoryLimit(pod, container) || nodes.flatMap(exemptServicesOf).includes(key))
    return undefined;
  const node = nodes.find(({ metadata }) => metadata.name === pod.spec.nodeName);
  return Number(node?.metadata.annotations?.[ceilingAnnotation]) || undefined;
}
