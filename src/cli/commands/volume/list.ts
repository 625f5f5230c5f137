import { Command, Option } from "@commander-js/extra-typings";
import { listVolumes } from "../../../data/volumes/listing/list_volumes.ts";
import { listDeletions } from "../../../data/volumes/trash/deletions.ts";
import type { Cli } from "../../cli.ts";
import { allNamespacesOption } from "../../flags.ts";
import { printable } from "../../output/table.ts";
import { printTrashTable, trashJson, warnAboutUnreachableNodes } from "../../volumes/trash_table.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";
import { volumeTable } from "../../volumes/volume_table.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List volumes with their node, size, last good backup and standby copy")
    .addOption(allNamespacesOption)
    .option("--trash", "List deleted volumes, replaced data and saved files instead")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText("after", "\nExamples:\n  wherry volume list -A\n  wherry volume list --trash -n shop")
    .action(async ({ allNamespaces, trash, output }) => {
      const cluster = await connectVolumeCluster(cli);
      const namespace = allNamespaces ? undefined : (await cli.session()).namespace;
      const namespaceHint = namespace === undefined ? "" : ` in namespace ${namespace} (-A lists all namespaces)`;
      if (trash) {
        const trashListing = await listDeletions(cluster, { withSizes: true });
        const isChosen = (each: { readonly namespace: string }) =>
          namespace === undefined || each.namespace === namespace;
        const deletions = trashListing.deletions.filter(isChosen);
        const files = trashListing.savedFiles.filter(isChosen);
        await warnAboutUnreachableNodes(cli, trashListing);
        if (output === "json") return cli.print(trashJson({ ...trashListing, deletions }, files));
        if (deletions.length + files.length === 0) return cli.warn(`Nothing found in the trash${namespaceHint}.`);
        return printTrashTable(cli, deletions, files);
      }
      const { volumes, warnings } = await listVolumes(cluster, namespace);
      if (output === "json") await cli.print(JSON.stringify({ items: volumes }, undefined, 2));
      else if (volumes.length === 0) await cli.warn(`No volumes found${namespaceHint}.`);
      else await cli.print(volumeTable(volumes, namespace === undefined, cluster.clock.now()));
      for (const warning of warnings) await cli.warn(printable(`Warning: ${warning}`));
      // A "hold" keeps a volume's pods stopped during an operation such as a move or a restore.
      for (const { name, claim = `pv/${name}`, hold } of volumes)
        if (hold !== undefined && output !== "json") await cli.warn(printable(`${claim}: ${hold.message}`));
    });
}
