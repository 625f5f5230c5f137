/** The memory ceiling of apps' services, in a Node's annotations. See "The memory ceiling" in node/DESIGN.md. */

import type { Node } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { composeProjectLabel, scheduledForLabel } from "../deploy/compose_label.ts";

/** The ceiling in bytes. Absent if the node has no swap. */
export const ceilingAnnotation = "wherry.io/memory-ceiling";
/** The services that the node has found above the ceiling, as NAMESPACE/SERVICE, separated by commas. */
export const exemptAnnotation = "wherry.io/above-memory-ceiling";

/**
 * GET returns `CeilingNode[]`, for users who may not read Nodes. It needs the right to list the pods of the parameter
 * `namespace`, or of all namespaces, and shows only their exemptions.
 */
export const ceilingsPath = "/wherry/v1/memory-ceilings";

export interface CeilingNode {
  readonly metadata: Pick<Observed<Node>["metadata"], "name" | "annotations">;
}

/** Copies what the Node says about the ceiling in `namespace`, or in all namespaces, and nothing else. */
export function ceilingNodeOf(node: CeilingNode, namespace: string | undefined): CeilingNode {
  const { name, annotations } = node.metadata;
  const exempt = exemptServicesOf(node).filter((key) => namespace === undefined || key.startsWith(`${namespace}/`));
  const ceiling = annotations?.[ceilingAnnotation] ?? "";
  return { metadata: { name, annotations: { [ceilingAnnotation]: ceiling, [exemptAnnotation]: exempt.join() } } };
}

export const exemptServicesOf = (node: CeilingNode | undefined): string[] =>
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
export function ceilingOf(pod: Observed<Pod>, container: string, nodes: readonly CeilingNode[]): number | undefined {
  const key = serviceKeyOf(pod, container);
  if (key === undefined || hasMemoryLimit(pod, container) || nodes.flatMap(exemptServicesOf).includes(key))
    return undefined;
  const node = nodes.find(({ metadata }) => metadata.name === pod.spec.nodeName);
  return Number(node?.metadata.annotations?.[ceilingAnnotation]) || undefined;
}
