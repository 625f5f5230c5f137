/** Keeps a member of a larger cluster from starting with a provisional address. */
import type { Disk } from "../../env/disk.ts";
import { cidrsOverlap, parseIpv4 } from "../../lib/ipv4.ts";
import { readMembersFile } from "../../store/membership/members_file.ts";
import type { Config } from "../config/config.ts";
import { NoAddressYet } from "../config/settings.ts";

export interface PeerHost {
  readonly disk: Disk;
  defaultRouteAddress(): string | undefined;
  /** The CIDRs of the host's interfaces. */
  hostNetworks(): readonly string[];
}

/**
 * Throws NoAddressYet if the server has peers, and its address is the host-local one, or a guess outside their network.
 * It would record that address as soon as the network returns, and each server could then dial itself. The settings do
 * not tell whether it has peers, because a join does not save `--server`.
 */
export async function requireAddressForPeers(host: PeerHost, config: Config): Promise<Config> {
  const { nodeIp, isNodeIpGiven, dataDir } = config;
  if (isNodeIpGiven || nodeIp === host.defaultRouteAddress()) return config;
  const { members = [] } = (await readMembersFile(host.disk, `${dataDir}/store`)) ?? {};
  if (members.length <= 1) return config;
  const network = host.hostNetworks().find((cidr) => cidrsOverlap(cidr, `${nodeIp}/32`)) ?? `${nodeIp}/32`;
  const recorded = members.flatMap(({ peerAddresses }) => peerAddresses.map((address) => address.replace(/:\d+$/, "")));
  if (recorded.some((address) => parseIpv4(address) !== undefined && cidrsOverlap(network, `${address}/32`)))
    return config;
  throw new NoAddressYet();
}
