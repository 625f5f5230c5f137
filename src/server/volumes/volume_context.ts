import type { Client } from "../../client/client.ts";
import type { Informer } from "../../client/informer.ts";
import type { NodeRpcClient, OperationHandlers } from "../../cluster/rpc/operation.ts";
import type { Fence } from "../../data/volumes/fencing/fence.ts";
import type { FilesTrash } from "../../data/volumes/trash/operations.ts";
import type { Clock } from "../../env/clock.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { ContainerRuntime } from "../../node/container/runtime.ts";
import type { ImageOrigins } from "../../node/images/origins.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { ServerEnv } from "../server_env.ts";

/**
 * The dependencies of a node's volume components. These components also run on agents (worker nodes), so the context
 * omits the store and the cluster's keys, which only servers have.
 */
export interface VolumeContext {
  readonly client: Client;
  /** The node's RPC handlers. A component must register its handlers before its `start` function returns. */
  readonly handlers: OperationHandlers;
  /** Calls any node, including this one, with the rights of a server. */
  readonly nodeRpc: NodeRpcClient;
  readonly clock: Clock;
  readonly clusterUid: string;
  readonly config: Config;
  readonly env: ServerEnv;
  readonly runtime: ContainerRuntime;
  /** Whether the kubelet's last request to Docker has failed. */
  readonly isDockerDown: () => boolean;
  readonly isMemoryShort: () => boolean;
  readonly imageOrigins: ImageOrigins;
  /**
   * Self-fencing for replicated volumes. If a volume is "armed", this node stops writes to it when the node's lease on
   * it expires.
   */
  readonly fence: Fence;
  /** This node's pods. The informer may not have synced yet. */
  readonly pods: Informer<Pod>;
  readonly savedFiles?: FilesTrash | undefined;
  readonly lifecycle: Lifecycle;
}
