/**
 * Helpers that start a simulated multi-node cluster. Each server (control-plane node) and agent (worker node) runs on a
 * separate simulated host.
 */

import { ClusterMembers } from "../api/cluster_service.ts";
import { secretKind } from "../kinds/core/secret.ts";
import { bootstrapTokenSecret, caHash, formatJoinToken } from "../wherry_api/cluster/bootstrap_token.ts";
import { SharedNetwork, SimulatedNode, type SimulatedNodeOptions } from "./node.ts";
import type { Simulation } from "./simulation.ts";

export const joinToken = { id: "abc123", secret: "0123456789abcdef" };

export const createJoinToken = ({ server }: SimulatedNode) =>
  server.client.create(
    secretKind,
    bootstrapTokenSecret(joinToken.id, joinToken.secret, "2026-01-02T00:00:00Z", "the test"),
  );

/**
 * Starts the first server, and waits until it is ready. Returns the server, and the flags with which other nodes join
 * it.
 */
export async function startFirstServer(
  sim: Simulation,
  sharedNetwork: SharedNetwork,
  options: SimulatedNodeOptions = {},
): Promise<{ readonly first: SimulatedNode; readonly flags: readonly string[] }> {
  const { clock } = sim;
  const first = new SimulatedNode(sim, { ...options, name: "n1", address: "192.0.2.1", sharedNetwork });
  await clock.complete(first.start(), 10_000, "the first server");
  await clock.complete(first.server.ready, 60_000, "the first node's readiness");
  await clock.complete(createJoinToken(first), 1000);
  const caPem = new TextDecoder().decode(await first.disk.readFile("/var/lib/wherry/pki/ca.crt"));
  const token = formatJoinToken({ ...joinToken, caSha256: caHash(caPem) });
  return { first, flags: ["--server", "https://192.0.2.1:6443", "--token", token] };
}

export async function fetchMembers(node: SimulatedNode, { clock }: Simulation): Promise<ClusterMembers> {
  const token = new TextDecoder().decode(await node.disk.readFile("/var/lib/wherry/pki/admin.token")).trim();
  const request = new Request("https://n1:6443/wherry/v1/members", { headers: { authorization: `Bearer ${token}` } });
  return ClusterMembers.parse(await (await clock.complete(node.http.fetch(6443, request), 5000)).json());
}

/**
 * Creates an agent that will join the cluster of the server `first`, but does not start it. The agent's name is "a"
 * followed by `number`.
 */
export async function createAgent(
  sim: Simulation,
  first: SimulatedNode,
  number: number,
  options: SimulatedNodeOptions = {},
): Promise<SimulatedNode> {
  const caPem = new TextDecoder().decode(await first.disk.readFile("/var/lib/wherry/pki/ca.crt"));
  const token = formatJoinToken({ ...joinToken, caSha256: caHash(caPem) });
  return new SimulatedNode(sim, {
    name: `a${number}`,
    address: `192.0.2.${100 + number}`,
    sharedNetwork: first.sharedNetwork,
    ...options,
    flags: ["--agent", "--server", `https://${first.address}:6443`, "--token", token, ...(options.flags ?? [])],
  });
}

/** Starts three voting servers, and waits until the cluster tolerates the loss of one server. */
export async function startThreeServers(sim: Simulation, options: SimulatedNodeOptions = {}): Promise<SimulatedNode[]> {
  const sharedNetwork = new SharedNetwork(sim);
  const { clock } = sim;
  const { first, flags } = await startFirstServer(sim, sharedNetwork, options);
  const nodes = [first];
  for (const number of [2, 3]) {
    const node = new SimulatedNode(sim, {
      ...options,
      name: `n${number}`,
      address: `192.0.2.${number}`,
      sharedNetwork,
      flags: [...(options.flags ?? []), ...flags],
    });
    await clock.complete(node.start(), 60_000, `server ${number}`);
    await clock.complete(node.server.ready, 60_000, `readiness of node ${number}`);
    nodes.push(node);
  }
  // `tolerates` is the number of server failures that the cluster can survive.
  while ((await fetchMembers(first, sim)).tolerates === 0) await clock.advance(100);
  return nodes;
}
