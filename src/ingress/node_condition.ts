import { z } from "zod";
import type { Node } from "../kinds/core/node.ts";
import type { Observed } from "../kinds/kind.ts";
import { tryParseJsonAs } from "../lib/json/try_parse.ts";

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

/** Repeats the message of the condition that it belongs to, because the two are not written together. */
export const unavailablePortsAnnotation = "wherry.io/unavailable-ports";
const UnavailablePorts = z.object({ message: z.string(), ports: z.array(z.tuple([z.number(), z.string()])) });

/** Returns the reason for each port that the node could not open, by port number. */
export function unavailablePorts({ metadata, status }: Observed<Node>): Map<number, string> {
  const { reason, message } = status.conditions?.find(({ type }) => type === ingressReadyCondition) ?? {};
  if (reason !== "PortTaken") return new Map();
  const stored = tryParseJsonAs(UnavailablePorts, metadata.annotations?.[unavailablePortsAnnotation]);
  return new Map(stored && stored.message === message ? stored.ports : []);
}
