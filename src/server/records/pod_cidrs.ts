/**
 * Allocates the pod CIDRs of all nodes: servers, agents and Nodes that an administrator creates. A claim is the record
 * in the store that reserves a CIDR for a node. See DESIGN.md.
 */
import type { Client } from "../../client/client.ts";
import { findFreePodCidr } from "../../control/nodes/node_ipam.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { AgentRegistry, PodCidrClaim } from "../agent_hub/registry.ts";

export interface PodCidrsOptions {
  readonly registry: Pick<AgentRegistry, "readPodCidrClaims" | "claimPodCidr">;
  /** Returns a client with administrator rights. */
  readonly client: () => Client;
  readonly clusterCidr: string;
  /** Whether a server has this name, even if that server is down. */
  isServer(name: string): boolean;
}

/** Writes a claim, replacing `staleClaim` if there is one. Returns false if another node claimed the CIDR first. */
export type WriteClaim = (podCidr: string, staleClaim: PodCidrClaim | undefined) => Promise<boolean>;

const maxAttempts = 50;

/** The pod CIDR allocator. Its methods throw StatusError or StoreError. */
export class PodCidrs {
  readonly #options: PodCidrsOptions;
  /** Allocations on this server are serialized, because all of them compete for the lowest free CIDR. */
  #lastAllocation: Promise<unknown> = Promise.resolve();

  constructor(options: PodCidrsOptions) {
    this.#options = options;
  }

  /**
   * Returns the node's pod CIDR, and allocates the lowest free CIDR if the node has none. For a joining agent,
   * `writeAgentClaim` stores the claim together with the agent's record.
   */
  allocate(name: string, writeAgentClaim?: WriteClaim): Promise<string> {
    const result = this.#lastAllocation.then(() => this.#allocate(name, writeAgentClaim));
    this.#lastAllocation = result.catch(() => undefined);
    return result;
  }

  async #allocate(name: string, writeAgentClaim: WriteClaim | undefined): Promise<string> {
    const { registry, client, clusterCidr, isServer } = this.#options;
    const writeClaim: WriteClaim =
      writeAgentClaim ?? ((podCidr, staleClaim) => registry.claimPodCidr(name, podCidr, staleClaim));
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      // Read the claims before the Nodes. A Node is created before its claim, so this order never finds a new claim
      // without its Node. The opposite order could, and the claim would then look stale.
      const claims = await registry.readPodCidrClaims();
      const { items } = await client().list(nodeKind);
      const cidrsByNodeName = new Map(items.map(({ metadata, spec }) => [metadata.name, spec.podCIDR]));
      // Ignore stale claims. An agent's claim is never stale. Any other claim is stale in two cases:
      // - The Node has a different CIDR. A Node's CIDR cannot change, so the claim belongs to a former Node with the
      //   same name.
      // - The claim's name matches neither a Node nor a server.
      const liveClaims = claims.filter(({ name: claimant, podCidr, isAgent }) => {
        const nodeCidr = cidrsByNodeName.get(claimant);
        return isAgent || (nodeCidr ? nodeCidr === podCidr : cidrsByNodeName.has(claimant) || isServer(claimant));
      });
      const takenCidrs = new Set([
        ...liveClaims.flatMap((existing) => (existing.name === name ? [] : [existing.podCidr])),
        ...[...cidrsByNodeName].flatMap(([other, podCidr]) => (other === name || !podCidr ? [] : [podCidr])),
      ]);
      const nodeCidr = writeAgentClaim === undefined ? cidrsByNodeName.get(name) : undefined;
      const claimedCidr = liveClaims.find(
        (existing) => existing.name === name && !takenCidrs.has(existing.podCidr),
      )?.podCidr;
      if (claimedCidr !== undefined && writeAgentClaim === undefined) return nodeCidr || claimedCidr;
      const podCidr = nodeCidr || findFreePodCidr(clusterCidr, takenCidrs);
      if (podCidr === undefined) {
        const advice = "remove a node, and delete its Node";
        throw new StatusError(409, "Conflict", `no free pod subnet is left in ${clusterCidr}: ${advice}`, {});
      }
      const staleClaim = claims.find((existing) => existing.podCidr === podCidr && !existing.isAgent);
      if (nodeCidr) {
        // A version before 0.2.1 assigned this CIDR without writing a claim. Write the claim now, but let the node
        // start even if that fails.
        if (!takenCidrs.has(nodeCidr)) await writeClaim(nodeCidr, staleClaim).catch(() => false);
        return nodeCidr;
      }
      if (await writeClaim(podCidr, staleClaim)) return podCidr;
    }
    throw new StatusError(503, "ServiceUnavailable", "too many nodes are joining at once; try again", {});
  }
}
