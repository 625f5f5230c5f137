/** A change to the list of what passes through the relay. The CLI checks it first, and a server applies it. Pure. */
import * as z from "zod/mini";
import { dnsSubdomainProblems } from "../../kinds/machinery/names.ts";
import { ipFamily } from "../../lib/ip.ts";
import { Owner, type Published, RelayInfo, RelayLinkStatus } from "./relay.ts";

/** POST applies a `PublishedChange`, and answers a `ChangeResult`. */
export const relayPublishedPath = "/wherry/v1/relay/published";

/** POST lets a restored cluster replace the original at the relay, and answers a `RelayInfo`. */
export const relayClaimPath = "/wherry/v1/relay/claim";

export const noRelayProblem =
  "the cluster has no relay. To add a small public server as one, run: wherry setup root@ADDRESS --role relay";

const Entries = z.object({
  domains: z.array(z.string()),
  ports: z.array(z.int().check(z.minimum(1), z.maximum(65_535))),
});
export type Entries = z.infer<typeof Entries>;

export const PublishedChange = z.object({
  /** The app whose entries change. Without it, `add` names the console's domains, and `withdraw` anybody's entries. */
  owner: z.optional(Owner),
  add: z.optional(Entries),
  withdraw: z.optional(Entries),
  isApiPublished: z.optional(z.boolean()),
});
export type PublishedChange = z.infer<typeof PublishedChange>;

export const maxDomains = 1000;
export const maxPorts = 100;

export const isSameOwner = (a: Owner | undefined, b: Owner | undefined): boolean =>
  a?.namespace === b?.namespace && a?.app === b?.app;

/** The entries of an app, or else those of the console. */
export const entriesOwnedBy = ({ domains, ports }: Published, owner: Owner | undefined): Entries => ({
  domains: domains.flatMap((entry) => (isSameOwner(entry.owner, owner) ? entry.domain : [])),
  ports: ports.flatMap((entry) => (isSameOwner(entry.owner, owner) ? entry.port : [])),
});

function domainProblem(domain: string): string | undefined {
  if (domain.startsWith("*")) return `${domain} cannot pass the relay: it takes only exact names`;
  if (ipFamily(domain) !== undefined || dnsSubdomainProblems(domain).length > 0)
    return `"${domain}" cannot pass the relay: it is not a domain in lower case`;
  return undefined;
}

export function changeProblem(published: Published, change: PublishedChange): string | undefined {
  const { domains = [], ports = [] } = change.add ?? {};
  if (change.owner === undefined && ports.length > 0) return "a port can be published only for an app";
  const taken = published.ports.find(({ port, owner }) => ports.includes(port) && !isSameOwner(owner, change.owner));
  if (taken !== undefined)
    return `port ${taken.port} of the relay belongs to the app ${taken.owner.app} in the namespace ${taken.owner.namespace}. Choose another port, or run: wherry relay withdraw ${taken.port}`;
  const next = withChange(published, change);
  if (next.domains.length > maxDomains || next.ports.length > maxPorts)
    return `a relay takes at most ${maxDomains} domains and ${maxPorts} ports. Withdraw others first`;
  return domains.map(domainProblem).find((problem) => problem !== undefined);
}

/** Apps that share a domain by its paths each have an entry for it. */
export function withChange(published: Published, change: PublishedChange): Published {
  const { owner, add, withdraw, isApiPublished = published.isApiPublished } = change;
  const isAffected = (other: Owner | undefined) => owner === undefined || isSameOwner(other, owner);
  const kept: Published = {
    domains: published.domains.filter((one) => !(isAffected(one.owner) && withdraw?.domains.includes(one.domain))),
    ports: published.ports.filter((one) => !(isAffected(one.owner) && withdraw?.ports.includes(one.port))),
    isApiPublished,
  };
  const own = entriesOwnedBy(kept, owner);
  const newDomains = [...new Set(add?.domains).difference(new Set(own.domains))];
  const newPorts = [...new Set(add?.ports).difference(new Set(own.ports))];
  return {
    domains: [...kept.domains, ...newDomains.map((domain) => ({ domain, ...(owner && { owner }) }))],
    ports: [...kept.ports, ...newPorts.flatMap((port) => (owner === undefined ? [] : { port, owner }))],
    isApiPublished,
  };
}

/** The answer to a change. After a withdrawal or a removal, it names the servers that may still have the old list. */
export const ChangeResult = z.extend(RelayInfo, { unconfirmedServers: z.optional(z.array(z.string())) });
export type ChangeResult = z.infer<typeof ChangeResult>;

/** What a proxy reports. `isListPending` is set until the relay has acknowledged the proxy's list. */
export const ProxyLinkStatus = z.extend(RelayLinkStatus, { isListPending: z.optional(z.boolean()) });
export type ProxyLinkStatus = z.infer<typeof ProxyLinkStatus>;
