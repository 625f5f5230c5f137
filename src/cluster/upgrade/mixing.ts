/** Decides whether a cluster can change its version one node at a time, during which it mixes two versions. */
import { isTooOldPeer, jointRestartSteps, oldestPeerRelease } from "../../lib/peers/oldest_peer.ts";
import { isOlderRelease } from "../../lib/version.ts";

export interface RunningNode {
  readonly name: string;
  /** What the node's process reports. Undefined if that is unknown. */
  readonly version: string | undefined;
}

/** Says which nodes are older than a new version's `oldestPeer`. A single node has no peer, so it may skip releases. */
export function whyNodesAreTooOld(nodes: readonly RunningNode[], oldestPeer: string | undefined): string | undefined {
  const tooOld = nodes.filter(({ version }) => isOlderRelease(version ?? "", oldestPeer ?? ""));
  if (nodes.length < 2 || tooOld.length === 0) return undefined;
  const list = tooOld.map(({ name, version }) => `${name} runs ${version}`).join(", ");
  return `nothing was changed, because the new version needs ${oldestPeer} or later on the other nodes: ${list}. ${jointRestartSteps}`;
}

/** Says why nodes of this release would refuse the first node that goes back to `version`. */
export function whyTargetIsTooOld(nodeCount: number, version: string): string | undefined {
  if (nodeCount < 2 || !isTooOldPeer(version)) return undefined;
  return (
    `nothing was changed, because the nodes refuse a peer before ${oldestPeerRelease}, such as ${version}. Go back one ` +
    "release at a time, or install that version on every server, witness and agent, and restart them together"
  );
}
