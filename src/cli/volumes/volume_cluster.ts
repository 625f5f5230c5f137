/** Builds the `VolumeCluster` that the code in `volumes/` needs: a typed API client, and a way to call the nodes. */
import { type VolumeCluster, volumeClusterFromApi } from "../../data/volumes/cluster.ts";
import type { Cli } from "../cli.ts";

export async function connectVolumeCluster(cli: Cli): Promise<VolumeCluster> {
  return volumeClusterFromApi((await cli.session()).api, cli.env.clock);
}
