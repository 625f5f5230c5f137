/** Gives a command the typed client and the node caller that the code in `volumes/` works with. */
import { Client } from "../../client/client.ts";
import { connectionTransport } from "../../client/rest/connection_transport.ts";
import { nodeOperationPath } from "../../kinds/storage/node_operations.ts";
import { nodeCaller } from "../../volumes/operations/caller.ts";
import type { VolumeCluster } from "../../volumes/operations/cluster.ts";
import type { Cli } from "../cli.ts";

export async function volumeCluster(cli: Cli): Promise<VolumeCluster> {
  const { api } = await cli.session();
  const { clock } = cli.env;
  const caller = nodeCaller(
    ({ nodeName, operation, body, signal }) =>
      api.stream({ method: "POST", path: nodeOperationPath(nodeName, operation), body }, signal),
    clock,
  );
  return { client: new Client(connectionTransport(api)), caller, clock };
}
