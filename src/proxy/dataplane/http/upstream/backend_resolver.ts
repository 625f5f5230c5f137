import { forbiddenAddressKind } from "../../../../ingress/backend_hosts.ts";
import { CidrSet } from "../../../../ingress/cidr.ts";

/** Resolves a name as a pod would. It has its own cache and timeout, and returns no addresses if it fails. */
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
   * Returns the usable addresses of a name, sorted so that callers can rotate through them. If there are none, logs a
   * warning and returns an empty list.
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
