/**
 * The host operations that the LoadBalancer IP announcer uses. The real implementation is in
 * env/real/net/load_balancer_addresses.ts, and the simulated one is in sim/.
 */
export interface AddressLink {
  /**
   * Configures exactly these IPs on this host, and sends gratuitous ARP for each new IP. Idempotent. IPs left over from
   * an earlier run of the process are adopted or released.
   */
  setAddresses(addresses: readonly HeldAddress[]): Promise<void>;
  /**
   * Sends gratuitous ARP again, because a neighbour that missed the first announcement would still send traffic to the
   * IP's previous holder.
   */
  announce(address: string): void;
  /**
   * Returns the ARP traffic seen since the last call, then sends an ARP probe for each IP in `addressesToProbe`. If
   * `neighbours` is given, those hosts and the routers are probed too. A reply from any of them shows that this host is
   * still on the network.
   */
  poll(addressesToProbe: readonly string[], neighbours?: readonly string[]): Promise<ArpObservations>;
  /** Stops listening for ARP. The IPs stay configured. */
  close(): void;
}

export interface HeldAddress {
  readonly address: string;
  /**
   * If true, the IP is released when this process dies, because another node can take it over. Other IPs outlive the
   * process.
   */
  readonly hasStandby: boolean;
}

export interface ArpObservations {
  /** The IPs for which another host sent an ARP reply. */
  readonly addresses: ReadonlySet<string>;
  /**
   * The IPs for which a probe was sent. An IP is missing if it is on none of this host's networks, or if ARP cannot be
   * received.
   */
  readonly probed: ReadonlySet<string>;
}
