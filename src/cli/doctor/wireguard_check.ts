/** `wherry doctor --wireguard`: tries a handshake between the nodes, while their pod traffic keeps its path. */
import { readList } from "../../client/rest/object.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { checkWireguardOn } from "../../cluster/rpc/wireguard_operation.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isRoutableIpv4 } from "../../lib/ipv4.ts";
import { tunnelPorts } from "../../wherry_api/node/host_report.ts";
import { internalIpOf, publishesWireguardPort, wireguardAdvice } from "../../wherry_api/node/wireguard.ts";
import type { TrialPeer } from "../../wherry_api/node/wireguard_check.ts";
import type { Cli } from "../cli.ts";
import { connectVolumeCluster } from "../volumes/volume_cluster.ts";

export async function checkWireguard(cli: Cli): Promise<void> {
  const { api } = await cli.session();
  const nodes = nodesToTry(await readList(api, nodeKind, undefined));
  if (nodes.length < 2) return cli.print("The cluster has only one node, so there is nothing to check.");
  const { nodeRpc } = await connectVolumeCluster(cli);
  const rivals = (await readList(api, serviceKind, undefined))
    .filter(publishesWireguardPort)
    .map(({ metadata }) => `${metadata.namespace}/${metadata.name} publishes UDP port ${tunnelPorts.wireguard}`);
  const problems = rivals.length > 0 ? rivals : await findHandshakeProblems(nodeRpc, nodes);
  if (problems.length > 0)
    throw new Error(`WireGuard does not work yet: ${problems.join("; ")}. No path was changed. ${wireguardAdvice}`);
  await cli.print(
    `OK: the WireGuard handshake works between ${nodes.map(({ metadata }) => metadata.name).join(", ")}.`,
  );
}

/** A node that is down counts too, because it would come back to a network that nobody has checked. */
function nodesToTry(all: readonly Observed<Node>[]): readonly Observed<Node>[] {
  const nodes = all.filter((node) => internalIpOf(node) !== undefined);
  const publicNodes = nodes.filter((node) => isRoutableIpv4(internalIpOf(node) ?? ""));
  return publicNodes.length > 1 ? publicNodes : nodes;
}

export async function findHandshakeProblems(
  nodeRpc: Pick<NodeRpcClient, "call">,
  nodes: readonly Observed<Node>[],
): Promise<string[]> {
  const hosts = await Promise.all(
    nodes.map(async (object) => {
      const node = object.metadata.name;
      const { problem, publicKey = "" } = await checkWireguardOn(nodeRpc, node, { wantsKey: true });
      const peer: TrialPeer = { node, via: internalIpOf(object) ?? "", publicKey };
      return { peer, problem };
    }),
  );
  const lacks = hosts.flatMap(({ peer, problem }) => (problem === undefined ? [] : `${peer.node} ${problem}`));
  if (lacks.length > 0) return lacks;
  const problems = await Promise.all(
    hosts.map(async ({ peer: { node } }) => {
      const peers = hosts.map(({ peer }) => peer).filter((peer) => peer.node !== node);
      const { problem, reached = [] } = await checkWireguardOn(nodeRpc, node, { peers });
      if (problem !== undefined) return `${node} ${problem}`;
      const silent = peers.filter((peer) => !reached.includes(peer.node)).map((peer) => `${peer.node} (${peer.via})`);
      return silent.length === 0 ? [] : `${node} got no handshake with ${silent.join(", ")}`;
    }),
  );
  return problems.flat();
}
