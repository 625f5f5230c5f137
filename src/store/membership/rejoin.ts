import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { AssignedMembership } from "../cluster.ts";
import { Peers } from "../replication/peers.ts";
import { StoreError } from "../store.ts";
import type { KnownMembers } from "./members_file.ts";
import type { ClusterOptions } from "./peer_discovery.ts";

const callTimeoutMs = 5000;
const retryMs = 500;

/**
 * Requests a new member ID from the other members, which recognize this member by its key. A member with damaged data
 * must not keep its old ID, because it may have lost the record of its votes and acknowledgements. Waits until a leader
 * grants the request. Throws InvalidArgument if the key no longer belongs to a member.
 */
export async function requestNewMemberId(
  knownMembers: KnownMembers,
  cluster: ClusterOptions,
  env: { readonly clock: Clock; readonly log: Log },
  role: "learner" | "witness" = "learner",
): Promise<AssignedMembership> {
  const { clock, log } = env;
  const peers = await Peers.open({
    ...env,
    link: cluster.link,
    network: { listen: cluster.listen, identity: cluster.identity, clusterId: () => knownMembers.clusterId },
    publicKey: cluster.publicKey,
    inbox: {
      raft: () => undefined,
      frame: () => undefined,
      call: async () => ({ type: "notLeader" }),
      onDisconnected: () => undefined,
      onConnected: () => undefined,
    },
  });
  try {
    peers.setMembers(knownMembers.members);
    // The ID is a placeholder, because the leader assigns the real one.
    const member = { ...cluster.self, id: 0n, publicKey: cluster.publicKey, role };
    let hasWarned = false;
    while (true) {
      for (const { id, connected } of peers.connections()) {
        if (!connected) continue;
        try {
          const response = await peers.call(id, { type: "rejoin", member }, callTimeoutMs);
          // A response of type "place" means that the request was granted. It contains the new member ID and the
          // current member list.
          if (response.type === "place") return response;
          if (response.type === "error") throw response.error;
        } catch (error) {
          if (!(error instanceof StoreError) || error.code !== "Unavailable") throw error;
          log.debug("a member cannot re-add this member yet", { member: id.toString(16), error: describeError(error) });
        }
      }
      if (!hasWarned) log.warn("waiting until the other members can re-add this member");
      hasWarned = true;
      await sleep(clock, retryMs);
    }
  } finally {
    await peers.close();
  }
}
