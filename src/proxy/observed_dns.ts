import type { EventRecorder } from "../client/events.ts";
import type { Informer } from "../client/informer.ts";
import type { ClusterRecords, DnsService, ForwardedZone, HostEntry } from "../dns/cluster_records.ts";
import {
  directiveText,
  mergeRecords,
  noRecords,
  parseHostsFile,
  parseOverrideDirectives,
  parseServerBlocks,
  type StaticRecords,
} from "../dns/corefile.ts";
import { CustomRules } from "../dns/custom_rules.ts";
import type { Log } from "../env/log.ts";
import type { ConfigMap } from "../kinds/core/config_map.ts";
import type { Namespace } from "../kinds/core/namespace.ts";
import type { Node } from "../kinds/core/node.ts";
import type { Observed } from "../kinds/kind.ts";

/** The inputs of the cluster DNS server in the proxy. The caller starts the informers. */
export interface DnsOptions {
  readonly domain: string;
  /** The nameserver address that pods use. */
  readonly address: string;
  /** The DNS zones whose queries are forwarded to other nameservers. */
  readonly forwards: readonly ForwardedZone[];
  readonly namespaces: Informer<Namespace>;
  readonly nodes: Informer<Node>;
  /** Informers that together cover the kube-system ConfigMaps listed in `dnsConfigMapNames`. */
  readonly configMaps: readonly Informer<ConfigMap>[];
  readonly log: Log;
  readonly events?: EventRecorder | undefined;
}

/** The ConfigMaps with custom CoreDNS configuration. k3s uses the first, and kubeadm the second. */
export const dnsConfigMapNames: readonly string[] = ["coredns-custom", "coredns"];

/** Maintains the DNS records that do not come from Services or their endpoints. */
export class ObservedDns {
  readonly #options: DnsOptions;
  readonly synced: Promise<unknown>;
  #staticRecords = noRecords;
  #lastRecords: ClusterRecords | undefined;
  /** The last records, excluding Services, as JSON. Used to detect changes. */
  #nonServiceRecordsJson = "";
  /** Whether a namespace, node or ConfigMap has changed since the records were last built. */
  #isStale = true;

  constructor(options: DnsOptions, notify: () => void) {
    const markStale = () => {
      this.#isStale = true;
      notify();
    };
    const { namespaces, nodes, configMaps } = options;
    this.#options = options;
    this.synced = Promise.all([namespaces.synced, nodes.synced, ...configMaps.map(({ synced }) => synced)]);
    namespaces.on({ add: markStale, delete: markStale });
    nodes.on({
      add: markStale,
      // A node's status changes often, but its address rarely does.
      update: (node, old) => hostEntryOf(node)?.address !== hostEntryOf(old)?.address && markStale(),
      delete: markStale,
    });
    const onConfigMapChange = (configMap: Observed<ConfigMap>) => {
      if (!dnsConfigMapNames.includes(configMap.metadata.name)) return;
      this.#readConfigMaps();
      markStale();
    };
    for (const informer of configMaps)
      informer.on({ add: onConfigMapChange, update: onConfigMapChange, delete: onConfigMapChange });
  }

  /**
   * Returns the current DNS records. If nothing has changed, returns the same object as the previous call.
   * `nodeAddresses` are addresses of this node on which the DNS server also listens.
   */
  current(services: readonly DnsService[], nodeAddresses: readonly string[]): ClusterRecords {
    const { domain, address, namespaces, nodes, forwards } = this.#options;
    const addresses = [address, ...nodeAddresses];
    // Fast path: nearly all changes affect only endpoints, so avoid rebuilding the records of every node.
    if (!this.#isStale && this.#lastRecords?.addresses.join() === addresses.join()) {
      if (this.#lastRecords.services !== services) this.#lastRecords = { ...this.#lastRecords, services };
      return this.#lastRecords;
    }
    this.#isStale = false;
    const { hosts, aliases, rules } = this.#staticRecords;
    const records: ClusterRecords = {
      domain,
      addresses,
      namespaces: namespaces.list().map(({ metadata }) => metadata.name),
      services,
      hosts: [...hosts, ...nodes.list().flatMap((node) => hostEntryOf(node) ?? [])],
      aliases,
      rules,
      forwards: [...forwards, ...this.#staticRecords.forwards],
    };
    const nonServiceRecordsJson = JSON.stringify({ ...records, services: [] });
    if (this.#lastRecords?.services !== services || nonServiceRecordsJson !== this.#nonServiceRecordsJson)
      this.#lastRecords = records;
    this.#nonServiceRecordsJson = nonServiceRecordsJson;
    return this.#lastRecords;
  }

  #readConfigMaps(): void {
    const { configMaps, log, events } = this.#options;
    const dnsConfigMaps = dnsConfigMapNames.flatMap((name) =>
      configMaps.flatMap((informer) => informer.get("kube-system", name) ?? []),
    );
    const recordsByConfigMap = dnsConfigMaps.map((configMap) => ({ configMap, records: recordsIn(configMap) }));
    this.#staticRecords = mergeRecords(recordsByConfigMap.map(({ records }) => records));
    // Compile all rules together, as the proxy does, because their regular expressions share one size limit.
    const { rejected } = new CustomRules(this.#staticRecords.rules);
    for (const { configMap, records } of recordsByConfigMap) {
      const configMapDirectives = new Set(records.rules.flatMap(({ directives }) => directives));
      const invalidLines = rejected
        .filter(({ directive }) => configMapDirectives.has(directive))
        .map(({ directive, reason }) => ({ line: directiveText(directive), reason }));
      for (const { line, reason } of [...records.ignored, ...invalidLines]) {
        log.warn("ignoring a line of the DNS configuration", { configMap: configMap.metadata.name, line, reason });
        const message = reason === undefined ? `does not support "${line}"` : `ignores "${line}": ${reason}`;
        events?.report(configMap, "Warning", "DNSConfigIgnored", `The cluster's DNS server ${message}`);
      }
    }
  }
}

function recordsIn({ data = {} }: Observed<ConfigMap>): StaticRecords {
  // Rules are ordered, and CoreDNS imports files in the order of their names.
  const entries = Object.entries(data).sort(([a], [b]) => (a < b ? -1 : 1));
  const parts = entries.map(([key, text]) => {
    if (key === "NodeHosts") return { ...noRecords, hosts: parseHostsFile(text) };
    if (key === "Corefile" || key.endsWith(".server")) return parseServerBlocks(text);
    if (key.endsWith(".override")) return parseOverrideDirectives(text);
    const reason = "only the keys *.override, *.server, Corefile and NodeHosts are read";
    return { ...noRecords, ignored: [{ line: key, reason }] };
  });
  return mergeRecords(parts);
}

/** Returns the record that resolves a node's name to its IP. k3s provides the same record. */
function hostEntryOf({ metadata, status }: Observed<Node>): HostEntry | undefined {
  const address = status.addresses?.find(({ type }) => type === "InternalIP")?.address;
  return address === undefined ? undefined : { address, names: [metadata.name] };
}
