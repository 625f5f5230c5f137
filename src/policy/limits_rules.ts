/** The rules of an app's limits that a NetworkPolicy cannot express. Does no I/O. */
import { z } from "zod";
import { allowedPortsOf, type Limits } from "../wherry_api/access/limits.ts";
import { proxyAddress } from "./ingress_proxy.ts";
import type { PolicySet, Refusal } from "./policy_view.ts";
import type { NftSetProvider } from "./rule_text.ts";

/**
 * Admits the connections to the published ports that the limits allow. The rules match the port that the pod has
 * connected to, so they follow the other app's deploys, and open none of the addresses in `internalCidrs`.
 */
export function publishedPortRules(limits: Limits, internalCidrs: readonly string[], sets: NftSetProvider): string[] {
  const isExternal = internalCidrs.map((cidr) => `ct original ip daddr != ${cidr}`).join(" ");
  return allowedPortsOf(limits).flatMap(({ namespace, protocol, port }) =>
    [`@${sets.setNameForPeer({ podSelector: {} }, namespace)}`, proxyAddress].map(
      (to) => `ip daddr ${to} ${isExternal} meta l4proto ${protocol} ct original proto-dst ${port} return`,
    ),
  );
}

const setPrefix = "refused_";
const keptSeconds = 3600;

/** Each namespace has its own set, so that one app cannot displace the refusals of another. */
export const refusalsSetName = (namespace: string): string => setPrefix + namespace;

export const refusalsSet: PolicySet = {
  type: "ipv4_addr . ipv4_addr . inet_proto . inet_service . ipv4_addr",
  options: `size 1024; flags dynamic,timeout; timeout ${keptSeconds}s`,
  elements: new Map(),
};

/** These have no verdict, so a packet is dropped even if the set is full. */
export const recordingRules = (namespace: string): string[] =>
  ["tcp", "udp"].map(
    (protocol) =>
      `meta l4proto ${protocol} update @${refusalsSetName(namespace)} { ip saddr . ct original ip daddr . meta l4proto . ct original proto-dst . ip daddr }`,
  );

const Key = z.tuple([z.ipv4(), z.ipv4(), z.union([z.string(), z.number()]), z.number(), z.ipv4()]);
const Element = z.object({ elem: z.object({ val: z.object({ concat: Key }), expires: z.number() }) });
const ListedSet = z.object({ set: z.object({ name: z.string().startsWith(setPrefix), elem: z.array(z.unknown()) }) });

/** Reads the output of `nft --json list table`. */
export function parseRefusals(listing: string): Refusal[] {
  const { nftables } = z.object({ nftables: z.array(z.unknown()) }).parse(JSON.parse(listing));
  const sets = nftables.flatMap((one) => ListedSet.safeParse(one).data?.set ?? []);
  return sets.flatMap(({ name, elem }) =>
    elem
      .flatMap((one) => Element.safeParse(one).data?.elem ?? [])
      .map(({ val, expires }) => {
        const [source, address, protocol, number, endpoint] = val.concat;
        // Without /etc/protocols, nft prints the number.
        const port = `${number}/${protocol === "udp" || protocol === 17 ? "UDP" : "TCP"}`;
        const namespace = name.slice(setPrefix.length);
        return { namespace, source, address, port, endpoint, secondsAgo: keptSeconds - expires };
      }),
  );
}

/** The element that puts a refusal back into its set, for the rest of its hour. */
export function refusalElement({ source, address, port, endpoint, secondsAgo }: Refusal): string {
  const [number, protocol] = port.split("/");
  const key = [source, address, protocol === "UDP" ? 17 : 6, number, endpoint].join(" . ");
  return `${key} expires ${Math.max(1, keptSeconds - secondsAgo)}s`;
}
