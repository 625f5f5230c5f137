/** A network segment that all hosts share. It records which host announces each load balancer address. */
import type { AddressLink, ArpObservations, HeldAddress } from "../../node/load_balancer/address_link.ts";

export interface Neighbour {
  /** The host's own address. */
  readonly address: string;
  readonly addresses: SimAddresses;
}

/** The load balancer addresses that one host holds. They outlive the node's process. */
export class SimAddresses implements AddressLink {
  #held: readonly HeldAddress[] = [];
  #replies = new Set<string>();
  readonly #others: () => readonly Neighbour[];

  /** `others` returns the hosts that can currently exchange packets with this one. */
  constructor(others: () => readonly Neighbour[]) {
    this.#others = others;
  }

  get held(): readonly string[] {
    return this.#held.map(({ address }) => address);
  }

  async hold(addresses: readonly HeldAddress[]): Promise<void> {
    const before = this.held;
    this.#held = addresses;
    for (const { address } of addresses) if (!before.includes(address)) this.announce(address);
  }

  announce(address: string): void {
    for (const { addresses } of this.#others()) addresses.#replies.add(address);
  }

  async poll(targets: readonly string[], neighbours: readonly string[] = []): Promise<ArpObservations> {
    const addresses = this.#replies;
    this.#replies = new Set();
    for (const { address, addresses: other } of this.#others())
      for (const one of [...targets, ...neighbours])
        if (one === address || other.held.includes(one)) this.#replies.add(one);
    return { addresses, probed: new Set(targets) };
  }

  close(): void {}

  /** Simulates the death of the process, which releases its shared addresses. */
  processDied(): void {
    this.#held = this.#held.filter(({ isShared }) => !isShared);
  }

  /** Simulates a power failure, which releases all addresses. */
  powerLost(): void {
    this.#held = [];
  }
}
