import { Command } from "@commander-js/extra-typings";
import { takeInventory } from "../../../cluster/inventory/inventory.ts";
import { readInventoryInput } from "../../../data/volumes/groups/read_inventory.ts";
import { readNonHolderCopies } from "../../../data/volumes/listing/replication_lag.ts";
import { snapshotsOn } from "../../../data/volumes/pool/snapshots.ts";
import { describeError } from "../../../env/log.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { isReplicated, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import type { Cli } from "../../cli.ts";
import { readAgents } from "../../status/agents.ts";
import { readMembers } from "../../status/members.ts";
import { removalWarnings } from "../../volumes/removal_warnings.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      'Permanently remove a member or an agent from the cluster. To add it back, run "wherry uninstall --keep-program" on its host, and join it again',
    )
    .argument("<member>", "Member name or ID, as shown by wherry member list")
    .addHelpText("after", "\nExample:\n  wherry member remove node3")
    .action(async (member) => {
      const { api } = await cli.session();
      // The member list is only needed for the advice printed below. Ignore errors here: if the API is unavailable, the
      // DELETE request fails and reports that.
      const membership = await readMembers(api).catch(() => undefined);
      const target =
        (membership?.hasQuorum === false ? [] : await readAgents(api))
          .map(({ name }) => ({ name, role: "agent" }))
          .find(({ name }) => name === member) ??
        membership?.members.find(({ id, name }) => id === member || name === member);
      // List the node's volumes before removing it, because this command may be connected to the server being removed.
      const warning =
        target?.role === "witness" || membership?.hasQuorum === false
          ? undefined
          : await volumeWarning(cli, target?.name ?? member);
      await api.json({ method: "DELETE", path: `/wherry/v1/members/${encodeURIComponent(member)}` });
      await cli.print(`member "${member}" removed`);
      if (warning !== undefined) await cli.warn(warning);
      if (target === undefined || target.role === "witness") return;
      await cli.print(
        `Its pods keep running until you run wherry uninstall on that host.\nTo replace them on other nodes now, run: wherry delete node ${target.name}`,
      );
    });
}

/** Returns a warning that lists the volume data lost by removing `node`, or undefined if no data would be lost. */
async function volumeWarning(cli: Cli, node: string): Promise<string | undefined> {
  try {
    const cluster = await connectVolumeCluster(cli);
    const input = await readInventoryInput(cluster.client);
    // The "holder" of a replicated volume is the node that serves it.
    const volumesOnNode = (input.volumes ?? []).filter((volume) => replicaRecordOf(volume)?.holder === node);
    const nodes = volumesOnNode.length === 0 ? [] : (await cluster.client.list(nodeKind)).items;
    const otherNodes = nodes.map(({ metadata }) => metadata.name).filter((name) => name !== node);
    // Lists the replicas on another node. `ageMs` is set only if that node has a consistent set of snapshots, taken of
    // all the workload's volumes at one instant. Otherwise, fall back to `ownAgeMs`, the age of this volume's newest
    // snapshot.
    const replicasOn = async (other: string) =>
      ((await readNonHolderCopies(cluster, other, otherNodes, volumesOnNode)) ?? []).flatMap(
        ({ volume, ageMs, ownAgeMs }) =>
          ownAgeMs === undefined
            ? []
            : [{ node: other, volume, ageMs: ageMs ?? ownAgeMs, mayBeInconsistent: ageMs === undefined }],
      );
    const replicas = (await Promise.all(otherNodes.map(replicasOn))).flat();
    const replicated = (input.volumes ?? []).filter(isReplicated).map(({ metadata }) => metadata.name);
    const snapshots = await Promise.all(
      replicated.map(async (volume) => (await snapshotsOn(cluster, node, volume)).map((one) => ({ ...one, volume }))),
    ).catch(() => undefined);
    const warnings = removalWarnings(takeInventory(input), node, replicas, snapshots?.flat());
    if (snapshots === undefined)
      warnings.push(
        `Warning: ${node} cannot be asked for its snapshots and kept data. Any that it has stay only in its pool.`,
      );
    return warnings.join("\n") || undefined;
  } catch (error) {
    return `Warning: cannot list the local volumes on ${node}: ${describeError(error)}. Check "wherry get pv" before you run wherry uninstall there.`;
  }
}
