import type { Client } from "../../client/client.ts";
import type { Clock } from "../../env/clock.ts";
import type { NodeRequest, NodeStatus } from "./node_protocol.ts";
import type { NodeProgress, Upgrade } from "./status.ts";

export type UpgradeNode = Pick<NodeProgress, "name" | "role">;

/** The dependencies of the upgrade service and the coordinator, which their server provides. */
export interface UpgradeCluster {
  readonly nodeName: string;
  readonly client: Client;
  readonly clock: Clock;
  clusterId(): string;
  /** Servers, witnesses and agents. */
  nodes(): Promise<UpgradeNode[]>;
  /** Rejects with StatusError: 422 is the node's own verdict, and any other code may be temporary. */
  call(node: UpgradeNode, request: NodeRequest): Promise<NodeStatus>;
  /** Whether the member is connected to this server. True for a node that is not a member. */
  isConnected(node: UpgradeNode): boolean;
  load(): Promise<{ readonly upgrade: Upgrade | undefined; readonly revision: number }>;
  /** Resolves to false if the state has changed since `revision`. */
  save(upgrade: Upgrade, revision: number): Promise<boolean>;
  /** Absent with an external etcd. */
  readonly backUp: (() => Promise<NonNullable<Upgrade["backup"]>>) | undefined;
  /** Absent with an external etcd. */
  readonly moveLeader: ((nodeName: string) => Promise<void>) | undefined;
}
