import { Command } from "@commander-js/extra-typings";
import { deleteSnapshot } from "../../../data/volumes/pool/snapshots.ts";
import type { Cli } from "../../cli.ts";
import { rejectEmptyNamespace } from "../../global_flags.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Permanently delete a snapshot of a replicated volume")
    .argument("<claim>", "Name of the PersistentVolumeClaim")
    .argument("<snapshot>", "Name of the snapshot")
    .option("--node <name>", "Node to delete it from, if several have a snapshot of that name")
    .addHelpText("after", "\nExample:\n  wherry volume snapshot delete data-db-0 before-upgrade -n shop")
    .action(async (name, snapshot, { node }) => {
      rejectEmptyNamespace(cli.flags);
      const { namespace } = await cli.session();
      const otherClaimsWithSnapshot = await deleteSnapshot(
        await connectVolumeCluster(cli),
        { namespace, name },
        snapshot,
        node,
      );
      await cli.print(`snapshot "${snapshot}" of claim "${name}" deleted`);
      for (const other of otherClaimsWithSnapshot)
        await cli.warn(
          `Claim "${other}" still has its part. To delete it: wherry volume snapshot delete ${other} ${snapshot} -n ${namespace}`,
        );
    });
}
