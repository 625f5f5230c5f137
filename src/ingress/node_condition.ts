import type { Node } from "../kinds/core/node.ts";
import type { Observed } from "../kinds/kind.ts";

/**
 * A node condition: "True" while the node serves a port for Ingresses or Gateways. Its message lists unavailable ports.
 */
export const ingressReady = "IngressReady";

/** What keeps the node from serving a port; undefined: nothing does. */
export function portProblem({ metadata, status }: Observed<Node>): string | undefined {
  const condition = status.conditions?.find(({ type }) => type === ingressReady);
  return condition?.reason === "PortTaken" ? `on node ${metadata.name} ${condition.message}` : undefined;
}
