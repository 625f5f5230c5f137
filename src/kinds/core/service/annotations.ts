/** Service annotations that emulate Docker networking, where containers reach each other by name. */
import { fieldOf } from "../../../lib/record.ts";

type Annotated = { readonly metadata?: { readonly annotations?: Readonly<Record<string, string>> | null | undefined } };

/**
 * If "true", traffic to any port that the Service does not list is forwarded to the same port on its pods. Such a
 * Service does not need to list any ports.
 */
export const allPortsAnnotation = "wherry.io/all-ports";
/** If "true", traffic is sent to all of the Service's pods when none of them is ready. */
export const serveUnreadyAnnotation = "wherry.io/serve-unready";
/** Additional DNS names in the Service's namespace, separated by commas. They may contain underscores and dots. */
export const dnsAliasesAnnotation = "wherry.io/dns-aliases";
/**
 * If "true", a LoadBalancer Service is exposed on all of a node's addresses, including localhost. Applies only if the
 * Service uses the node's IP.
 */
export const allAddressesAnnotation = "wherry.io/all-addresses";
/**
 * The Docker Compose networks that the Service's pods belong to, separated by commas. A network written as
 * "shared:NAME" spans all namespaces.
 */
export const networksAnnotation = "compose.wherry.io/networks";
/**
 * Whether a Service's node ports and load balancer ports, or a pod's host ports, answer on the nodes' IPv6 addresses.
 * "always" opens them even where that bypasses a protection (proxy/ipv6_ports.ts).
 */
export const ipv6Annotation = "wherry.io/ipv6";
export const ipv6Choices = ["true", "false", "always"] as const;
/** The ports that `ipv6Annotation` does not cover, such as "80/TCP,53/UDP". */
export const ipv4OnlyPortsAnnotation = "wherry.io/ipv4-only-ports";

export const ipv6ChoiceOf = ({ metadata }: Annotated) =>
  ipv6Choices.find((choice) => choice === metadata?.annotations?.[ipv6Annotation]) ?? "false";
export const ipv4OnlyPortsOf = ({ metadata }: Annotated) =>
  metadata?.annotations?.[ipv4OnlyPortsAnnotation]?.toUpperCase().split(/[\s,]+/) ?? [];
export const isPublishedService = (service: unknown) =>
  ["NodePort", "LoadBalancer"].includes(String(fieldOf(service, "spec", "type")));

export const usesAllNodeAddresses = ({ metadata }: Annotated) =>
  metadata?.annotations?.[allAddressesAnnotation] === "true";
export const forwardsAllPorts = ({ metadata }: Annotated) => metadata?.annotations?.[allPortsAnnotation] === "true";
export const servesUnready = ({ metadata }: Annotated) => metadata?.annotations?.[serveUnreadyAnnotation] === "true";
export const isDnsAlias = (name: string) => name.length <= 200 && /^[\w-]{1,63}(\.[\w-]{1,63})*$/.test(name);

export function dnsAliasesOf({ metadata }: Annotated): string[] {
  const names = metadata?.annotations?.[dnsAliasesAnnotation]?.split(",") ?? [];
  return names.map((name) => name.trim().toLowerCase()).filter(isDnsAlias);
}
