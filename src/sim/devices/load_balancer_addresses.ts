/** Simulates ARP for load balancer addresses, on a network segment that all hosts share. */
import type { ArpObservations, HeldAddress, HostAddressManager } from "../../node/load_balancer/host_addresses.ts";

export interface Neighbour {
  /** The host's own address. */
  readonly address: string;
  readonly addresses: SimAddresses;
}

/**
 * The load balancer addresses that are configured on one host. The host is said to "hold" these addresses. If the
 * node's process dies, the host releases each address that has a standby node, so that the standby can take over. The
 * other addresses stay configured.
 */
export class SimAddresses implements HostAddressManager {
  #held: readonly HeldAddress[] = [];
  #observedAddresses = new Set<string>();
  readonly #reachableHosts: () => readonly Neighbour[];

  /** `reachableHosts` returns the hosts that can currently exchange packets with this host. */
  constructor(reachableHosts: () => readonly Neighbour[]) {
    this.#reachableHosts = reachableHosts;
  }

  get held(): readonly string[] {
    return this.#held.map(({ address }) => address);
  }

  async setAddresses(addresses: readonly HeldAddress[]): Promise<void> {
    const before = this.held;
    this.#held = addresses;
    for (const { address } of addresses) if (!before.includes(address)) this.announce(address);
  }

  announce(address: string): void {
    for (const { addresses } of this.#reachableHosts()) addresses.#observedAddresses.add(address);
  }

  /**
   * Returns the addresses seen in ARP traffic since the last poll, and sends new probes. The next poll returns the
   * replies.
   */
  async poll(targets: readonly string[], neighbours: readonly string[] = []): Promise<ArpObservations> {
    const repliedAddresses = this.#observedAddresses;
    this.#observedAddresses = new Set();
    for (const { address, addresses: other } of this.#reachableHosts())
      for (const target of [...targets, ...neighbours])
        if (target === address || other.held.includes(target)) this.#observedAddresses.add(target);
    return { repliedAddresses, probedAddresses: new Set(targets) };
  }

  close(): void {}

  /** Simulates the death of the node's process, which releases the addresses that have a standby node. */
  processDied(): void {
    this.#held = this.#held.filter(({ hasStandby }) => !hasStandby);
  }

  /** Simulates a power failure, which releases all addresses. */
  powerLost(): void {
    this.#held = [];
  }
}
