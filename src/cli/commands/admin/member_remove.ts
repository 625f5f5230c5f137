import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { readMembers } from "../../status/members.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Permanently remove a member from the cluster. To add it back, join it again with an empty data directory",
    )
    .argument("<member>", "Member name or ID, as shown by wherry member list")
    .addHelpText("after", "\nExample:\n  wherry member remove node3")
    .action(async (member) => {
      const { api } = await cli.session();
      // Needed only for the advice below. If there is a problem, the removal request reports it.
      const known = await readMembers(api).catch(() => undefined);
      await api.json({ method: "DELETE", path: `/wherry/v1/members/${encodeURIComponent(member)}` });
      await cli.print(`member "${member}" removed`);
      const removed = known?.members.find(({ id, name }) => id === member || name === member);
      if (removed === undefined || removed.role === "witness") return;
      await cli.print(
        `Its pods keep running until you run wherry uninstall on that host.\nTo replace them on other nodes now, run: wherry delete node ${removed.name}`,
      );
    });
}
