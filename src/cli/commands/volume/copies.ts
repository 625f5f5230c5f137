import { Command, Option } from "@commander-js/extra-typings";
import { type CopyRow, listCopies } from "../../../additions/volumes/replication/copy_list.ts";
import { deleteCopyOperation } from "../../../additions/volumes/replication/operations.ts";
import { humanDuration } from "../../../lib/duration.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { alignTabs, kubectlTableTabStops } from "../../output/tab_writer.ts";
import { askForConfirmation, volumeNameOf } from "../../volumes/replica_prompts.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List what each node has of a replicated volume: its data, a standby copy, or data that was kept")
    .argument("[claim]", "Name of the claim or of its PersistentVolume (default: all volumes, including deleted ones)")
    .option("--delete <snapshot>", "Permanently delete kept data, or the copy of a volume that no longer exists")
    .option("--node <node>", "Only this node")
    .option("-y, --yes", "Do not ask for confirmation")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]).conflicts("delete"))
    .addHelpText("after", "\nExample:\n  wherry volume copies data-db-0 -n shop")
    .action(async (claim, { delete: snapshot, node, yes, output }) => {
      if (snapshot !== undefined && claim === undefined) throw new UsageError("--delete needs the name of a claim");
      const cluster = await connectVolumeCluster(cli);
      const volume = claim === undefined ? undefined : await volumeNameOf(cli, cluster.client, claim);
      const { copies: all, unreachable } = await listCopies(cluster, volume);
      const copies = all.filter((row) => node === undefined || row.node === node);
      for (const [name, cause] of unreachable)
        await cli.warn(`warning: cannot read the pool of node ${name}: ${cause}`);
      for (const { volume, node, problem } of copies)
        if (problem !== undefined)
          await cli.warn(`warning: node ${node} no longer holds volume ${volume}, but ${problem}`);
      if (output === "json")
        return cli.print(JSON.stringify({ copies, unreachableNodes: [...unreachable.keys()] }, null, 4));
      if (snapshot === undefined) return cli.print(copies.length === 0 ? "No copies found." : formatTable(copies));

      const [row, secondMatch] = copies.filter((each) => each.snapshot === snapshot);
      if (row === undefined) throw new Error(`found no snapshot "${snapshot}"; see "wherry volume copies ${claim}"`);
      if (secondMatch !== undefined) throw new UsageError(`several nodes have "${snapshot}": choose one with --node`);
      if (!yes) await cli.print(`This permanently deletes:\n${formatTable([row])}`);
      if (!yes && !(await askForConfirmation(cli))) return cli.print("Nothing was deleted.");
      await cluster.nodeRpc.call(row.node, deleteCopyOperation, { volume: row.volume, snapshot });
      await cli.print(`${snapshot} deleted from ${row.node}`);
    });
}

/** Formats one row per copy. The epoch is a counter that increases whenever the volume changes nodes. */
function formatTable(copies: readonly CopyRow[]): string {
  const rows = copies.map(({ volume, node, kind, epoch = "-", snapshot = "-", ageMs, path = "-" }) =>
    [volume, node, kind, epoch, ageMs === undefined ? "-" : humanDuration(ageMs), snapshot, path].join("\t"),
  );
  return alignTabs(["VOLUME\tNODE\tKIND\tEPOCH\tAGE\tSNAPSHOT\tPATH", ...rows].join("\n"), kubectlTableTabStops);
}
