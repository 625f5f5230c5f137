/** Lists the cluster's members and their connection state from this server's point of view, for the HTTP API. */
import type { ClusterMembers } from "../../api/cluster_service.ts";
import { type Clock, rfc3339 } from "../../env/clock.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import { formatHexId, memberToJson } from "../../store/membership/members_file.ts";

export function listMembers(
  store: Pick<ClusterStore, "status" | "members" | "connections" | "fullDisks">,
  clock: Clock,
): ClusterMembers {
  const { clusterId, memberId, leaderId } = store.status();
  const connections = store.connections();
  const fullDisks = store.fullDisks();
  const members = store.members().map((member) => {
    // `missing` describes how long the member has been disconnected. `clone` is another host that was rejected for
    // using the member's key.
    const connection = connections.find(({ id }) => id === member.id);
    const { address, roundTripMs, missing, connected, clone, refusedVersion } = connection ?? {};
    const fullDiskDirectory = fullDisks.get(member.id);
    return {
      ...memberToJson(member),
      isLeader: member.id === leaderId,
      connected: member.id === memberId || connected === true,
      ...(address === undefined ? {} : { address }),
      ...(roundTripMs === undefined ? {} : { roundTripMs }),
      ...(missing === undefined ? {} : { missingSince: rfc3339(clock.now() - missing.forMs) }),
      ...(missing?.wasEverConnected === false ? { missingSinceStart: true } : {}),
      ...(fullDiskDirectory === undefined ? {} : { fullDisk: fullDiskDirectory }),
      ...(refusedVersion && { refusedVersion }),
      ...(clone && { clone: { address: clone.address, refusedAt: rfc3339(clock.now() - clone.agoMs) } }),
    };
  });
  const voting = members.filter(({ role }) => role !== "learner");
  const quorum = Math.floor(voting.length / 2) + 1;
  const connectedVoters = voting.filter((member) => member.connected);
  // A member with a full disk still votes and confirms reads, but does not acknowledge writes. It therefore does not
  // count towards `tolerates`, the number of further failures that the cluster survives.
  const tolerates = Math.max(0, connectedVoters.filter(({ fullDisk }) => fullDisk === undefined).length - quorum);
  return { clusterId: formatHexId(clusterId), members, tolerates, hasQuorum: connectedVoters.length >= quorum };
}
