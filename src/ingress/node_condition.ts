import type { Node } from "../kinds/core/node.ts";
import type { Observed } from "../kinds/kind.ts";

/**
 * The type of the node condition that is "True" while the node serves a port for Ingresses or Gateways. The condition's
 * message lists the unavailable ports.
 */
export const ingressReady = "IngressReady";

/** Why the node cannot serve a port, or undefined if there is no problem. */
export function portProblem({ metadata, status }: Observed<Node>): string | undefined {
  const condition = status.conditions?.find(({ type }) => type === ingressReady);
  return condition?.reason === "PortTaken" ? `on node ${metadata.name} ${condition.message}` : undefined;
}

/** Appended to the problems in the condition's message. */
export const portAdvice = ": stop that process, or start this node with --disable ingress";

/**
 * Parses the ports that the node could not open, and their causes, from the condition's message. All releases use the
 * same message format.
 */
export function unavailablePorts({ status }: Observed<Node>): Map<number, string> {
  const condition = status.conditions?.find(({ type }) => type === ingressReady);
  const problems =
    condition?.reason === "PortTaken" ? (condition.message ?? "").replace(portAdvice, "").split("; ") : [];
  return new Map(
    problems.flatMap((problem) => {
      const [, port] = /^(?:port |cannot listen on [\d.]+:)(\d+)/.exec(problem) ?? [];
      return port === undefined ? [] : [[Number(port), problem] as const];
    }),
  );
}
