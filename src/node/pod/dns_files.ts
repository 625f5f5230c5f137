/** Generates the text of a pod's /etc/hosts and /etc/resolv.conf. */

import type { Pod } from "../../kinds/core/pod.ts";
import { dnsAliasesOf } from "../../kinds/core/service/annotations.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { composeSettingsOf } from "../../wherry_api/deploy/compose_settings.ts";
import { hostnameOf, podFqdnOf } from "../container/config.ts";

export interface DnsSettings {
  /** The IP of the cluster DNS, if there is one. */
  readonly clusterDns: string | undefined;
  readonly clusterDomain: string;
}

interface Resolver {
  nameservers: string[];
  searches: string[];
  options: string[];
}

function parseResolvConf(text: string): Resolver {
  const resolver: Resolver = { nameservers: [], searches: [], options: [] };
  for (const line of text.split("\n")) {
    const [keyword, ...rest] = line
      .replace(/[#;].*/, "")
      .trim()
      .split(/\s+/);
    if (keyword === "nameserver" && rest[0]) resolver.nameservers.push(rest[0]);
    // systemd-resolved writes "search ." for an empty list. Drop the "." as the Kubernetes kubelet does, because musl
    // 1.2.3 fails on it.
    if (keyword === "search" || keyword === "domain")
      resolver.searches = rest.map((domain) => domain.replace(/\.$/, "")).filter((domain) => domain !== "");
    if (keyword === "options") resolver.options.push(...rest);
  }
  return resolver;
}

/**
 * The limits of libc resolvers. Resolvers ignore extra nameservers, and some resolvers abort the process if the search
 * list is too long.
 */
const maxNameservers = 3;
const maxSearches = 32;
const maxDomainLength = 253;
const maxSearchLineLength = 2048;

export interface ResolverFile {
  readonly text: string;
  /** The Kubernetes kubelet's warnings about omitted entries. */
  readonly warnings: readonly string[];
}

export function resolvConf(pod: Observed<Pod>, settings: DnsSettings, nodeResolvConf: string): ResolverFile {
  const { dnsPolicy = "ClusterFirst", hostNetwork, dnsConfig } = pod.spec;
  const nodeResolver = parseResolvConf(nodeResolvConf);
  const usesCluster = dnsPolicy === "ClusterFirstWithHostNet" || (dnsPolicy === "ClusterFirst" && !hostNetwork);
  let resolver: Resolver = nodeResolver;
  if (dnsPolicy === "None") resolver = { nameservers: [], searches: [], options: [] };
  else if (usesCluster && settings.clusterDns !== undefined) {
    const { clusterDomain: domain } = settings;
    const namespace = pod.metadata.namespace ?? "default";
    resolver = {
      nameservers: [settings.clusterDns],
      searches: [`${namespace}.svc.${domain}`, `svc.${domain}`, domain, ...nodeResolver.searches],
      options: ["ndots:5"],
    };
  } else if (!hostNetwork) {
    // A pod cannot reach a nameserver on the host's loopback address. Use the cluster DNS instead, which forwards to
    // that nameserver.
    const replaceLoopback = (server: string) =>
      /^(127\.|::1$)/.test(server) ? (settings.clusterDns ?? server) : server;
    resolver = { ...nodeResolver, nameservers: nodeResolver.nameservers.map(replaceLoopback) };
  }
  const options = new Map(resolver.options.map((option) => [option.split(":")[0] ?? option, option]));
  for (const { name, value } of dnsConfig?.options ?? [])
    if (name) options.set(name, value ? `${name}:${value}` : name);
  const allServers = unique([...resolver.nameservers, ...(dnsConfig?.nameservers ?? [])]);
  const nameservers = allServers.slice(0, maxNameservers);
  const allSearches = unique([...resolver.searches, ...(dnsConfig?.searches ?? [])]);
  const searches = limitSearches(allSearches);
  const warnings: string[] = [];
  if (nameservers.length < allServers.length)
    warnings.push(
      `Nameserver limits were exceeded, some nameservers have been omitted, the applied nameserver line is: ${nameservers.join(" ")}`,
    );
  if (searches.length < allSearches.length)
    warnings.push(
      `Search Line limits were exceeded, some search paths have been omitted, the applied search line is: ${searches.join(" ")}`,
    );
  const lines = [
    ...(searches.length > 0 ? [`search ${searches.join(" ")}`] : []),
    ...nameservers.map((server) => `nameserver ${server}`),
    ...(options.size > 0 ? [`options ${[...options.values()].join(" ")}`] : []),
  ];
  return { text: lines.map((line) => `${line}\n`).join(""), warnings };
}

function limitSearches(all: readonly string[]): string[] {
  const searches = all.slice(0, maxSearches).filter((domain) => domain.length <= maxDomainLength);
  while (searches.join(" ").length > maxSearchLineLength) searches.pop();
  return searches;
}

function unique(values: readonly string[]): string[] {
  return [...new Set(values)];
}

export function hostsFile(
  pod: Observed<Pod>,
  podIp: string | undefined,
  nodeHostsFile: string,
  clusterDomain: string,
): string {
  const aliases = (pod.spec.hostAliases ?? []).map(({ ip, hostnames }) => `${ip}\t${(hostnames ?? []).join("\t")}\n`);
  const tail = aliases.length > 0 ? `\n# Entries added by HostAliases.\n${aliases.join("")}` : "";
  if (pod.spec.hostNetwork) return `# Kubernetes-managed hosts file (host network).\n${nodeHostsFile}${tail}`;
  const name = hostnameOf(pod);
  const fqdn = podFqdnOf(pod, clusterDomain);
  const podLine = podIp === undefined ? "" : `${podIp}\t${fqdn === undefined ? "" : `${fqdn}\t`}${name}\n`;
  return [
    "# Kubernetes-managed hosts file.\n",
    "127.0.0.1\tlocalhost\n",
    "::1\tlocalhost ip6-localhost ip6-loopback\n",
    "fe00::0\tip6-localnet\n",
    "fe00::0\tip6-mcastprefix\n",
    "fe00::1\tip6-allnodes\n",
    "fe00::2\tip6-allrouters\n",
    podLine,
    tail,
  ].join("");
}

/**
 * Builds the extra /etc/hosts lines for a pod that was converted from a Docker Compose service. The lines never need
 * updating, because cluster IPs do not change.
 */
export function composeHostsEntries(
  pod: Observed<Pod>,
  { nodeIp, podIp }: { readonly nodeIp: string; readonly podIp: string },
  services: readonly Observed<Service>[],
): string {
  // These settings list host names:
  // - `nodeHosts` resolve to the node.
  // - `ownHosts` resolve to the pod itself.
  // - `otherHosts` map to fixed IPs.
  // - `serviceHosts` are Service names, which resolve to their cluster IPs.
  const { nodeHosts = [], ownHosts = [], otherHosts = {}, serviceHosts = [] } = composeSettingsOf(pod) ?? {};
  const lines = [
    ...nodeHosts.map((name) => `${nodeIp}\t${name}\n`),
    ...Object.entries(otherHosts).map(([name, address]) => `${address}\t${name}\n`),
    ...ownHosts.filter((name) => name !== hostnameOf(pod)).map((name) => `${podIp}\t${name}\n`),
  ];
  for (const service of services) {
    const { clusterIP = "None" } = service.spec;
    const { name } = service.metadata;
    if (clusterIP !== "None" && serviceHosts.includes(name) && !ownHosts.includes(name))
      lines.push(`${[clusterIP, name, ...dnsAliasesOf(service)].join("\t")}\n`);
  }
  return lines.join("");
}
