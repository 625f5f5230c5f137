/**
 * Decides which addresses an agent (a worker node) may publish in its Node. Agents connect to the servers through
 * tunnels. This module does no I/O. See DESIGN.md.
 */
import { formatIp, parseCidr, parseIp, strictIpProblems } from "../../lib/ip.ts";

export interface NodeAddress {
  readonly type?: string | undefined;
  readonly address?: string | undefined;
}

interface OtherNode {
  readonly name: string;
  readonly addresses: readonly NodeAddress[];
  /**
   * The source address of the node's tunnels. Set only for a roaming agent, which connects over WireGuard and may be
   * behind NAT.
   */
  readonly roamingSourceAddress?: string | undefined;
}

/** The addresses that are already in use, against which an agent's new address is checked. */
export interface AddressesInUse {
  /** The source addresses of the agent's tunnels, as seen by the servers. */
  readonly tunnelSourceAddresses: readonly string[];
  /** The name of the server that runs this check. */
  readonly serverName: string;
  /** The cluster's pod and Service CIDRs. */
  readonly clusterCidrs: readonly string[];
  readonly otherNodes: readonly OtherNode[];
  readonly serviceAddresses: readonly string[];
}

const loopbackCidrs = ["127.0.0.0/8", "::1/128"];
/** Unspecified, link-local, multicast and broadcast addresses. */
const reservedCidrs = [
  "0.0.0.0/8",
  "169.254.0.0/16",
  "224.0.0.0/4",
  "255.255.255.255/32",
  "::/128",
  "fe80::/10",
  "ff00::/8",
];

/** Returns the reason why the agent must not use the address, or undefined if it may. */
export function addressProblem({ type, address = "" }: NodeAddress, inUse: AddressesInUse): string | undefined {
  if (parseIp(address) === undefined && type !== "InternalIP" && type !== "ExternalIP")
    return inUse.otherNodes.some(({ name }) => name === address) ? "it is the name of another node" : undefined;
  if (strictIpProblems(address).length > 0) return "it is not a valid IP address";
  const cidr = inUse.clusterCidrs.find((candidate) => isInAnyCidr(address, [candidate]));
  if (cidr !== undefined) return `the cluster uses ${cidr} for pods or Services`;
  const isSame = (other = "") => canonical(other) === canonical(address);
  // Always allow the address that the agent connects from, even if another Node lists it. That Node's entry may be
  // outdated, because DHCP can reassign addresses.
  if (inUse.tunnelSourceAddresses.some(isSame)) return undefined;
  const isAgentOnServerHost = inUse.tunnelSourceAddresses.some((candidate) =>
    isInAnyCidr(canonical(candidate), loopbackCidrs),
  );
  if (isInAnyCidr(address, isAgentOnServerHost ? reservedCidrs : [...reservedCidrs, ...loopbackCidrs]))
    return "other hosts cannot reach it";
  // Ignore other nodes that are behind NAT, because agents behind different gateways can have the same private address.
  const isBehindNat = ({ roamingSourceAddress }: OtherNode) =>
    roamingSourceAddress !== undefined && !isSame(roamingSourceAddress);
  const nodeWithAddress = inUse.otherNodes
    .filter((node) => !isBehindNat(node) && !(isAgentOnServerHost && node.name === inUse.serverName))
    .find(({ addresses }) => addresses.some((candidate) => isSame(candidate.address)));
  if (nodeWithAddress !== undefined)
    return `node "${nodeWithAddress.name}" has it, and this agent does not connect from it`;
  const isServiceAddress = !isAgentOnServerHost && inUse.serviceAddresses.some(isSame);
  return isServiceAddress ? "a Service has it, and this agent does not connect from it" : undefined;
}

function canonical(address: string): string {
  const ip = parseIp(address.replace(/^::ffff:(?=\d+\.)/i, ""));
  return ip === undefined ? address : formatIp(ip);
}

function isInAnyCidr(address: string, cidrs: readonly string[]): boolean {
  const ip = parseIp(address);
  return cidrs.some((cidr) => {
    const network = parseCidr(cidr);
    if (ip === undefined || network?.family !== ip.family) return false;
    const hostBits = BigInt((ip.family === "IPv4" ? 32 : 128) - Number(cidr.split("/")[1]));
    return ip.value >> hostBits === network.value >> hostBits;
  });
}
