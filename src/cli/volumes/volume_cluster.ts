/** Gives a command the typed client and the node caller that the code in `volumes/` works with. */
import { connectedCluster, type VolumeCluster } from "../../additions/volumes/cluster.ts";
import type { Cli } from "../cli.ts";

export async function volumeCluster(cli: Cli): Promise<VolumeCluster> {
  return connectedCluster((await cli.session()).api, cli.env.clock);
}
