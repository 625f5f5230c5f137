import { Command, Option } from "@commander-js/extra-typings";
import { releaseHold } from "../../../data/volumes/hold/hold.ts";
import { adoptDirectory } from "../../../data/volumes/move/adopt.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { resolveVolumeArgument } from "../../volumes/volume_argument.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  const cancelOption = new Option("--cancel", "Cancel an interrupted adoption, and let the pods start again");
  return new Command()
    .description(
      "Point a local volume at a directory that already has its data, such as after a node was renamed or restored. No data is copied or deleted",
    )
    .argument("<claim>", "PersistentVolumeClaim, or pv/NAME")
    .option("--node <node>", "Node that has the directory")
    .option(
      "--path <directory>",
      "Directory on that node (default: the volume's path, or its name in the node's storage directory)",
    )
    .option("--allow-empty", "Adopt the directory even if it is empty")
    .option("--force", "Also stop running pods of Jobs, and pods with restartPolicy Never")
    .addOption(cancelOption.conflicts(["node", "path", "allowEmpty", "force"]))
    .addHelpText(
      "after",
      "\nExamples:\n  wherry volume adopt data-db-0 -n shop --node node4\n  wherry volume adopt data-db-0 -n shop --node node2 --path /srv/rescued/db",
    )
    .action(async (claim, { node, cancel, ...flags }) => {
      if (node === undefined && !cancel) throw new UsageError("specify the node that has the directory with --node");
      const cluster = await connectVolumeCluster(cli);
      const volume = await resolveVolumeArgument(cli, cluster.client, claim);
      const { name } = volume.metadata;
      if (node === undefined) {
        // Handle --cancel. An adoption puts a "hold" on the volume, which keeps its pods stopped until it is released.
        await releaseHold(cluster, name, "adopt");
        return cli.print(`volume "${claim}" ${holdOf(volume) === undefined ? "is not held" : "released"}`);
      }
      const path = await adoptDirectory(cluster, name, {
        ...flags,
        nodeName: node,
        report: (line) => void cli.warn(line),
      });
      await cli.print(`volume "${claim}" uses ${path} on ${node}`);
    });
}
