/** Keeps a member of a larger cluster from starting with the host-local address. */
import type { Disk } from "../../env/disk.ts";
import { hostLocalNodeIp } from "../../lib/node_ipv6.ts";
import { readMembersFile } from "../../store/membership/members_file.ts";
import type { Config } from "../config/config.ts";
import { NoAddressYet } from "../config/settings.ts";

/**
 * Throws NoAddressYet if the server has peers. It would otherwise record that address for them as soon as the network
 * returns, and each would then dial itself. The settings do not tell, because a join does not save `--server`.
 */
export async function requireAddressForPeers(disk: Disk, config: Config): Promise<Config> {
  if (config.nodeIp !== hostLocalNodeIp) return config;
  const memberCount = (await readMembersFile(disk, `${config.dataDir}/store`))?.members.length ?? 0;
  if (memberCount > 1) throw new NoAddressYet();
  return config;
}
