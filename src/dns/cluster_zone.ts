import { ipFamily, parseCidr, parseIp } from "../lib/ip.ts";
import type { ClusterRecords, DnsPort, DnsService } from "./cluster_records.ts";
import { isInZone } from "./domain_name.ts";
import { type Reply, type ResourceRecord, recordType, responseCode, typeCode } from "./message.ts";
import { addressOfReverse } from "./reverse_name.ts";

/** The TTL of cluster records, in seconds. It is short because pods change often. */
const ttl = 5;
/** The implemented version of the Kubernetes DNS specification. */
const schemaVersion = "1.1.0";
const schemaTtl = 28_800;

/** A reply, or a CNAME record that the resolver must follow. */
export type ZoneAnswer = Reply | { readonly alias: ResourceRecord & { readonly type: "CNAME" } };

export interface ZoneOptions {
  /** The cluster's CIDRs. Reverse lookups in them are never forwarded. */
  readonly networks: readonly string[];
  /** The SOA serial number. */
  readonly serial: number;
}

/**
 * The cluster's DNS zone, following the Kubernetes DNS specification. Where the specification leaves a choice, the zone
 * behaves like CoreDNS with `pods insecure`. Answers depend only on the records passed to the constructor.
 */
export class ClusterZone {
  readonly #records: ClusterRecords;
  readonly #options: ZoneOptions;
  readonly #namespaces: ReadonlySet<string>;
  readonly #services = new Map<string, DnsService>();
  /**
   * An annotation can give a Service additional DNS names (`otherNames`). This maps each of them, as "NAME.NAMESPACE",
   * to the Service's addresses.
   */
  readonly #addressesByOtherName = new Map<string, string[]>();
  #namesByAddress: ReadonlyMap<string, readonly string[]> | undefined;

  constructor(records: ClusterRecords, options: ZoneOptions) {
    this.#records = records;
    this.#options = options;
    this.#namespaces = new Set(records.namespaces);
    for (const service of records.services) this.#services.set(`${service.name}.${service.namespace}`, service);
    for (const { otherNames = [], namespace, addresses, endpoints } of records.services)
      for (const other of otherNames) {
        const key = `${other}.${namespace}`;
        const serviceAddresses = addresses ?? endpoints.flatMap(({ members }) => members.map(({ address }) => address));
        if (!this.#services.has(key))
          this.#addressesByOtherName.set(key, [...(this.#addressesByOtherName.get(key) ?? []), ...serviceAddresses]);
      }
  }

  /** Answers a query from the cluster's records. Returns undefined if the name does not belong to the cluster. */
  answer(name: string, type: number): ZoneAnswer | undefined {
    const { domain } = this.#records;
    // The cluster domain itself may end in .arpa, such as home.arpa (RFC 8375). A query for an .arpa name is therefore
    // a reverse lookup only if the name encodes an IP address.
    const address = name.endsWith(".arpa") ? addressOfReverse(name) : undefined;
    if (address !== undefined) return this.#reverseAnswer(name, address, type);
    if (!isInZone(name, domain)) return undefined;
    if (type === recordType.AXFR || type === recordType.IXFR) return { code: responseCode.REFUSED };
    const labels = name === domain ? [] : name.slice(0, -domain.length - 1).split(".");
    switch (labels.pop()) {
      case undefined:
        return this.#answerApex(type);
      case "dns-version":
        if (labels.length > 0) return this.#nxdomain();
        return this.#replyWith(type, [{ name, ttl: schemaTtl, type: "TXT", text: schemaVersion }]);
      case "dns":
        if (labels.length === 0) return this.#replyWith(type, []);
        if (name !== this.#nameServer) return this.#nxdomain();
        return this.#replyWith(type, [addressRecord(name, this.#records.addresses[0] ?? "")]);
      case "svc":
        return this.#answerInNamespace(labels, type, () => this.#answerServiceName(name, labels, type));
      case "pod":
        return this.#answerInNamespace(labels, type, () => this.#answerPodName(name, labels, type));
      default:
        return this.#nxdomain();
    }
  }

  get #nameServer(): string {
    return `ns.dns.${this.#records.domain}`;
  }

  #soa(zone = this.#records.domain): ResourceRecord {
    const { serial } = this.#options;
    return { name: zone, ttl, type: "SOA", server: `ns.dns.${zone}`, mailbox: `hostmaster.${zone}`, serial };
  }

  #nxdomain(): Reply {
    return { code: responseCode.NXDOMAIN, authority: [this.#soa()] };
  }

  /** Builds the reply for a name that exists. If no record has the requested type, the reply is an empty NOERROR. */
  #replyWith(type: number, records: readonly ResourceRecord[], additional: readonly ResourceRecord[] = []): Reply {
    const answers = records.filter((record) => typeCode(record) === type);
    return {
      code: responseCode.NOERROR,
      ...(answers.length > 0 ? { answers, additional } : { authority: [this.#soa()] }),
    };
  }

  #answerApex(type: number): Reply {
    const { domain: name, addresses } = this.#records;
    const server = this.#nameServer;
    return this.#replyWith(
      type,
      [this.#soa(), { name, ttl, type: "NS", target: server }],
      type === recordType.NS ? [addressRecord(server, addresses[0] ?? "")] : [],
    );
  }

  /**
   * Answers a query under "svc" or "pod". `labels` is the part of the name before that label: ["web", "shop"] for
   * web.shop.svc.cluster.local. This method checks that the namespace exists, and `resolveInNamespace` resolves the
   * rest.
   */
  #answerInNamespace(labels: string[], type: number, resolveInNamespace: () => ZoneAnswer): ZoneAnswer {
    const namespace = labels.at(-1);
    if (namespace !== undefined && !this.#namespaces.has(namespace)) return this.#nxdomain();
    return labels.length < 2 ? this.#replyWith(type, []) : resolveInNamespace();
  }

  /**
   * Resolves a name such as "1-2-3-4.NAMESPACE.pod" to its address, even if no pod has that address (`pods insecure`).
   * Such names are used with wildcard certificates.
   */
  #answerPodName(name: string, labels: readonly string[], type: number): Reply {
    const dashedAddress = labels[0] ?? "";
    const address = dashedAddress.replaceAll("-", /^\d+-\d+-\d+-\d+$/.test(dashedAddress) ? "." : ":");
    return labels.length === 2 && ipFamily(address) !== undefined
      ? this.#replyWith(type, [addressRecord(name, address)])
      : this.#nxdomain();
  }

  #answerServiceName(name: string, labels: readonly string[], type: number): ZoneAnswer {
    const addressRecordsOf = (all: Iterable<string>) =>
      [...new Set(all)].map((address) => addressRecord(name, address));
    const otherNameAddresses = this.#addressesByOtherName.get(labels.join("."));
    if (otherNameAddresses !== undefined) return this.#replyWith(type, addressRecordsOf(otherNameAddresses));
    const service = this.#services.get(labels.slice(-2).join("."));
    const prefixLabels = labels.slice(0, -2);
    if (service === undefined || prefixLabels.length > 2) return this.#nxdomain();
    if (service.alias !== undefined)
      return prefixLabels.length > 0
        ? this.#nxdomain()
        : { alias: { name, ttl, type: "CNAME", target: service.alias } };
    if (prefixLabels.length === 0 && service.addresses !== undefined && service.ports.length === 0)
      return this.#replyWith(type, addressRecordsOf(service.addresses));
    const [port, protocol] = prefixLabels;
    const hostname = prefixLabels.length === 1 ? prefixLabels[0] : undefined;
    const isRequested = (one: DnsPort) =>
      protocol === undefined || (port === `_${one.name}` && protocol === `_${one.protocol}`);
    const matchingTargets =
      service.addresses === undefined || hostname !== undefined
        ? this.#endpointTargets(service, isRequested, hostname)
        : this.#serviceTargets(service, service.addresses, isRequested);
    if (matchingTargets.length === 0) return this.#nxdomain();
    if (type !== recordType.SRV) {
      const addresses = new Set(matchingTargets.flatMap((each) => each.addresses));
      return this.#replyWith(
        type,
        [...addresses].map((address) => addressRecord(name, address)),
      );
    }
    const withPorts = matchingTargets.filter(({ port }) => port > 0);
    const weight = Math.floor(100 / withPorts.length);
    const targets = new Map(withPorts.map(({ target, addresses }) => [target, addresses]));
    return this.#replyWith(
      type,
      withPorts.map(({ port, target }) => ({ name, ttl, type: "SRV", weight, port, target })),
      [...targets].flatMap(([target, addresses]) => addresses.map((address) => addressRecord(target, address))),
    );
  }

  #nameOf({ name, namespace }: DnsService): string {
    return `${name}.${namespace}.svc.${this.#records.domain}`;
  }

  #serviceTargets(
    service: DnsService,
    addresses: readonly string[],
    isRequested: (port: DnsPort) => boolean,
  ): SrvTarget[] {
    const target = this.#nameOf(service);
    return service.ports.filter(isRequested).map(({ port }) => ({ target, port, addresses }));
  }

  #endpointTargets(
    service: DnsService,
    isRequested: (port: DnsPort) => boolean,
    hostname: string | undefined,
  ): SrvTarget[] {
    const found = new Map<string, SrvTarget>();
    for (const { ports, members } of service.endpoints) {
      // An endpoint without ports still has an address record.
      const requestedPorts =
        ports.length === 0 ? [{ name: "", protocol: "", port: 0 }].filter(isRequested) : ports.filter(isRequested);
      for (const member of members) {
        const label = labelOf(member);
        if (hostname !== undefined && hostname !== label) continue;
        const target = `${label}.${this.#nameOf(service)}`;
        // Deduplicate, because an endpoint is briefly in two slices while it moves between them.
        for (const { port } of requestedPorts)
          found.set(`${port} ${member.address} ${label}`, { target, port, addresses: [member.address] });
      }
    }
    return [...found.values()];
  }

  #reverseAnswer(name: string, address: string, type: number): Reply | undefined {
    this.#namesByAddress ??= this.#reverseNames();
    const targets = this.#namesByAddress.get(address);
    const isClusterAddress = this.#options.networks.some((network) => cidrContains(network, address));
    if (targets === undefined && !isClusterAddress) return undefined;
    const authority = [this.#soa(name.endsWith(".in-addr.arpa") ? "in-addr.arpa" : "ip6.arpa")];
    if (targets === undefined) return { code: responseCode.NXDOMAIN, authority };
    if (type !== recordType.PTR) return { code: responseCode.NOERROR, authority };
    return {
      code: responseCode.NOERROR,
      answers: targets.map((target) => ({ name, ttl, type: "PTR", target })),
    };
  }

  /**
   * Builds the table for PTR queries. A cluster IP maps to its Service's name. An endpoint address maps to all of its
   * DNS names, and names based on a pod's hostname come first.
   */
  #reverseNames(): ReadonlyMap<string, readonly string[]> {
    const namesByAddress = new Map<string, string[]>();
    const endpointNames = new Map<string, { readonly name: string; readonly hasHostname: boolean }[]>();
    for (const service of this.#records.services) {
      for (const address of service.addresses ?? []) namesByAddress.set(address, [this.#nameOf(service)]);
      for (const member of service.endpoints.flatMap(({ members }) => members)) {
        const name = `${labelOf(member)}.${this.#nameOf(service)}`;
        const others = endpointNames.get(member.address) ?? [];
        if (others.some((other) => other.name === name)) continue;
        endpointNames.set(member.address, [...others, { name, hasHostname: member.hostname !== undefined }]);
      }
    }
    for (const [address, candidateNames] of endpointNames)
      if (!namesByAddress.has(address)) {
        const sortedNames = candidateNames.sort((a, b) => Number(b.hasHostname) - Number(a.hasHostname));
        namesByAddress.set(
          address,
          sortedNames.map(({ name }) => name),
        );
      }
    return namesByAddress;
  }
}

/** The target of an SRV record. */
interface SrvTarget {
  readonly target: string;
  readonly port: number;
  readonly addresses: readonly string[];
}

function addressRecord(name: string, address: string): ResourceRecord {
  return { name, ttl, type: address.includes(":") ? "AAAA" : "A", address };
}

function labelOf({ hostname, address }: { readonly hostname?: string; readonly address: string }): string {
  return hostname ?? address.replaceAll(/[.:]/g, "-");
}

function cidrContains(network: string, address: string): boolean {
  const cidr = parseCidr(network);
  const ip = parseIp(address);
  if (cidr === undefined || ip === undefined || cidr.family !== ip.family) return false;
  const hostBits = BigInt((cidr.family === "IPv4" ? 32 : 128) - cidr.length);
  return ip.value >> hostBits === cidr.value >> hostBits;
}
