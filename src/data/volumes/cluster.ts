import { Client } from "../../client/client.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { connectionTransport } from "../../client/rest/connection_transport.ts";
import { createNodeRpcClient } from "../../cluster/rpc/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { Clock } from "../../env/clock.ts";
import { nodeOperationPath } from "../../wherry_api/storage/node_operations.ts";

/**
 * The clients and the clock that volume operations need. These operations can run in the CLI, a server or the console.
 */
export interface VolumeCluster {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly clock: Clock;
}

/** Returns a `VolumeCluster` that sends all requests through `api`, with the permissions of that client. */
export function volumeClusterFromApi(api: RestClient, clock: Clock): VolumeCluster {
  const nodeRpc = createNodeRpcClient(
    ({ nodeName, operation, body, signal }) =>
      api.stream({ method: "POST", path: nodeOperationPath(nodeName, operation), body }, signal),
    clock,
  );
  return { client: new Client(connectionTransport(api)), nodeRpc, clock };
}
