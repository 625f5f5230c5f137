/** Builds the `VolumeCluster` that the code in `volumes/` needs: a typed API client, and a way to call the nodes. */
import { connectedCluster, type VolumeCluster } from "../../additions/volumes/cluster.ts";
import type { Cli } from "../cli.ts";

export async function volumeCluster(cli: Cli): Promise<VolumeCluster> {
  return connectedCluster((await cli.session()).api, cli.env.clock);
}
