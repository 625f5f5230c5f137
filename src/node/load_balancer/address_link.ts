/**
 * What the LoadBalancer IP announcer needs from the host. The real implementation is in
 * env/real/net/load_balancer_addresses.ts, and the simulated one is in sim/.
 */
export interface AddressLink {
  /**
   * This machine answers for exactly these from now on, and neighbours are told of each that is new. Idempotent; what an earlier life of the process
   * held is taken over or given up.
   */
  hold(addresses: readonly HeldAddress[]): Promise<void>;
  /** Tells the neighbours once more: who missed it would send to another machine. */
  announce(address: string): void;
  /**
   * What other machines have said since the last look; then it is asked anew who has each of `ask`, for the next look. With `neighbours` they and the
   * routers are asked too, whose answer shows that this machine is on the network.
   */
  poll(ask: readonly string[], neighbours?: readonly string[]): Promise<ArpObservations>;
  /** Ends the listening. Addresses stay. */
  close(): void;
}

export interface HeldAddress {
  readonly address: string;
  /** It is given up as soon as this process dies: another machine may take it. Others outlive the process. */
  readonly isShared: boolean;
}

export interface ArpObservations {
  /** Addresses that other machines have. */
  readonly addresses: ReadonlySet<string>;
  /** Of `ask`, those that were asked for; the rest is on no network of this machine, or nothing can be heard at all. */
  readonly asked: ReadonlySet<string>;
}
