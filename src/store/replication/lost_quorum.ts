import { jointRestartSteps } from "../../lib/peers/oldest_peer.ts";
import type { Member, MemberConnection } from "../cluster.ts";

/** Formats a duration for messages, rounded to one unit: "12 min". */
export function roundedDuration(ms: number): string {
  const seconds = Math.round(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 2 * 3600) return `${Math.round(seconds / 60)} min`;
  return seconds < 48 * 3600 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} days`;
}

/**
 * The error text shown when the peers reject this member's connections. The text must not suggest disaster recovery:
 * the other servers are still running, so recovery would create a second cluster.
 */
export const rejectedByPeersText =
  "This server has no leader because the other servers reject its connections: it has probably been removed from the cluster. " +
  'Use another server, and run "wherry member list" there to check';

/** Explains a missing leader: which members are unreachable, for how long, and how to recover. */
export function lostQuorumText(
  members: readonly Member[],
  connections: readonly MemberConnection[],
  self: bigint,
): string {
  const votingMembers = members.filter(({ role }) => role !== "learner");
  const quorum = Math.floor(votingMembers.length / 2) + 1;
  const unreachable = votingMembers.flatMap(({ id, name, role }) => {
    const connection = connections.find((other) => other.id === id);
    if (id === self || connection?.connected === true) return [];
    const { missing: disconnection, refusedVersion } = connection ?? {};
    const notes = role === "witness" ? ["witness"] : [];
    if (refusedVersion !== undefined) notes.push(`refused because its Wherry ${refusedVersion} is too old`);
    else if (disconnection !== undefined) {
      const durationText = roundedDuration(disconnection.forMs);
      notes.push(disconnection.wasEverConnected ? durationText : `since this server started ${durationText} ago`);
    }
    return [`${name || id.toString(16)}${notes.length === 0 ? "" : ` (${notes.join(", ")})`}`];
  });
  unreachable.sort();
  const reachableCount = votingMembers.length - unreachable.length;
  const summary = `${reachableCount} of ${votingMembers.length} voting members ${reachableCount === 1 ? "is" : "are"} reachable, and quorum requires ${quorum}`;
  if (unreachable.length === 0) return `${summary}. A leader election is in progress`;
  // Refused members may have a quorum of their own, so a recovery would create a second cluster.
  const hasRefusedVoter = connections.some(
    ({ id, refusedVersion }) => refusedVersion !== undefined && votingMembers.some((member) => member.id === id),
  );
  if (hasRefusedVoter) return `${summary}. Unreachable: ${unreachable.join(", ")}. ${jointRestartSteps}`;
  return (
    `${summary}. Unreachable: ${unreachable.join(", ")}. The cluster recovers automatically when you start them or restore the network. ` +
    'If they are permanently lost, restart this server with "wherry up --recover majority"'
  );
}
