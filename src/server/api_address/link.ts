/** The host network operations for the floating API address. Implemented in env/real/net/floating_address.ts. */
export interface FloatingAddressLink {
  /** Why this host cannot announce the address, or undefined if it can. */
  whyCannotAnnounce(): Promise<string | undefined>;
  /**
   * Adds the address to this host, or extends its lifetime. The address expires unless this method is called at least
   * once a second.
   */
  addOrRenew(): Promise<void>;
  /** Removes the address from this host, even if an earlier process added it. */
  release(): Promise<void>;
  /** Sends gratuitous ARP. */
  announce(): void;
  /**
   * Returns a summary of the ARP packets received since the last call. Then sends ARP probes for the floating address
   * and for the `neighbours` addresses.
   */
  poll(neighbours: readonly string[]): PollResult;
  close(): void;
}

export interface PollResult {
  /** The MAC address of another host that has the address. */
  readonly holderMac: string | undefined;
  /** Whether a packet from any other host was received. */
  readonly sawOtherHost: boolean;
}
