/** Keeps a member of a larger cluster in the network of its peers, if the host's default route does not decide. */
import type { Disk } from "../../env/disk.ts";
import { cidrsOverlap, parseIpv4 } from "../../lib/ipv4.ts";
import { readMembersFile } from "../../store/membership/members_file.ts";
import type { Config } from "../config/config.ts";
import { NoAddressYet } from "../config/settings.ts";

export interface PeerHost {
  readonly disk: Disk;
  defaultRouteAddress(): string | undefined;
  hostAddresses(): readonly string[];
  /** The CIDRs of the host's interfaces. */
  hostNetworks(): readonly string[];
}

/**
 * The recorded addresses of all members, or undefined for a node without peers. The settings do not tell, because a
 * join does not save `--server`.
 */
export async function readMemberAddresses(disk: Disk, dataDir: string): Promise<string[] | undefined> {
  const { members = [] } = (await readMembersFile(disk, `${dataDir}/store`)) ?? {};
  if (members.length <= 1) return undefined;
  const hosts = members.flatMap(({ peerAddresses }) => peerAddresses.map((address) => address.replace(/:\d+$/, "")));
  return hosts.filter((host) => parseIpv4(host) !== undefined);
}

/**
 * Without a default route, gives a server with peers its address in their network, or throws NoAddressYet. It would
 * record any other address as soon as the network returns, and each server could then dial itself.
 */
export async function withAddressForPeers(host: PeerHost, config: Config): Promise<Config> {
  if (config.isNodeIpGiven || config.nodeIp === host.defaultRouteAddress()) return config;
  const recorded = await readMemberAddresses(host.disk, config.dataDir);
  if (recorded === undefined) return config;
  const peers = config.server === undefined ? recorded : [...recorded, new URL(config.server).hostname];
  const contains = (cidr: string, address: string) =>
    parseIpv4(address) !== undefined && cidrsOverlap(cidr, `${address}/32`);
  const networks = host.hostNetworks().filter((cidr) => peers.some((peer) => contains(cidr, peer)));
  const own = host.hostAddresses();
  const nodeIp =
    own.find((address) => recorded.includes(address)) ??
    [config.nodeIp, ...own].find((address) => networks.some((cidr) => contains(cidr, address)));
  if (nodeIp !== undefined) return { ...config, nodeIp };
  throw new NoAddressYet(
    `this host has no default route, and no address in the network of its cluster (${recorded.join(", ")}). To use another address, set --node-ip`,
  );
}
