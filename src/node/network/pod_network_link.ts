import type { PodNetworkMode } from "./pod_network_mode.ts";

/**
 * The pod network: Wherry's own bridge, veth pairs and routes, never Docker's networks. The real implementation is in
 * real/pod_network.ts, and the simulated one is in sim/. The kubelet allocates the IPs (ip_pool.ts).
 */
export interface PodNetwork {
  /**
   * Makes the node's side true: bridge with `gateway`, forwarding, masquerade of what leaves `clusterCidr`, accepts
   * where the engine closed FORWARD. Idempotent; pieces of a crashed run are reused or removed.
   */
  prepareNode(config: NodeNetworkConfig): Promise<void>;
  /**
   * Makes the ways to other nodes' pods true: each of their networks through its node, and no others; by a route or a tunnel. Rejects when one of them
   * cannot be set; the others are. Idempotent.
   */
  setRoutes(routes: readonly NodeRoute[], own: LocalEndpoint): Promise<void>;
  /** This node's WireGuard key, which the others need to know. Made when it is first asked for. */
  publicKey(): Promise<string>;
  /** Wires the network namespace of process `pid`: loopback up, eth0 with `address`, default route. Idempotent. */
  attach(podUid: string, pid: number, address: string): Promise<void>;
  /** Removes the host's side; no error when it is gone. */
  detach(podUid: string): Promise<void>;
  /**
   * Puts back what something else has removed of what the calls above made: bridge, links, rules, routes, kernel settings. Costs next to nothing
   * when all is there. Rejects with what cannot be put back. Does nothing before prepareNode.
   */
  restore(): Promise<NetworkRepairResult>;
  /** Removes everything that prepareNode made. */
  removeNode(): Promise<void>;
}

export interface NodeNetworkConfig {
  /** This node's share of the cluster CIDR: "10.42.0.0/24". */
  readonly podCidr: string;
  readonly clusterCidr: string;
  readonly serviceCidr: string;
  readonly mtu?: number;
}

/** This node's end of the routes and tunnels. */
export interface LocalEndpoint {
  /** The node may be behind NAT, so it sends WireGuard keepalives. */
  readonly mayRoam?: boolean;
  readonly nodeIp: string;
  readonly podCidr: string;
}

export interface NodeRoute {
  readonly nodeName: string;
  /** "10.42.1.0/24" */
  readonly podCidr: string;
  /** The node's address. */
  readonly via: string;
  /** What both ends do. */
  readonly mode: PodNetworkMode;
  /** For WireGuard; undefined: the node has told none. */
  readonly publicKey?: string;
  /** The node may be behind NAT: its WireGuard packets may come from another address than `via`. */
  readonly mayRoam?: boolean;
}

export interface NetworkRepairResult {
  /** What was missing, and is there again. */
  readonly restored: readonly string[];
  /** What keeps pods from the network and is for people to mend; each says how. */
  readonly problems: readonly string[];
  /** Others may have changed the kernel's rules since the last look. */
  readonly rulesMayDiffer?: boolean;
}
