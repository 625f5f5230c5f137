/**
 * Allocates pod IPs. An IP is in use if a sandbox has it, or if it was assigned to a pod whose sandbox does not exist
 * yet.
 */
import { nextAddress } from "./ip_pool.ts";

export class IpAllocator {
  readonly #podCidr: string;
  readonly #sandboxAddresses: () => ReadonlyMap<string, string>;
  readonly #allocated = new Map<string, string>();
  #last: string | undefined;

  constructor(podCidr: string, sandboxAddresses: () => ReadonlyMap<string, string>) {
    this.#podCidr = podCidr;
    this.#sandboxAddresses = sandboxAddresses;
  }

  /** Allocates an IP such as "10.42.0.7/24", which the pod holds until `free`. Throws if none is left. */
  allocate(podUid: string): string {
    const taken = new Set([...this.#sandboxAddresses().keys(), ...this.#allocated.values()]);
    const address = nextAddress(this.#podCidr, taken, this.#last);
    if (address === undefined)
      throw new Error(`no free IP address in ${this.#podCidr}: delete some pods from this node`);
    this.#allocated.set(podUid, address);
    this.#last = address;
    return address;
  }

  free(podUid: string): void {
    this.#allocated.delete(podUid);
  }
}
