/** Judges whether a domain's DNS records would still lead to a server after the loss of one. */
import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { leadsToServer, type SurvivalGap, shortList } from "../../../wherry_api/cluster/survival.ts";

export interface DomainInput {
  readonly nodes: readonly Observed<Node>[];
  /** The value of `--api-address`. */
  readonly floatingAddress: string | undefined;
  /** The A and AAAA records of each domain. There are none if its lookup has failed. */
  readonly records: ReadonlyMap<string, readonly string[]>;
  /** The relay sends their visitors to any server that is up, whatever the local resolver answers. */
  readonly relayedDomains?: readonly string[];
}

export function judgeDomains(
  domains: readonly string[],
  { nodes, floatingAddress, records, relayedDomains = [] }: DomainInput,
): { readonly gaps: SurvivalGap[]; readonly conditions: string[] } {
  const nodeAt = (address: string) =>
    nodes.find(({ status }) => status.addresses?.some((one) => one.address === address))?.metadata.name;
  const unknown: string[] = [];
  const tied: { readonly domain: string; readonly node: string }[] = [];
  for (const domain of domains.filter((one) => !relayedDomains.includes(one))) {
    const all = records.get(domain) ?? [];
    // Some visitors have only IPv4, and the others fall back to it.
    const ipv4 = all.filter((address) => !address.includes(":"));
    const addresses = ipv4.length > 0 ? ipv4 : all;
    const [node, secondNode] = new Set(addresses.flatMap((address) => nodeAt(address) ?? []));
    if (secondNode !== undefined || addresses.some((address) => address === floatingAddress)) continue;
    // Such an address may be a load balancer's, but also one that NAT maps to a single server.
    const foreign = addresses.find((address) => nodeAt(address) === undefined);
    if (node === undefined || foreign !== undefined) unknown.push(foreign ?? domain);
    else tied.push({ domain, node });
  }
  const gaps = [...Map.groupBy(tied, ({ node }) => node)].map(
    ([node, group]): SurvivalGap => ({
      part: "domain",
      problem: `DNS names only ${node} for ${shortList(group.map(({ domain }) => domain))}`,
      isAdvice: true,
      remedy:
        floatingAddress === undefined
          ? "add a DNS record for each server, or use a floating address or a load balancer"
          : `point the DNS record at the floating address ${floatingAddress}`,
    }),
  );
  return { gaps, conditions: [...new Set(unknown)].map((name) => `${name} ${leadsToServer}`) };
}
