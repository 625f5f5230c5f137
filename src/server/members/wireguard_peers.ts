/** Checks the nodes with which a host that joins at a public address would use WireGuard. It changes nothing. */
import type { JoinSettings } from "../../api/cluster_service.ts";
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { checkWireguardOn } from "../../cluster/rpc/wireguard_operation.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { tunnelPorts } from "../../wherry_api/node/host_report.ts";
import { expectsPodTraffic } from "../../wherry_api/node/pod_network.ts";
import { isPublicAndAutomatic, publishesWireguardPort } from "../../wherry_api/node/wireguard.ts";

export async function checkWireguardPeers(
  client: Client,
  nodeRpc: Pick<NodeRpcClient, "call">,
): Promise<NonNullable<JoinSettings["wireguard"]>> {
  const { items: nodes } = await client.list(nodeKind);
  const peers = nodes
    .filter((node) => expectsPodTraffic(node) && isPublicAndAutomatic(node))
    .map(({ metadata }) => metadata.name);
  if (peers.length === 0) return { peers, problems: [] };
  const problems = await Promise.all(
    peers.map(async (node) => {
      const { problem } = await checkWireguardOn(nodeRpc, node, {});
      return problem === undefined ? [] : `the node ${node} ${problem}`;
    }),
  );
  const { items: services } = await client.list(serviceKind);
  // The holder of a join token must not learn the app's name.
  if (services.some(publishesWireguardPort))
    problems.push(`an app of the cluster publishes UDP port ${tunnelPorts.wireguard}`);
  return { peers, problems: problems.flat() };
}
