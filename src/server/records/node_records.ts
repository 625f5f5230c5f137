/**
 * Provides the identity and addresses of any node in one format, whether it is a server, a witness or an agent. Servers
 * and witnesses take part in Raft, and are also called members. See DESIGN.md.
 */

import { apiUrlOf, type Member } from "../../store/cluster.ts";
import { formatHexId } from "../../store/membership/members_file.ts";
import type { JoinRole } from "../../wherry_api/cluster/bootstrap_token.ts";
import type { AgentRecord, AgentRegistry } from "../agent_hub/registry.ts";
import type { Datastore } from "../members/membership.ts";

export interface NodeRecord {
  readonly name: string;
  readonly role: JoinRole;
  /** Distinguishes this node from an earlier one with the same name. Empty for a server with an external etcd. */
  readonly id: string;
  /**
   * For an agent, its public key as PEM. For a member, the SHA-256 hash of its public key. Empty for a server with an
   * external etcd.
   */
  readonly publicKey: string;
  /**
   * The addresses on which a member listens for its peers, or the address that an agent connected from. Never send
   * credentials to these addresses.
   */
  readonly addresses: readonly string[];
  /** The URL of a server's API. Witnesses and agents have none. */
  readonly url: string | undefined;
  /** Undefined for a witness, and for a server that has never run a kubelet. */
  readonly podCidr: string | undefined;
}

/** Looks up node records in this server's memory, which may lag behind the store. */
export class NodeRecords {
  readonly #datastore: Pick<Datastore, "cluster" | "servers">;
  readonly #registry: Pick<AgentRegistry, "get" | "claimedPodCidr">;

  constructor(
    datastore: Pick<Datastore, "cluster" | "servers">,
    registry: Pick<AgentRegistry, "get" | "claimedPodCidr">,
  ) {
    this.#datastore = datastore;
    this.#registry = registry;
  }

  /**
   * Finds a node by name. Versions before 0.1.1 allowed several nodes to share a name. In that case, prefers an agent,
   * then a server, then a witness.
   */
  get(name: string): NodeRecord | undefined {
    const agent = this.#registry.get(name);
    if (agent !== undefined) return recordOfAgent(agent);
    const { cluster, servers } = this.#datastore;
    const podCidr = this.#registry.claimedPodCidr(name);
    if (cluster === undefined) {
      const url = servers.urlOf(name);
      return url === undefined
        ? undefined
        : { name, role: "server", id: "", publicKey: "", addresses: [], url, podCidr };
    }
    const membersWithName = cluster.members().filter((member) => member.name === name);
    const member = membersWithName.find(({ role }) => role !== "witness") ?? membersWithName[0];
    return member && recordOfMember(member, podCidr);
  }
}

function recordOfAgent({ name, id, publicKeyPem, host, podCidr }: AgentRecord): NodeRecord {
  const addresses = host === undefined ? [] : [host.address];
  return { name, role: "agent", id, publicKey: publicKeyPem, addresses, url: undefined, podCidr };
}

function recordOfMember(member: Member, podCidr: string | undefined): NodeRecord {
  const { name, id, publicKey, peerAddresses: addresses, role } = member;
  const common = { name, id: formatHexId(id), publicKey, addresses, url: apiUrlOf(member) };
  return role === "witness" ? { ...common, role, podCidr: undefined } : { ...common, role: "server", podCidr };
}
