/** What the kubelet needs from the proxy before it terminates a pod, and for the Node's conditions. */
export interface EndpointGate {
  /**
   * Resolves when the proxies send no new connections to `address`, or when `signal` is aborted or waiting cannot help.
   * Resolves immediately if no Service had that endpoint. `podUid` distinguishes host-network pods, which share the
   * node's IP. Never rejects.
   */
  withdrawn(address: string, signal: AbortSignal, podUid?: string): Promise<void>;
  /** Describes a current problem with Service forwarding, if there is one. */
  problem?(): string | undefined;
}

/** For a node without a proxy, where no Service traffic has to be drained. */
export const noEndpointGate: EndpointGate = { withdrawn: () => Promise.resolve() };
