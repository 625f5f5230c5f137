/**
 * Finds the conntrack entries and session affinity entries that are stale after an nftables rule change. Does no I/O.
 * Conntrack entries are mainly deleted for UDP flows. The entry of a TCP connection is deleted only if the connection
 * never received a reply, so that established connections can drain.
 */
import { parseCidr } from "../../../lib/ip.ts";
import type { Element } from "../nftables/forwarding.ts";
import type { ElementChange, TableSpec } from "../nftables/table.ts";

/** The original destination of a flow. Without `address`, it matches every address of the node. */
export interface TrackedFrontend {
  readonly address?: string;
  readonly protocol: string;
  readonly port: number;
}

export interface StaleEntry extends TrackedFrontend {
  /** The flow's DNAT target, for example "10.42.0.5 . 8080". If absent, the flow was not translated. */
  readonly endpoint?: string;
}

/**
 * Whether the nftables map element gives a destination for UDP traffic. The destination is an endpoint, or a socket of
 * the userspace proxy (a "relay").
 */
const isUdpDestination = ({ setName, key }: Element) => /(endpoints|relays)$/.test(setName) && key.includes("udp . ");

/** Returns the UDP flows whose destination is no longer valid after the change. */
export function staleFlows(change: ElementChange, proxyAddress: string): StaleEntry[] {
  return [...staleFlowsToListedPorts(change, proxyAddress), ...staleFlowsToUnlistedPorts(change)];
}

/** The wildcard port of a StaleEntry. With this port, the entry's `endpoint` is an address without a port. */
export const anyPort = 0;

/**
 * Returns the stale UDP flows to ports that a Service forwards although its spec does not list them. The nftables map
 * "other_ports_targets" has the endpoints for such ports.
 */
function staleFlowsToUnlistedPorts({ removed, changedGroups }: ElementChange): StaleEntry[] {
  const addressEndpointPairsOf = (elements: readonly Element[]) =>
    elements.flatMap(({ setName, key, value }) =>
      setName === "other_ports_targets" ? [`${key.split(" . ")[0]} ${value}`] : [],
    );
  const removedPairs = new Set(addressEndpointPairsOf(removed));
  if (removedPairs.size > 0)
    for (const pair of changedGroups.flatMap(({ after }) => addressEndpointPairsOf(after))) removedPairs.delete(pair);
  return [...removedPairs].map((pair) => {
    const [address = "", endpoint = ""] = pair.split(" ");
    return { address, protocol: "udp", port: anyPort, endpoint };
  });
}

/** Returns the stale UDP flows to the ports that Services list explicitly. */
function staleFlowsToListedPorts({ added, removed, changedGroups }: ElementChange, proxyAddress: string): StaleEntry[] {
  if (![...added, ...removed].some(isUdpDestination)) return [];
  const idOf = (element: Element) => `${frontendId(element)} ${endpointOf(element, proxyAddress)}`;
  const currentIds = new Set(changedGroups.flatMap(({ after }) => after.filter(isUdpDestination).map(idOf)));
  const previousFrontends = new Set(
    changedGroups.flatMap((group) => group.before.filter(isUdpDestination).map(frontendId)),
  );
  const stale = new Map<string, StaleEntry>();
  for (const element of removed.filter(isUdpDestination))
    if (!currentIds.has(idOf(element)))
      stale.set(idOf(element), { ...frontendOf(element), endpoint: endpointOf(element, proxyAddress) });
  // A flow that started before its Service port was added has a conntrack entry without DNAT, so it would keep
  // bypassing the Service.
  for (const element of added.filter(isUdpDestination))
    if (!previousFrontends.has(frontendId(element))) stale.set(frontendId(element), frontendOf(element));
  return [...stale.values()];
}

/** The TCP endpoints that the change removes. */
export function removedTcpEndpoints({ removed, changedGroups }: ElementChange): StaleEntry[] {
  const isTcp = ({ setName, key }: Element) => setName.endsWith("endpoints") && key.includes("tcp . ");
  if (!removed.some(isTcp)) return [];
  const idOf = (element: Element) => `${frontendId(element)} ${element.value}`;
  const currentIds = new Set(changedGroups.flatMap(({ after }) => after.filter(isTcp).map(idOf)));
  return removed
    .filter((element) => isTcp(element) && !currentIds.has(idOf(element)))
    .map((element) => ({ ...frontendOf(element), endpoint: element.value }));
}

/**
 * Returns a predicate that decides which UDP flows to keep at startup, when the previous nftables table is unknown. The
 * predicate takes a flow's original `address` and `port`, and the `endpoint` that the flow is sent to. It returns true
 * if `table` allows that endpoint, or if the flow is unrelated to Services.
 */
export function validFlowPredicate(table: TableSpec): (address: string, port: number, endpoint: string) => boolean {
  const destinations = new Map<string, Set<string>>();
  for (const group of table.elementGroups.values())
    for (const element of group) {
      if (!isUdpDestination(element)) continue;
      const id = frontendId(element);
      const endpoint = endpointOf(element, table.privateAddress);
      destinations.set(id, (destinations.get(id) ?? new Set()).add(endpoint));
    }
  const isServiceAddress = cidrMatcher(table.serviceCidr);
  return (address, port, endpoint) => {
    const candidates = [destinations.get(`${address} udp ${port}`), destinations.get(` udp ${port}`)];
    if (candidates.some((endpoints) => endpoints?.has(endpoint))) return true;
    return candidates.every((endpoints) => endpoints === undefined) && !isServiceAddress(address);
  };
}

function cidrMatcher(cidr: string): (address: string) => boolean {
  const network = parseCidr(cidr);
  return (address) => network !== undefined && parseCidr(`${address}/${network.length}`)?.value === network.value;
}

/** The session affinity entries that are no longer valid. An entry without `endpoint` covers the whole frontend. */
export function staleAffinities({ removed, changedGroups }: ElementChange): StaleEntry[] {
  const stale: StaleEntry[] = [];
  const isSticky = ({ setName }: Element) => setName === "sticky" || setName === "sticky_node_ports";
  for (const { before, after } of changedGroups) {
    if (!before.some(isSticky)) continue;
    const remainingEndpoints = new Set(
      after.filter(({ setName }) => setName.endsWith("endpoints")).map(({ value }) => value),
    );
    const isStillSticky = after.some(isSticky);
    for (const element of before)
      if (!isStillSticky && isSticky(element)) stale.push(frontendOf(element));
      else if (
        isStillSticky &&
        element.setName.endsWith("endpoints") &&
        !remainingEndpoints.has(element.value) &&
        removed.includes(element)
      )
        stale.push({ ...frontendOf(element), endpoint: element.value });
  }
  return stale;
}

function frontendOf({ setName, key }: Element): TrackedFrontend {
  const fields = key.split(" . ");
  const isNodePort = setName.startsWith("node_") || setName === "sticky_node_ports";
  const [address, protocol, port] = isNodePort ? [undefined, ...fields] : fields;
  return { ...(address === undefined ? {} : { address }), protocol: protocol ?? "", port: Number(port) };
}

function frontendId(element: Element): string {
  const { address = "", protocol, port } = frontendOf(element);
  return `${address} ${protocol} ${port}`;
}

const endpointOf = ({ setName, value }: Element, proxyAddress: string) =>
  setName.endsWith("relays") ? `${proxyAddress} . ${value}` : value;
