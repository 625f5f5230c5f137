import { forbiddenAddressKind } from "../../../../ingress/backend_hosts.ts";
import { CidrSet } from "../../../../lib/cidr/cidr_set.ts";

/**
 * Resolves a DNS name as a pod would. The function handles caching and timeouts itself, and returns no addresses on
 * failure.
 */
export type Lookup = (name: string) => Promise<{ readonly addresses: readonly string[] }>;

export interface BackendResolverOptions {
  readonly lookup: Lookup;
  readonly clusterNetworks: () => readonly string[];
  readonly warn: (message: string, fields: Readonly<Record<string, string>>) => void;
}

/** Finds the addresses of backends outside the cluster. */
export class BackendResolver {
  readonly #options: BackendResolverOptions;

  constructor(options: BackendResolverOptions) {
    this.#options = options;
  }

  /**
   * Resolves a DNS name, and drops forbidden addresses such as loopback, pod and Service IPs. The result is sorted, so
   * that callers can rotate through it in a stable order. Logs a warning if the result is empty.
   */
  async addressesOf(name: string): Promise<readonly string[]> {
    const { lookup, clusterNetworks, warn } = this.#options;
    const { addresses } = await lookup(name);
    const clusterCidrs = new CidrSet(clusterNetworks());
    const usable = addresses.filter(
      (address) => forbiddenAddressKind(address) === undefined && !clusterCidrs.has(address),
    );
    if (addresses.length === 0) warn("cannot resolve the name of an Ingress backend; its requests fail", { name });
    else if (usable.length === 0)
      warn(
        "the name of an Ingress backend resolves only to loopback, link-local, pod or Service addresses, which is not allowed; use the Service's name instead",
        { name, addresses: addresses.join(", ") },
      );
    return usable.toSorted();
  }
}
