/**
 * Allocates pod IPs. An IP is in use if a sandbox has it, or if it was assigned to a pod whose sandbox does not exist
 * yet.
 */
import { nextAddress } from "./ip_pool.ts";

export class IpAllocator {
  readonly #podCidr: string;
  readonly #sandboxAddresses: () => ReadonlyMap<string, string>;
  readonly #addressByPodUid = new Map<string, string>();
  #lastAllocated: string | undefined;

  constructor(podCidr: string, sandboxAddresses: () => ReadonlyMap<string, string>) {
    this.#podCidr = podCidr;
    this.#sandboxAddresses = sandboxAddresses;
  }

  /** Allocates an IP such as "10.42.0.7/24". The pod keeps the IP until `free` is called. Throws if no IP is left. */
  allocate(podUid: string): string {
    const taken = new Set([...this.#sandboxAddresses().keys(), ...this.#addressByPodUid.values()]);
    const address = nextAddress(this.#podCidr, taken, this.#lastAllocated);
    if (address === undefined)
      throw new Error(`no free IP address in ${this.#podCidr}: delete some pods from this node`);
    this.#addressByPodUid.set(podUid, address);
    this.#lastAllocated = address;
    return address;
  }

  free(podUid: string): void {
    this.#addressByPodUid.delete(podUid);
  }
}
