/**
 * The kubelet's interface to the Service proxy. The kubelet uses it to drain a pod before termination, and to learn
 * about proxy problems.
 */
export interface EndpointGate {
  /**
   * Waits until this node's proxy sends no new connections to `address`. Returns early if `signal` is aborted, if
   * the address was not an endpoint of any Service, or if further waiting cannot help. `podUid` distinguishes
   * host-network pods, which share the node's IP. Never throws.
   */
  waitUntilDrained(address: string, signal: AbortSignal, podUid?: string): Promise<void>;
  /** Returns the addresses of the namespace's endpoints, if another pod has taken over this pod's traffic. */
  peersOfReplaced?(namespace: string, address: string): ReadonlySet<string> | undefined;
  /** Whether the cluster has other nodes, whose proxies `waitUntilDrained` does not wait for. */
  hasOtherNodes?(): boolean;
  /** Whether requests to the namespace are waiting for a deploy. */
  isHolding?(namespace: string): boolean;
  /** Describes a current problem with Service forwarding, if there is one. */
  problem?(): string | undefined;
}

/** A no-op gate for a node without a proxy, where no Service traffic has to be drained. */
export const noEndpointGate: EndpointGate = { waitUntilDrained: () => Promise.resolve() };
