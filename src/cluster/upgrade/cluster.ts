import type { Client } from "../../client/client.ts";
import type { Clock } from "../../env/clock.ts";
import type { NodeRequest, NodeStatus } from "./node_protocol.ts";
import type { NodeProgress, Upgrade } from "./status.ts";

export type UpgradeNode = Pick<NodeProgress, "name" | "role">;

/** The cluster operations that the upgrade API and the upgrade coordinator need. The local server implements them. */
export interface UpgradeCluster {
  /** The name of the local server. */
  readonly nodeName: string;
  readonly client: Client;
  readonly clock: Clock;
  clusterId(): string;
  /** Lists all servers (control-plane nodes), witnesses (vote-only Raft members) and agents (worker nodes). */
  nodes(): Promise<UpgradeNode[]>;
  /**
   * Sends a request to a node. Throws StatusError: 422 means that the node rejected the request, and any other code may
   * be temporary.
   */
  call(node: UpgradeNode, request: NodeRequest): Promise<NodeStatus>;
  /** Whether the node has a Raft connection to this server. Always true for a node that is not a Raft member. */
  isConnected(node: UpgradeNode): boolean;
  /** Reads the stored state of the current or most recent upgrade. */
  load(): Promise<{ readonly upgrade: Upgrade | undefined; readonly revision: number }>;
  /** Stores the upgrade's state. Resolves to false if the state has changed since `revision`. */
  save(upgrade: Upgrade, revision: number): Promise<boolean>;
  /** Takes a backup of the cluster. Undefined if the cluster uses an external etcd. */
  readonly backUp: (() => Promise<NonNullable<Upgrade["backup"]>>) | undefined;
  /** Transfers Raft leadership to a node. Undefined if the cluster uses an external etcd. */
  readonly moveLeader: ((nodeName: string) => Promise<void>) | undefined;
}
