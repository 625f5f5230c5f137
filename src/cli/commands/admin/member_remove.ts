import { Command } from "@commander-js/extra-typings";
import { readList } from "../../../client/rest/object.ts";
import { localVolumes } from "../../../diagnosis/local_volumes.ts";
import { describeError } from "../../../env/log.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import type { Cli } from "../../cli.ts";
import { printable } from "../../output/table.ts";
import { readAgents } from "../../status/agents.ts";
import { readMembers } from "../../status/members.ts";
import { removalWarnings } from "../../volumes/removal_warnings.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Permanently remove a member or an agent from the cluster. To add it back, join it again with an empty data directory",
    )
    .argument("<member>", "Member name or ID, as shown by wherry member list")
    .addHelpText("after", "\nExample:\n  wherry member remove node3")
    .action(async (member) => {
      const { api } = await cli.session();
      // Needed only for the advice below. If there is a problem, the removal request reports it.
      const known = await readMembers(api).catch(() => undefined);
      const removed =
        known?.members.find(({ id, name }) => id === member || name === member) ??
        (await readAgents(api)).map(({ name }) => ({ name, role: "agent" })).find(({ name }) => name === member);
      // Read before the removal, because the removed server may be the one that serves this command.
      const warning =
        removed?.role === "witness" || known?.hasQuorum === false
          ? undefined
          : await volumeWarning(cli, removed?.name ?? member);
      await api.json({ method: "DELETE", path: `/wherry/v1/members/${encodeURIComponent(member)}` });
      await cli.print(`member "${member}" removed`);
      if (warning !== undefined) await cli.warn(warning);
      if (removed === undefined || removed.role === "witness") return;
      await cli.print(
        `Its pods keep running until you run wherry uninstall on that host.\nTo replace them on other nodes now, run: wherry delete node ${removed.name}`,
      );
    });
}

/** Lists the local volumes that the cluster loses with this node. Undefined if there are none. */
async function volumeWarning(cli: Cli, node: string): Promise<string | undefined> {
  const { api } = await cli.session();
  try {
    const volumes = await readList(api, persistentVolumeKind, undefined);
    const all = localVolumes(volumes);
    const lines = all
      .filter(({ nodeNames }) => nodeNames.includes(node))
      .map(({ name, claim, size = "unknown size", path }) => {
        const owner = claim === undefined ? `${name} (no claim)` : `${claim.namespace}/${claim.name}`;
        return printable(`  ${owner}  ${size}  ${path}`);
      });
    const replicated = removalWarnings(volumes, node, cli.env.clock.now());
    if (lines.length === 0) return replicated.length === 0 ? undefined : replicated.join("\n");
    return [
      `Warning: the cluster loses these local volumes, because their data is only on ${node} (claim, size, path):`,
      ...lines,
      "Pods that use them cannot run on other nodes. Copy the data that you need before you run wherry uninstall there.",
      ...replicated,
    ].join("\n");
  } catch (error) {
    return `Warning: cannot list the local volumes on ${node}: ${describeError(error)}. Check "wherry get pv" before you run wherry uninstall there.`;
  }
}
