/**
 * Annotations in which a node describes its host, so that load balancer addresses are assigned to nodes where they are
 * reachable. node/status/host_report.ts writes them.
 */
import type { Observed } from "../kind.ts";
import type { Node } from "./node.ts";

export interface HostReport {
  /** Where programs of the machine listen, at the node's address: "22/TCP". */
  readonly ports: readonly string[];
  /** Those that the machine is on: "192.0.2.0/24". */
  readonly networks: readonly string[];
}

const portsAnnotation = "wherry.io/taken-ports";
const networksAnnotation = "wherry.io/networks";

const listed = (text: string) => text.split(",").filter((part) => part !== "");

/** Undefined: it has not said yet. */
export function hostReportOf({ metadata: { annotations = {} } }: Observed<Node>): HostReport | undefined {
  const [ports, networks] = [annotations[portsAnnotation], annotations[networksAnnotation]];
  return ports === undefined || networks === undefined
    ? undefined
    : { ports: listed(ports), networks: listed(networks) };
}

export function reportAnnotations({ ports, networks }: HostReport): Record<string, string> {
  return { [portsAnnotation]: ports.join(), [networksAnnotation]: networks.join() };
}
