import type { Node } from "../kinds/core/node.ts";
import type { Observed } from "../kinds/kind.ts";

/**
 * A Node condition type. The condition is "True" while the node serves at least one port for Ingresses or Gateways. Its
 * message lists any ports that the node could not open.
 */
export const ingressReadyCondition = "IngressReady";

/** Why the node cannot serve a port, or undefined if there is no problem. */
export function portProblem({ metadata, status }: Observed<Node>): string | undefined {
  const condition = status.conditions?.find(({ type }) => type === ingressReadyCondition);
  return condition?.reason === "PortTaken" ? `on node ${metadata.name} ${condition.message}` : undefined;
}

/** The advice that follows the list of port problems in the condition's message. */
export const portAdvice = ": stop that process, or start this node with --disable ingress";

/** The problem of a port that is free, but that the proxy leaves to the host process that had it. */
export const keptPortProblem = (port: number) =>
  `port ${port} stays reserved, usually for a minute or two, in case the program that used it is only restarting`;

/**
 * Returns the reason for each port that the node could not open, by port number. The reasons are parsed from the
 * condition's message, which has the same format in all releases.
 */
export function unavailablePorts({ status }: Observed<Node>): Map<number, string> {
  const condition = status.conditions?.find(({ type }) => type === ingressReadyCondition);
  const problems =
    condition?.reason === "PortTaken" ? (condition.message ?? "").replace(portAdvice, "").split("; ") : [];
  return new Map(
    problems.flatMap((problem) => {
      const [, port] = /^(?:port |cannot listen on [\d.]+:)(\d+)/.exec(problem) ?? [];
      return port === undefined ? [] : [[Number(port), problem] as const];
    }),
  );
}
