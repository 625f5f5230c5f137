import type { PathCheck } from "../../wherry_api/node/pod_network.ts";
import type { WireguardCheck, WireguardCheckRequest } from "../../wherry_api/node/wireguard_check.ts";
import type { ClientConnection } from "./client_connections.ts";
import type { PodNetworkMode } from "./pod_network_mode.ts";

/**
 * Manages the pod network, which consists of Wherry's own bridge, veth pairs and routes. Docker's networks are never
 * used. The real implementation is in real/pod_network.ts, and the simulated one is in sim/. The kubelet allocates the
 * IPs (ip_pool.ts).
 */
export interface PodNetwork {
  /**
   * Sets up the node: the bridge with the gateway IP, IP forwarding, masquerading of traffic that leaves `clusterCidr`,
   * and ACCEPT rules in the FORWARD chain if Docker has set its policy to DROP. Idempotent; leftovers of a crashed run
   * are reused or removed.
   */
  prepareNode(config: NodeNetworkConfig): Promise<void>;
  /**
   * Replaces all routes to other nodes' pod CIDRs, both direct and tunnelled. A route that cannot be set does not block
   * the others: the error is thrown at the end. Idempotent.
   */
  setRoutes(routes: readonly NodeRoute[], localEndpoint: LocalEndpoint): Promise<void>;
  /** Sends packets along the route to each other node. Takes two seconds at most, and never throws. */
  checkPaths(): Promise<readonly PathCheck[]>;
  /** This node's WireGuard public key. The key pair is generated on first use. */
  publicKey(): Promise<string>;
  /** The public keys of the nodes with which a WireGuard handshake has succeeded. Never throws. */
  handshakenPeers(): Promise<ReadonlySet<string>>;
  /** Checks this host for WireGuard. No route changes. */
  checkWireguard(request: WireguardCheckRequest): Promise<WireguardCheck>;
  /**
   * Configures the network namespace of process `pid`: loopback, eth0 with `address`, and a default route. Idempotent.
   */
  attach(podUid: string, pid: number, address: string, permissions?: PodPermissions): Promise<void>;
  /** Lists the connections to the listening ports in the network namespace of process `pid`. Empty if that fails. */
  clientConnections(pid: number): Promise<readonly ClientConnection[]>;
  /** Resets some of those connections. Does nothing if the kernel cannot (CONFIG_INET_DIAG_DESTROY). */
  closeConnections(pid: number, connections: readonly ClientConnection[]): Promise<void>;
  /** Removes the pod's veth pair, if it exists. */
  detach(podUid: string): Promise<void>;
  /**
   * Restores the bridge, links, rules, routes and sysctls if another process has removed them. It is cheap if nothing
   * is missing. Throws if something cannot be restored. Does nothing before `prepareNode`.
   */
  restore(): Promise<NetworkRepairResult>;
  /** Removes everything that `prepareNode` created. */
  tearDownNode(): Promise<void>;
}

export interface PodPermissions {
  /** The pod also reaches IPv6 hosts while no NetworkPolicy restricts its egress. */
  readonly mayUseIpv6?: boolean;
  /** The pod's source addresses are not checked. */
  readonly mayRouteForOthers?: boolean;
}

export interface NodeNetworkConfig {
  /** This node's part of the cluster CIDR, such as "10.42.0.0/24". */
  readonly podCidr: string;
  readonly clusterCidr: string;
  readonly serviceCidr: string;
  readonly mtu?: number;
}

/** This node's end of the routes and tunnels. */
export interface LocalEndpoint {
  /** True if the node may be behind NAT, in which case it sends WireGuard keepalives. */
  readonly mayRoam?: boolean;
  readonly nodeIp: string;
  readonly podCidr: string;
}

export interface NodeRoute {
  readonly nodeName: string;
  /** The node's pod CIDR, such as "10.42.1.0/24". */
  readonly podCidr: string;
  /** The node's IP. */
  readonly via: string;
  /** The mode that both nodes use. */
  readonly mode: PodNetworkMode;
  /** True if the mode is WireGuard because both nodes have public addresses, and not because of a flag. */
  readonly isPublicPair?: boolean;
  /** The node's WireGuard key, if it has published one. */
  readonly publicKey?: string;
  /** True if the node may be behind NAT, so its WireGuard packets may come from an address other than `via`. */
  readonly mayRoam?: boolean;
}

export interface NetworkRepairResult {
  /** The parts that were missing and have been restored. */
  readonly restored: readonly string[];
  /** Problems that an administrator must fix. Each message includes instructions. */
  readonly problems: readonly string[];
  /** A command that fixes one of the problems. */
  readonly fixCommand?: string | undefined;
  /** True if another process may have changed the firewall rules since the last call. */
  readonly rulesMayHaveChanged?: boolean;
}
