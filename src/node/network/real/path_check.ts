/** Checks whether packets with a pod's address reach another node's pod network. See "Checks" in ../../DESIGN.md. */
import { reachesFirstHop } from "../../../env/real/net/first_hop.ts";
import { formatIpv4, ipv4ToNumber } from "../../../lib/ipv4.ts";
import type { PathCheck } from "../../../wherry_api/node/pod_network.ts";
import { gatewayOf } from "../ip_pool.ts";
import type { NodePath } from "../node_paths.ts";

const smallPacketBytes = 64;

/** Takes two seconds at most, and never throws. */
export async function checkPath(path: NodePath, ownPodCidr: string, podMtu: number): Promise<PathCheck["result"]> {
  const to = formatIpv4(ipv4ToNumber(gatewayOf(path.podCidr)) + 1);
  const send = (bytes: number, attempts: number) =>
    reachesFirstHop({ from: gatewayOf(ownPodCidr), to, bytes, attempts });
  const fullSize = Math.min(path.mtu, podMtu);
  try {
    if (await send(fullSize, 1)) return "open";
    const [hasLargeArrived, hasSmallArrived] = await Promise.all([send(fullSize, 4), send(smallPacketBytes, 4)]);
    return hasLargeArrived ? "open" : hasSmallArrived ? "tooLarge" : "lost";
  } catch {
    return "unknown";
  }
}
