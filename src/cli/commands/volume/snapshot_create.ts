import { Command } from "@commander-js/extra-typings";
import { createSnapshot } from "../../../volumes/pool/snapshots.ts";
import type { Cli } from "../../cli.ts";
import { volumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Take a snapshot of a replicated volume, without stopping its pods")
    .argument("<claim>", "Name of the PersistentVolumeClaim")
    .argument("[snapshot]", "Name of the snapshot (default: the current time)")
    .addHelpText("after", "\nExample:\n  wherry volume snapshot create data-db-0 before-upgrade -n shop")
    .action(async (name, snapshot) => {
      const { namespace } = await cli.session();
      const created = await createSnapshot(await volumeCluster(cli), { namespace, name }, snapshot);
      await cli.print(`snapshot "${created.name}" of claim "${name}" created on node ${created.nodeName}`);
    });
}
