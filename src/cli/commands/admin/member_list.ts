import { Command } from "@commander-js/extra-typings";
import { isConflict } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { alignTabs, kubectlDescribeTabStops } from "../../output/tab_writer.ts";
import { readAgents } from "../../status/agents.ts";
import { faultToleranceText, readMembers } from "../../status/members.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the cluster's members (servers and witnesses) and agents, and how many failures it tolerates")
    .option("-o, --output <format>", "Output format: json (default: a table)")
    .addHelpText("after", "\nExample:\n  wherry member list")
    .action(async ({ output }) => {
      if (output !== undefined && output !== "json")
        throw new UsageError(`--output "${output}" must be json; omit the flag to print a table`);
      const { api } = await cli.session();
      const agents = await readAgents(api);
      // With an external etcd, the cluster has no Raft members, so the request fails with 409. List only the agents in
      // that case.
      const membership = await readMembers(api).catch((error: unknown) => {
        if (agents.length > 0 && isConflict(error)) return undefined;
        throw error;
      });
      if (output === "json")
        return cli.print(JSON.stringify({ ...membership, ...(agents.length === 0 ? {} : { agents }) }, null, 2));
      const lines = (membership?.members ?? []).map(
        ({ name, id, role, isLeader, connected, peerAddresses, roundTripMs }) =>
          [
            name || "<not started>",
            id,
            isLeader ? `${role}, leader` : role,
            connected ? "connected" : "lost",
            roundTripMs === undefined ? "-" : `${roundTripMs.toFixed(1)} ms`,
            peerAddresses.join(","),
          ].join("\t"),
      );
      for (const { name, servers } of agents)
        lines.push([name, "-", "agent", servers.length > 0 ? "connected" : "lost", "-", "-"].join("\t"));
      await cli.print(
        alignTabs(["NAME\tID\tROLE\tSTATE\tROUND TRIP\tPEER ADDRESS", ...lines].join("\n"), kubectlDescribeTabStops),
      );
      if (membership !== undefined) await cli.print(`\n${faultToleranceText(membership)}`);
    });
}
