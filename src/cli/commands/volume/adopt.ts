import { Command, Option } from "@commander-js/extra-typings";
import { releaseHold } from "../../../data/volumes/hold/hold.ts";
import { adoptDirectory } from "../../../data/volumes/move/adopt.ts";
import { adoptBindMountsOperation } from "../../../data/volumes/move/adopt_bind_mounts.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { resolveVolumeArgument } from "../../volumes/volume_argument.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  const cancelOption = new Option("--cancel", "Cancel an interrupted adoption, and let the pods start again");
  return new Command()
    .description(
      "Point a local volume at a directory that already has its data, such as after a node was renamed or restored, or accept that a bind mount has left its disk. No data is copied or deleted",
    )
    .argument(
      "<claim>",
      "PersistentVolumeClaim, pv/NAME, or the absolute path of a bind mount or of a directory above it",
    )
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
      "\nExamples:\n  wherry volume adopt data-db-0 -n shop --node node4\n  wherry volume adopt data-db-0 -n shop --node node2 --path /srv/rescued/db\n  wherry volume adopt /mnt/nas/db",
    )
    .action(async (claim, { node, cancel, ...flags }) => {
      if (claim.startsWith("/")) {
        if (cancel || flags.force || flags.path !== undefined)
          throw new UsageError("--path, --force and --cancel cannot be used with a bind mount");
        return adoptBindMounts(cli, claim, node, flags.allowEmpty);
      }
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

async function adoptBindMounts(cli: Cli, path: string, node: string | undefined, allowEmpty: boolean | undefined) {
  const { client, nodeRpc } = await connectVolumeCluster(cli);
  const nodeNames = node ? [node] : (await client.listAll(nodeKind)).items.map(({ metadata }) => metadata.name);
  const [nodeName] = nodeNames;
  if (nodeName === undefined || nodeNames.length > 1)
    throw new UsageError("specify the node that has the bind mount with --node");
  const { paths } = await nodeRpc.call(nodeName, adoptBindMountsOperation, { path, allowEmpty });
  if (paths.length === 0)
    throw new Error(`nothing was adopted, because no bind mount in ${path} on ${nodeName} is missing its disk`);
  for (const adopted of paths) await cli.print(`bind mount ${adopted} uses the files that are now on ${nodeName}`);
}
