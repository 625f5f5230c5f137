import { Command } from "@commander-js/extra-typings";
import { objectName } from "../../../apps/compose/project/names.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { displayNameOf } from "../../../data/volumes/replication/groups.ts";
import {
  findAlreadyPromotedNode,
  finishPromotion,
  type PreparedPromotion,
  type PromotionChoice,
  preparePromotion,
  promote,
} from "../../../data/volumes/replication/promote.ts";
import { promoteApp } from "../../../data/volumes/replication/promote_app.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { isUnprotected, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { shortList } from "../../../wherry_api/cluster/survival.ts";
import { findApp } from "../../apps/find_app.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { askForConfirmation, volumeNameOf } from "../../volumes/replica_prompts.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Continue a replicated volume from its standby copy after its node is lost, together with the other volumes of its workload. Later writes are missing from the volume, but are kept on the old node",
    )
    .argument("[claim]", "Name of the claim or of its PersistentVolume")
    .option("--app <app>", "Promote every volume of this app whose node is lost, instead of one claim")
    .option("--to <node>", "Node whose copy is used (default: the standby)")
    .option("--snapshot <name>", 'Continue from data that is kept on that node, as listed by "wherry volume copies"')
    .option("--allow-mixed", "Go on although the workload's volumes would be from different instants")
    .option("-y, --yes", "Do not ask for confirmation")
    .addHelpText("after", "\nExamples:\n  wherry volume promote --app shop\n  wherry volume promote data-db-0 -n shop")
    .action(async (claim, { app, to, snapshot, allowMixed, yes }) => {
      if (app !== undefined && (claim ?? snapshot) !== undefined)
        throw new UsageError("--app chooses the volumes and their copies, so it takes no claim and no --snapshot");
      if (app !== undefined) return promoteVolumesOfApp(cli, app, { to, allowMixed }, yes);
      if (claim === undefined) throw new UsageError("name a claim, or an app with --app");
      if (snapshot !== undefined && to === undefined)
        throw new UsageError("--snapshot needs --to, to name the node that has the snapshot");
      const cluster = await connectVolumeCluster(cli);
      const name = await volumeNameOf(cli, cluster.client, claim);
      const volume = await cluster.client.get(persistentVolumeKind, { name });
      const released = await finishPromotion(cluster, volume, { to, snapshot, allowMixed });
      for (const item of released) await cli.warn(describeLeftBehind(item));
      const promotedNode =
        released.length > 0
          ? replicaRecordOf(volume)?.holder
          : await findAlreadyPromotedNode(cluster, volume, { to, snapshot });
      if (promotedNode !== undefined)
        return cli.print(`persistentvolume/${name} was already promoted on ${promotedNode}`);
      const onProgress = (message: string) => void cli.print(message);
      const promotion = await preparePromotion(cluster, volume, { to, snapshot, allowMixed, onProgress });
      await cli.print(describeConsequences(promotion, cluster.clock.now()).join("\n"));
      if (!yes && !(await askForConfirmation(cli))) return cli.print("Nothing was changed.");
      await promote(cluster, promotion, { onProgress });
      for (const member of promotion.members)
        await cli.print(`persistentvolume/${member.name} promoted on ${promotion.node}`);
      for (const item of promotion.dataLeftBehind) await cli.warn(describeLeftBehind(item));
    });
}

async function promoteVolumesOfApp(cli: Cli, name: string, choice: PromotionChoice, yes: boolean | undefined) {
  const { id } = await findApp(cli, name);
  const cluster = await connectVolumeCluster(cli);
  const confirm = async (promotions: readonly PreparedPromotion[]) => {
    await cli.print(describeAppPromotion(promotions, cluster.clock.now()).join("\n"));
    return yes ?? askForConfirmation(cli);
  };
  const onProgress = (message: string) => void cli.print(message);
  const promotions = await promoteApp(cluster, id.namespace, objectName(id.name), { ...choice, confirm, onProgress });
  if (promotions.length === 0) return cli.print("Nothing was changed.");
  await cli.print(`${id.name} continues on ${shortList([...new Set(promotions.map(({ node }) => node))])}`);
  for (const item of promotions.flatMap(({ dataLeftBehind }) => dataLeftBehind))
    await cli.warn(describeLeftBehind(item));
}

function describeAppPromotion(promotions: readonly PreparedPromotion[], nowMs: number): string[] {
  const lines = promotions.flatMap(({ members, node }) =>
    members.map((member) => `${displayNameOf(member)}: ${describeSource(member, node, nowMs)}`),
  );
  if (promotions.length > 1) lines.push("The volumes of different services can be from different instants.");
  lines.push("If the lost server returns, its data is kept.");
  return [...lines, ...new Set(promotions.flatMap(describeRisks))];
}

function describeLeftBehind({ kind, title, node, path, volume, claim, namespace }: Item): string {
  if (kind === "image-volume")
    return `note: ${title} is replaced by an empty volume. Its files stay in ${path} on ${node}, as pv/${volume?.metadata.name}`;
  if (claim === undefined) return `warning: the pods start without the files of ${title} on ${node}`;
  return `warning: the pods cannot start yet, because ${title} is on ${node}. Restore it from a backup. To start empty instead, run "wherry delete pvc ${claim.metadata.name} -n ${namespace}", and deploy again`;
}

/**
 * Describes the data that a volume will have after the promotion. `source.kind` says where the data comes from: a
 * writable volume that the node already has ("data"), the node's standby copy ("copy"), or a snapshot. `source.epoch`
 * is a counter that increases whenever the volume moves to another node.
 */
function describeSource({ source }: PreparedPromotion["members"][number], node: string, nowMs: number): string {
  if (source.kind === "data")
    return `The volume continues from the data that ${node} held in epoch ${source.epoch ?? "unknown"}.`;
  const [sourceText, ageMs] =
    source.kind === "copy" ? ["copy", source.ageMs] : [`snapshot ${source.snapshot}`, nowMs - source.createdAtMs];
  return `The ${sourceText} on ${node} is ${humanDuration(ageMs)} old. Later writes will be missing from the volume.`;
}

function describeConsequences(promotion: PreparedPromotion, nowMs: number): string[] {
  const { volume, node, members, inconsistencyWarning } = promotion;
  const otherVolumeNames = members.slice(1).map(displayNameOf).join(", ");
  const lines = [
    ...(inconsistencyWarning === undefined
      ? members.slice(0, 1).map((member) => describeSource(member, node, nowMs))
      : members.map((member) => `${displayNameOf(member)}: ${describeSource(member, node, nowMs)}`)),
    `Other data is not overwritten. "wherry volume copies ${volume}" lists it once its node is running.`,
    "Pods that use the replaced data are deleted.",
  ];
  if (inconsistencyWarning === undefined && otherVolumeNames !== "")
    lines.push(`Also promoting ${otherVolumeNames} from the same instant, which the same workload uses.`);
  return [...lines, ...describeRisks(promotion)];
}

function describeRisks({ record, node, members, inconsistencyWarning, isHolderReachable }: PreparedPromotion) {
  // If `armed` is true, the holder stops writing by itself when its lease expires.
  const { holder, armed, state, reason } = record;
  const lines: string[] = [];
  if (inconsistencyWarning !== undefined)
    lines.push(`Warning: ${inconsistencyWarning}. Check the application's data afterwards.`);
  if (members.some(({ volume }) => isUnprotected(volume)))
    lines.push(`Warning: the app was unprotected, so ${node} may lack writes that users have seen confirmed.`);
  // `holdOf` returns the unfinished operation, if any, that keeps the volume's pods stopped.
  if (node !== holder && members.some((member) => holdOf(member.volume)?.operation === "rollback"))
    lines.push("The unfinished rollback is cancelled.");
  if (state === "Behind" && reason !== undefined) lines.push(`The volume is Behind: ${reason}`);
  if (state === "Conflict" && reason !== undefined) lines.push(`The copies disagree: ${reason}.`);
  if (!isHolderReachable && !armed)
    lines.push(`Make sure that ${holder} is off. If it is only cut off, its pods keep writing to their own copy.`);
  return lines;
}
