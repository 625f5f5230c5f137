/**
 * Resolves unqualified names such as "db" in Docker Compose networks. The answer depends on the client. As with
 * Docker's DNS server:
 * - The names resolve without resolv.conf's search list, which nginx and HAProxy ignore.
 * - They work across projects that share a network.
 * - Pod hostnames resolve too.
 */
import type { ClusterRecords, DnsService } from "./cluster_records.ts";

/**
 * The prefix of a network that is shared across namespaces. A network is shared if the Compose file declares it as
 * external or gives it an explicit name.
 */
const sharedPrefix = "shared:";
const withoutSharedPrefix = (network: string) =>
  network.startsWith(sharedPrefix) ? network.slice(sharedPrefix.length) : network;

interface Entry {
  readonly service: DnsService;
  readonly addresses: readonly string[];
}

export function haveCommonNetwork(one: DnsService, other: DnsService): boolean {
  const isSameNamespace = one.namespace === other.namespace;
  return (one.networks ?? []).some((network) =>
    other.networks?.some(
      (otherNetwork) =>
        withoutSharedPrefix(network) === withoutSharedPrefix(otherNetwork) &&
        (isSameNamespace ||
          network !== withoutSharedPrefix(network) ||
          otherNetwork !== withoutSharedPrefix(otherNetwork)),
    ),
  );
}

export class ShortNames {
  readonly #suffix: string;
  readonly #entries = new Map<string, Entry[]>();
  /** Compose services by the addresses of their pods. */
  readonly #servicesByPodAddress = new Map<string, DnsService>();
  readonly #namespaces = new Set<string>();

  constructor({ domain, services }: ClusterRecords) {
    this.#suffix = `.svc.${domain}`;
    for (const service of services) {
      if (service.networks === undefined) continue;
      const add = (name: string, addresses: readonly string[]) =>
        this.#entries.set(name, [...(this.#entries.get(name) ?? []), { service, addresses }]);
      const readyAddresses = () => service.endpoints.flatMap(({ members }) => members.map(({ address }) => address));
      for (const name of [service.name, ...(service.otherNames ?? [])])
        add(name, service.addresses ?? readyAddresses());
      for (const { name, address } of service.pods ?? []) {
        add(name, [address]);
        this.#servicesByPodAddress.set(address, service);
      }
      this.#namespaces.add(service.namespace);
    }
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  /**
   * Returns the addresses of `name`, as seen by the pod whose IP address is `clientAddress`. `name` may include the
   * pod's first search domain, as in "db.shop.svc.cluster.local".
   */
  find(name: string, clientAddress: string): string[] {
    const clientService = this.#servicesByPodAddress.get(clientAddress);
    if (clientService === undefined) return [];
    const suffix = `.${clientService.namespace}${this.#suffix}`;
    const shortName = name.endsWith(suffix) ? name.slice(0, -suffix.length) : name;
    const visible = (this.#entries.get(shortName) ?? []).filter(({ service }) =>
      haveCommonNetwork(clientService, service),
    );
    const inClientNamespace = visible.filter(({ service }) => service.namespace === clientService.namespace);
    // A name that contains a dot resolves only to services in the client's namespace. Otherwise, a service in any
    // namespace could join a shared network under a name such as example.com, and hijack that domain for the whole
    // network.
    const found = inClientNamespace.length > 0 || shortName.includes(".") ? inClientNamespace : visible;
    return [...new Set(found.flatMap(({ addresses }) => addresses))];
  }

  /** Returns true if the query may come from a new Compose pod whose IP address is not in the records yet. */
  mayBeFromNewPod(name: string, clientAddress: string): boolean {
    if (this.#servicesByPodAddress.has(clientAddress) || !name.endsWith(this.#suffix)) return false;
    const [short = "", namespace = "", ...more] = name.slice(0, -this.#suffix.length).split(".");
    return more.length === 0 && this.#namespaces.has(namespace) && this.#entries.has(short);
  }
}
