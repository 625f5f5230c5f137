/**
 * Computes the nftables map elements for a listener, which is one Service port or host port with its endpoints. Also
 * decides whether the kernel or the userspace proxy forwards the listener's traffic. Does no I/O. DESIGN.md explains
 * the table.
 */
import type { HttpState } from "../../../ingress/http_state.ts";
import { formatIpv4, ipv4ToNumber } from "../../../lib/ipv4.ts";
import type { EndpointAddress, Listener } from "../../state.ts";

/** A relay is a listening socket of the userspace proxy, to which nftables redirects traffic. */
export interface Relay {
  /**
   * The clients that the relay serves: "" for the default relay, or "/outsiders" for a separate relay for clients
   * outside the cluster.
   */
  readonly audience: "" | "/outsiders";
  readonly endpoints: readonly EndpointAddress[];
}

/** One element of a map or set of the table, in nft syntax. */
export interface Element {
  readonly setName: SetName;
  /** For example "10.43.0.9 . tcp . 80". */
  readonly key: string;
  /** Empty for an element of a set. */
  readonly value: string;
}

/** The maps and sets that are filled from the proxy's desired state. `setDeclarations` in table.ts describes them. */
export type SetName =
  | "services"
  | "node_services"
  | "picks"
  | "node_picks"
  | "outsiders_picks"
  | "node_outsiders_picks"
  | "endpoints"
  | "node_endpoints"
  | "relays"
  | "outsiders_relays"
  | "node_relays"
  | "node_outsiders_relays"
  | "cluster_ips"
  | "closed"
  | "closed_node_ports"
  | "kept_ports"
  | "guarded"
  | "sources"
  | "sticky"
  | "sticky_node_ports"
  | "loops"
  | "other_ports"
  | "other_ports_targets";

/**
 * The number of endpoint slots of a catch-all listener (a listener with `otherPorts`). Such a listener receives the
 * traffic for every port of its address that has no other listener. The endpoints are repeated to fill the slots, and
 * the kernel picks a slot at random. With 12 slots, the load is even for 1, 2, 3, 4, 6 or 12 endpoints.
 */
export const otherPortsSlots = 12;

/** Endpoints for internal and external clients share one map. The indexes for external clients start at this offset. */
export const externalIndexOffset = 65_536;

const isLoopback = (address: string) => address.startsWith("127.");

/**
 * Whether the listener needs the userspace proxy. It does if its Service uses a feature of that proxy, or if its
 * frontend or an endpoint has a loopback address, which the kernel does not forward.
 *
 * If externalTrafficPolicy is Local, a listener has two endpoint lists: `inside` for in-cluster clients, and
 * `endpoints` for external clients.
 */
export function isRelayed({ relay, frontend, endpoints, inside = [] }: Listener): boolean {
  return (
    relay !== undefined ||
    (frontend.type === "clusterIP" && isLoopback(frontend.address)) ||
    endpoints.some(({ address }) => isLoopback(address)) ||
    inside.some(({ address }) => isLoopback(address))
  );
}

/**
 * Returns the relays that a listener needs. Even with in-kernel forwarding, a node port needs a relay to serve
 * connections to 127.0.0.1.
 */
export function relaysOf(listener: Listener, kernelForwards: boolean): Relay[] {
  const { endpoints, inside, frontend } = listener;
  if (listener.otherPorts) return [];
  if (kernelForwards && !isRelayed(listener))
    return frontend.type === "nodePort" ? [{ audience: "", endpoints: inside ?? endpoints }] : [];
  if (inside === undefined) return [{ audience: "", endpoints }];
  return [
    { audience: "", endpoints: inside },
    { audience: "/outsiders", endpoints },
  ];
}

/**
 * Returns the nftables elements of a listener. `relayPortOf` returns the port of a relay, or undefined if the relay is
 * not open.
 */
export function elementsOf(
  listener: Listener,
  kernelForwards: boolean,
  relayPortOf: (audience: Relay["audience"]) => number | undefined,
): Element[] {
  if (listener.otherPorts) return kernelForwards ? otherPortsElements(listener) : [];
  const { frontend, endpoints, inside = endpoints, affinitySeconds, sources, isSilent } = listener;
  const protocol = listener.protocol.toLowerCase();
  const isNodePort = frontend.type === "nodePort";
  const key = isNodePort ? `${protocol} . ${frontend.port}` : `${frontend.address} . ${protocol} . ${frontend.port}`;
  const { exposure = "cluster" } = listener;
  const elements: Element[] = [];
  const add = (setName: SetName, value = "", elementKey = key) => elements.push({ setName, key: elementKey, value });
  const servicesMapName = isNodePort ? "node_services" : "services";

  if (sources !== undefined && !isNodePort) {
    // A frontend in the "guarded" set accepts only the client networks in the "sources" set.
    add("guarded");
    for (const network of outermostNetworks(sources)) add("sources", "", `${key} . ${network}`);
  }
  if (inside.length === 0 && endpoints.length === 0) {
    // Without endpoints, packets are either dropped silently or rejected. The "closed" sets list the ports to reject.
    if (isSilent) add(servicesMapName, "drop");
    else if (isNodePort) add("closed_node_ports");
    // A port in the Service CIDR needs no "closed" element, because unmatched traffic to that CIDR is rejected anyway.
    else if (exposure !== "cluster") add("closed");
    return elements;
  }
  const relayPort = relayPortOf("");
  if (relayPort !== undefined) add(isNodePort ? "node_relays" : "relays", String(relayPort));
  if (!kernelForwards || isRelayed(listener)) {
    const outsidersPort = relayPortOf("/outsiders");
    if (outsidersPort === undefined) return elements;
    if (endpoints.length > 0) add(isNodePort ? "node_outsiders_relays" : "outsiders_relays", String(outsidersPort));
    add(servicesMapName, `goto ${isNodePort ? "node_" : ""}relay`);
    return elements;
  }
  const setPrefix = isNodePort ? "node_" : "";
  add(servicesMapName, `goto ${setPrefix}${exposure}`);
  const addEndpoints = (audiencePrefix: "" | "outsiders_", targets: readonly EndpointAddress[]) => {
    // A "picks" element jumps to the chain that chooses one of N endpoint indexes. The "endpoints" map then translates
    // the index to an address and a port.
    if (targets.length > 0)
      add(`${setPrefix}${audiencePrefix}picks`, `goto ${setPrefix}${audiencePrefix}pick_${targets.length}`);
    const firstIndex = audiencePrefix === "" ? 0 : externalIndexOffset;
    for (const [index, { address, port: toPort }] of targets.entries())
      add(`${setPrefix}endpoints`, `${address} . ${toPort}`, `${key} . ${firstIndex + index}`);
  };
  addEndpoints("", exposure === "local" ? inside : endpoints);
  if (exposure === "local") addEndpoints("outsiders_", endpoints);
  if (affinitySeconds !== undefined)
    add(isNodePort ? "sticky_node_ports" : "sticky", `jump remember_${affinitySeconds}`);
  return elements;
}

function otherPortsElements({ frontend, endpoints }: Listener): Element[] {
  if (frontend.type !== "clusterIP" || endpoints.length === 0) return [];
  const targets = Array.from(
    { length: otherPortsSlots },
    (_, slot): Element => ({
      setName: "other_ports_targets",
      key: `${frontend.address} . ${slot}`,
      value: endpoints[slot % endpoints.length]?.address ?? "",
    }),
  );
  return [{ setName: "other_ports", key: frontend.address, value: "goto other_ports" }, ...targets];
}

/**
 * Returns the nftables elements for the ingress proxy's HTTP ports, by frontend. The elements DNAT connections to the
 * same port on the userspace proxy's address. The purpose of the DNAT is to get through the host's firewall, because
 * Wherry's firewall rules accept connections that were DNATed to that address.
 *
 * A port is skipped if the proxy could not open it. A port is also skipped if clients reach it through a Service on a
 * different `publicPort`, because the firewall already accepts Service traffic.
 */
export function httpElements(
  http: HttpState | undefined,
  ports: readonly { readonly port: number; readonly problem?: string }[],
): Map<string, Element> {
  const openPorts = new Set(ports.filter(({ problem }) => problem === undefined).map(({ port }) => port));
  const elements = new Map<string, Element>();
  for (const { port, address, publicPort = port } of http?.listeners ?? [])
    if (address === undefined && publicPort === port && openPorts.has(port))
      elements.set(`node:${port}/TCP`, { setName: "node_relays", key: `tcp . ${port}`, value: String(port) });
  return elements;
}

/**
 * Removes networks that are contained in another network, because the kernel rejects overlapping ranges for one
 * frontend.
 */
function outermostNetworks(networks: readonly string[]): string[] {
  const parsed = networks.map((text) => {
    const [address = "", bits = "32"] = text.split("/");
    const value = ipv4ToNumber(address);
    const size = 2 ** (32 - Number(bits));
    return { first: Math.floor(value / size) * size, size, bits };
  });
  const outermost = parsed.filter(
    (network, at) =>
      !parsed.some(
        (other, otherAt) =>
          otherAt !== at &&
          other.first <= network.first &&
          network.first + network.size <= other.first + other.size &&
          (other.size > network.size || otherAt < at),
      ),
  );
  return outermost.map(({ first, bits }) => `${formatIpv4(first)}/${bits}`);
}
