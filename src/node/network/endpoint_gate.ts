/**
 * The kubelet's interface to the Service proxy, which it uses to drain a pod before termination and to report proxy
 * problems.
 */
export interface EndpointGate {
  /**
   * Waits until the proxies have stopped sending new connections to `address`. Returns early if `signal` is aborted, if
   * no Service had that endpoint, or if further waiting cannot help. `podUid` distinguishes host-network pods, which
   * share the node's IP. Never throws.
   */
  waitUntilDrained(address: string, signal: AbortSignal, podUid?: string): Promise<void>;
  /** Describes a current problem with Service forwarding, if there is one. */
  problem?(): string | undefined;
}

/** A no-op gate for a node without a proxy, where no Service traffic has to be drained. */
export const noEndpointGate: EndpointGate = { waitUntilDrained: () => Promise.resolve() };
