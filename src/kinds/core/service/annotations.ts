/** Annotations that make a Service behave like a container's name in a Docker network. */

type Annotated = { readonly metadata?: { readonly annotations?: Readonly<Record<string, string>> | null | undefined } };

/** "true": ports that the Service does not list are forwarded to the same port of its pods. It needs no ports. */
export const allPortsAnnotation = "wherry.io/all-ports";
/** "true": while none of the Service's pods is ready, all of them get traffic. */
export const serveUnreadyAnnotation = "wherry.io/serve-unready";
/** Further DNS names in the Service's namespace, separated by commas. They may contain underscores and dots. */
export const dnsAliasesAnnotation = "wherry.io/dns-aliases";
/** "true": a load balancer with a node's IP also gets the port on that node's other addresses, such as localhost. */
export const allAddressesAnnotation = "wherry.io/all-addresses";
/** The Compose networks of the Service's pods, separated by commas. "shared:NAME" is the same in all namespaces. */
export const networksAnnotation = "compose.wherry.io/networks";

export const hasAllAddresses = ({ metadata }: Annotated) => metadata?.annotations?.[allAddressesAnnotation] === "true";
export const hasAllPorts = ({ metadata }: Annotated) => metadata?.annotations?.[allPortsAnnotation] === "true";
export const servesUnready = ({ metadata }: Annotated) => metadata?.annotations?.[serveUnreadyAnnotation] === "true";
export const isDnsAlias = (name: string) => name.length <= 200 && /^[\w-]{1,63}(\.[\w-]{1,63})*$/.test(name);

export function dnsAliasesOf({ metadata }: Annotated): string[] {
  const names = metadata?.annotations?.[dnsAliasesAnnotation]?.split(",") ?? [];
  return names.map((name) => name.trim().toLowerCase()).filter(isDnsAlias);
}
