/** The record of every server, witness and agent. See DESIGN.md. */

import type { JoinRole } from "../../additions/wherry_api/cluster/bootstrap_token.ts";
import { apiUrlOf, type Member } from "../../store/cluster.ts";
import { idText } from "../../store/membership/members_file.ts";
import type { AgentRecord, AgentRegistry } from "../agent_hub/registry.ts";
import type { Datastore } from "../members/membership.ts";

export interface NodeRecord {
  readonly name: string;
  readonly role: JoinRole;
  /** Distinguishes this node from an earlier one with the same name. Empty for a server with an external etcd. */
  readonly id: string;
  /** An agent's public key as PEM, or the SHA-256 of a member's. Empty for a server with an external etcd. */
  readonly publicKey: string;
  /** Where a member listens for its peers, or where an agent's host connected from. Never send credentials there. */
  readonly addresses: readonly string[];
  /** The URL of a server's API. Witnesses and agents have none. */
  readonly url: string | undefined;
  /** Undefined for a witness, and for a server that has never run a kubelet. */
  readonly podCidr: string | undefined;
}

/** Reads come from this server's memory, and may lag behind the store. */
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
   * Finds a node by name. If an earlier release allowed duplicates, prefers an agent, then a server, then a witness.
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
    const named = cluster.members().filter((member) => member.name === name);
    const member = named.find(({ role }) => role !== "witness") ?? named[0];
    return member && recordOfMember(member, podCidr);
  }
}

function recordOfAgent({ name, id, publicKeyPem, host, podCidr }: AgentRecord): NodeRecord {
  const addresses = host === undefined ? [] : [host.address];
  return { name, role: "agent", id, publicKey: publicKeyPem, addresses, url: undefined, podCidr };
}

function recordOfMember(member: Member, podCidr: string | undefined): NodeRecord {
  const { name, id, publicKey, peerAddresses: addresses, role } = member;
  const common = { name, id: idText(id), publicKey, addresses, url: apiUrlOf(member) };
  return role === "witness" ? { ...common, role, podCidr: undefined } : { ...common, role: "server", podCidr };
}
