import { Command, Option } from "@commander-js/extra-typings";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { volumeRow } from "../../../volumes/inventory/volume_rows.ts";
import type { Cli } from "../../cli.ts";
import { allNamespacesOption } from "../../flags.ts";
import { volumeCluster } from "../../volumes/volume_cluster.ts";
import { volumeTable } from "../../volumes/volume_table.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List volumes with their node, size, last good backup and standby copy")
    .addOption(allNamespacesOption)
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText("after", "\nExample:\n  wherry volume list -A")
    .action(async ({ allNamespaces, output }) => {
      const { client, clock } = await volumeCluster(cli);
      const namespace = allNamespaces ? undefined : (await cli.session()).namespace;
      const volumes = (await client.listAll(persistentVolumeKind)).items
        .map((volume) => volumeRow(volume, clock.now()))
        .filter((row) => namespace === undefined || row.namespace === namespace);
      if (output === "json") return cli.print(JSON.stringify({ volumes }, null, 4));
      await cli.print(volumeTable(volumes, namespace === undefined, clock.now()));
    });
}
