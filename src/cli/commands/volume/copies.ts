import { Command, Option } from "@commander-js/extra-typings";
import { objectName } from "../../../apps/compose/project/names.ts";
import type { VolumeCluster } from "../../../data/volumes/cluster.ts";
import { type CopyRow, keptByLastFailover, listCopies } from "../../../data/volumes/replication/copy_list.ts";
import type { GroupMember } from "../../../data/volumes/replication/groups.ts";
import { deleteCopyOperation } from "../../../data/volumes/replication/operations.ts";
import { replicatedVolumesOf } from "../../../data/volumes/replication/promote_app.ts";
import { readReplicaGroup } from "../../../data/volumes/replication/read_group.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { findApp } from "../../apps/find_app.ts";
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
    .addOption(
      new Option(
        "--delete-kept",
        "Permanently delete all kept data of the claim and of the volumes that are used with it",
      ).conflicts(["delete", "output"]),
    )
    .option("--newest", 'With --delete-kept, only the data of the last failover, which "wherry fork --kept" uses')
    .option("--app <app>", "All volumes of this app, instead of one claim")
    .option("--node <node>", "Only this node")
    .option("-y, --yes", "Do not ask for confirmation")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]).conflicts("delete"))
    .addHelpText("after", "\nExample:\n  wherry volume copies data-db-0 -n shop")
    .action(async (claim, { app, delete: snapshot, deleteKept, newest, node, yes, output }) => {
      if (snapshot !== undefined && claim === undefined) throw new UsageError("--delete needs the name of a claim");
      if (app !== undefined && claim !== undefined) throw new UsageError("name a claim or --app, but not both");
      if (deleteKept && (claim ?? app) === undefined)
        throw new UsageError("--delete-kept needs the name of a claim, or --app");
      if (newest && !deleteKept) throw new UsageError("--newest needs --delete-kept");
      const cluster = await connectVolumeCluster(cli);
      const id = app === undefined ? undefined : (await findApp(cli, app)).id;
      const ofApp = id && (await replicatedVolumesOf(cluster, id.namespace, objectName(id.name)));
      if (deleteKept && ofApp) return deleteKeptData(cli, cluster, ofApp, { node, newest, yes });
      const volume = claim === undefined ? undefined : await volumeNameOf(cli, cluster.client, claim);
      if (deleteKept && volume !== undefined)
        return deleteKeptData(cli, cluster, await groupOf(cluster, volume), { node, newest, yes });
      const { copies: all, unreachable } = await listCopies(cluster, volume);
      const copies = all
        .filter((row) => node === undefined || row.node === node)
        .filter((row) => ofApp === undefined || ofApp.some(({ name }) => name === row.volume));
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

async function groupOf({ client }: VolumeCluster, name: string): Promise<readonly GroupMember[]> {
  const { members } = await readReplicaGroup(client, await client.get(persistentVolumeKind, { name }));
  if (members.length === 0) throw new Error(`volume ${name} is not a replicated volume, so it has no kept data`);
  return members;
}

async function deleteKeptData(
  cli: Cli,
  cluster: VolumeCluster,
  members: readonly GroupMember[],
  { node, newest, yes }: { readonly node: string | undefined } & Record<"newest" | "yes", boolean | undefined>,
): Promise<void> {
  const rows: CopyRow[] = [];
  const unreachableNodes = new Set<string>();
  for (const { name, record } of members) {
    const { copies, unreachable } = await listCopies(cluster, name);
    if (record.state === "Conflict" || !copies.some((row) => row.kind === "data" && row.node === record.holder))
      throw new Error(
        `nothing was deleted, because the kept data may be the last good copy: volume ${name} is not usable on node ${record.holder}. Recover it first, or delete one snapshot with --delete`,
      );
    const kept = newest ? keptByLastFailover(copies) : copies.filter(({ kind }) => kind === "kept");
    rows.push(...kept.filter((row) => (node ?? row.node) === row.node));
    for (const other of unreachable.keys()) unreachableNodes.add(other);
  }
  for (const other of unreachableNodes) await cli.warn(`warning: node ${other} does not respond, and keeps its data`);
  if (rows.length === 0) return cli.print("No kept data found.");
  if (!yes) await cli.print(`This permanently deletes:\n${formatTable(rows)}`);
  if (!yes && !(await askForConfirmation(cli))) return cli.print("Nothing was deleted.");
  for (const { node, volume, snapshot = "" } of rows) {
    await cluster.nodeRpc.call(node, deleteCopyOperation, { volume, snapshot });
    await cli.print(`${snapshot} of ${volume} deleted from ${node}`);
  }
}

/** Formats one row per copy. The epoch is a counter that increases whenever the volume changes nodes. */
function formatTable(copies: readonly CopyRow[]): string {
  const rows = copies.map(({ volume, node, kind, epoch = "-", snapshot = "-", ageMs, path = "-" }) =>
    [volume, node, kind, epoch, ageMs === undefined ? "-" : humanDuration(ageMs), snapshot, path].join("\t"),
  );
  return alignTabs(["VOLUME\tNODE\tKIND\tEPOCH\tAGE\tSNAPSHOT\tPATH", ...rows].join("\n"), kubectlTableTabStops);
}
