import { Command, Option } from "@commander-js/extra-typings";
import { listSnapshots } from "../../../data/volumes/pool/snapshots.ts";
import { humanDuration } from "../../../lib/duration.ts";
import type { Cli } from "../../cli.ts";
import { alignTabs, kubectlTableTabStops } from "../../output/tab_writer.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the snapshots of a replicated volume, and the data that a rollback or promotion kept")
    .argument("<claim>", "Name of the PersistentVolumeClaim")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText("after", "\nExample:\n  wherry volume snapshot list data-db-0 -n shop")
    .action(async (name, { output }) => {
      const { namespace } = await cli.session();
      const cluster = await connectVolumeCluster(cli);
      const listing = await listSnapshots(cluster, { namespace, name });
      if (output === "json") return cli.print(JSON.stringify(listing, null, 4));
      for (const { nodeName, error } of listing.failures)
        await cli.warn(`Warning: snapshots on node ${nodeName} are not listed: ${error}`);
      if (listing.snapshots.length === 0) return cli.warn(`No snapshots found for claim "${name}".`);
      const rows = listing.snapshots.map(({ name, nodeName, createdAtMs, path }) =>
        [name, nodeName, humanDuration(Math.max(0, cluster.clock.now() - createdAtMs)), path].join("\t"),
      );
      await cli.print(alignTabs(["NAME\tNODE\tAGE\tPATH", ...rows].join("\n"), kubectlTableTabStops));
    });
}
