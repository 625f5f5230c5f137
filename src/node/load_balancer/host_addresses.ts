/**
 * The host operations that the LoadBalancer IP announcer uses. The real implementation is in
 * env/real/net/load_balancer_addresses.ts, and the simulated one is in sim/.
 */
export interface HostAddressManager {
  /**
   * Configures exactly these IPs on this host, and sends gratuitous ARP for each new IP. Idempotent. IPs left over from
   * an earlier run of the process are adopted or released.
   */
  setAddresses(addresses: readonly HeldAddress[]): Promise<void>;
  /**
   * Sends gratuitous ARP for the IP again. A neighbour that missed the first announcement would otherwise keep sending
   * traffic to the node that had the IP before.
   */
  announce(address: string): void;
  /**
   * Returns the ARP traffic seen since the last call, then sends an ARP probe for each IP in `addressesToProbe`. To
   * check that this host is still on the network, pass other hosts' IPs as `neighbours`. Those hosts and the routers
   * are then probed too, and a reply from any of them shows that this host is connected.
   */
  poll(addressesToProbe: readonly string[], neighbours?: readonly string[]): Promise<ArpObservations>;
  /** Stops listening for ARP. The IPs stay configured. */
  close(): void;
}

export interface HeldAddress {
  readonly address: string;
  /**
   * True if another node (the standby) can take over the IP. Such an IP is released when this process dies. An IP
   * without a standby stays configured.
   */
  readonly hasStandby: boolean;
}

export interface ArpObservations {
  /** The IPs for which another host sent an ARP reply. */
  readonly repliedAddresses: ReadonlySet<string>;
  /**
   * The IPs for which a probe was sent. An IP is not probed if it is outside this host's networks, or if this host
   * cannot listen for ARP.
   */
  readonly probedAddresses: ReadonlySet<string>;
}
