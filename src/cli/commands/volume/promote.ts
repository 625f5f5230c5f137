import { Command } from "@commander-js/extra-typings";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { type Promotion, preparePromotion, promote } from "../../../volumes/replication/promote.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { isConfirmed, volumeNameOf } from "../../volumes/replica_prompts.ts";
import { volumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Continue a replicated volume from its standby copy after its node is lost. Later writes are missing from the volume, but are kept on the old node",
    )
    .argument("<claim>", "Name of the claim or of its PersistentVolume")
    .option("--to <node>", "Node whose copy is used (default: the standby)")
    .option("--snapshot <name>", 'Continue from data that is kept on that node, as listed by "wherry volume copies"')
    .option("-y, --yes", "Do not ask for confirmation")
    .addHelpText("after", "\nExample:\n  wherry volume promote data-db-0 -n shop")
    .action(async (claim, { to, snapshot, yes }) => {
      if (snapshot !== undefined && to === undefined)
        throw new UsageError("--snapshot needs --to, to name the node that has the snapshot");
      const cluster = await volumeCluster(cli);
      const name = await volumeNameOf(cli, cluster.client, claim);
      const volume = await cluster.client.get(persistentVolumeKind, { name });
      const promotion = await preparePromotion(cluster, volume, { to, snapshot });
      await cli.print(consequences(promotion).join("\n"));
      if (!yes && !(await isConfirmed(cli))) return cli.print("Nothing was changed.");
      await promote(cluster, promotion, { onProgress: (message) => void cli.print(message) });
      await cli.print(`persistentvolume/${name} promoted on ${promotion.node}`);
    });
}

function consequences({ volume, record, node, source, holderResponds }: Promotion): string[] {
  const { holder, armed, state, reason } = record;
  const lines = [
    source.kind === "data"
      ? `The volume continues from the data that ${node} held in epoch ${source.epoch ?? "unknown"}.`
      : `The ${source.kind === "copy" ? "copy" : `snapshot ${source.snapshot}`} on ${node} is ${humanDuration(source.ageMs)} old. Later writes will be missing from the volume.`,
    `Other data is not overwritten. "wherry volume copies ${volume}" lists it once its node is running.`,
    "Pods that use the replaced data are deleted.",
  ];
  if (state === "Behind" && reason !== undefined) lines.push(`The volume is Behind: ${reason}`);
  if (!holderResponds && !armed)
    lines.push(`Make sure that ${holder} is off. If it is only cut off, its pods keep writing to their own copy.`);
  return lines;
}
