/** The Node annotations that describe how pods on different nodes reach each other. See node/DESIGN.md. */
import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import { tunnelPorts } from "./host_report.ts";
import { isNodeReady } from "./node_ready.ts";

/** The mode that the node asks for. It is absent for "auto". */
export const modeAnnotation = "wherry.io/pod-network";
/**
 * "vxlan" if the node asks for VXLAN while `--pod-network` is "auto". Nodes that a version before 0.4.0 added lack it.
 */
export const defaultModeAnnotation = "wherry.io/pod-network-default";
/** The command that fixes the problem in the node's NetworkProblem condition, if the node knows one. */
export const networkFixAnnotation = "wherry.io/network-fix";

/** The result of sending packets from this node's pod network to another node's. */
export interface PathCheck {
  readonly node: string;
  /** The other node's IP. */
  readonly via: string;
  readonly podCidr: string;
  /** Absent if there is no route. */
  readonly kind?: "direct" | "vxlan" | "wireguard" | undefined;
  /** "tooLarge" means that only small packets arrive. "unknown" means that this host could not send any. */
  readonly result: "open" | "lost" | "tooLarge" | "noRoute" | "unknown";
  /** Why there is no route. */
  readonly error?: string | undefined;
}

export const useVxlanCommand = `wherry annotate nodes --all --overwrite ${defaultModeAnnotation}=vxlan`;
export const checkNodesCommand = "wherry doctor --nodes";

/** Says why pods on the node `from` cannot use these paths, and what to do. There is one message for each fault. */
export function pathProblems(from: string, paths: readonly PathCheck[]): string[] {
  const failing = paths.filter(isFailedPath);
  return [...Map.groupBy(failing, faultText)].map(
    ([fault, group]) =>
      `the pod network does not work from ${from} to ${group.map(({ node, via }) => `${node} (${via})`).join(", ")}${fault}`,
  );
}

export const pathCommand = (paths: readonly PathCheck[]): string =>
  paths.some(({ kind, result }) => kind === "direct" && result === "lost")
    ? useVxlanCommand
    : `${checkNodesCommand}   # checks again`;

export const isFailedPath = ({ result }: PathCheck): boolean => result !== "open" && result !== "unknown";

function faultText({ kind, result, error }: PathCheck): string {
  if (result === "noRoute" || kind === undefined) return `, because there is no route: ${error}`;
  if (result === "tooLarge")
    return ", because full-size packets are lost. Set the MTU of the hosts' interfaces to that of your network, and restart Wherry";
  return kind === "direct"
    ? `. If these hosts are running, your network drops pods' addresses. To use a tunnel, remove any --pod-network routes, and run: ${useVxlanCommand}`
    : `. If these hosts are running, allow UDP port ${tunnelPorts[kind]} between them in your provider's firewall`;
}

/**
 * Whether pods on the node are expected to reach those of other nodes now. The label marks an agent behind NAT, which
 * may have no such path.
 */
export const expectsPodTraffic = (node: Observed<Node>): boolean =>
  node.metadata.labels?.["node.kubernetes.io/exclude-from-external-load-balancers"] === undefined && isNodeReady(node);
