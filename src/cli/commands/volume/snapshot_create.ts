import { Command } from "@commander-js/extra-typings";
import { createSnapshot } from "../../../data/volumes/pool/snapshots.ts";
import type { Cli } from "../../cli.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Take a snapshot of a replicated volume and the other volumes of its pods, at one instant")
    .argument("<claim>", "Name of the PersistentVolumeClaim")
    .argument("[snapshot]", "Name of the snapshot (default: the current time)")
    .addHelpText("after", "\nExample:\n  wherry volume snapshot create data-db-0 before-upgrade -n shop")
    .action(async (name, snapshot) => {
      const { namespace } = await cli.session();
      const created = await createSnapshot(await connectVolumeCluster(cli), { namespace, name }, snapshot);
      const { nodeName, otherClaims, excludedDisplayNames, isNew } = created;
      if (!isNew)
        return cli.print(
          `snapshot "${created.name}" of claim "${name}" was already taken with ${otherClaims.join(", ")}`,
        );
      for (const each of [name, ...otherClaims])
        await cli.print(`snapshot "${created.name}" of claim "${each}" created on node ${nodeName}`);
      if (excludedDisplayNames.length > 0)
        await cli.warn(
          `Warning: the snapshot lacks ${excludedDisplayNames.join(" and ")}, which the same pods use. To save everything at one instant, run "wherry backup now".`,
        );
    });
}
