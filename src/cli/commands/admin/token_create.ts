import { Command, Option } from "@commander-js/extra-typings";
import { isPrivateIpv4 } from "../../../lib/ipv4.ts";
import { joinRoles } from "../../../wherry_api/cluster/bootstrap_token.ts";
import { joinCommand } from "../../../wherry_api/cluster/join_command.ts";
import type { Cli } from "../../cli.ts";
import { ttlSecondsOf } from "../../flags.ts";
import { createJoinToken, joinServerOf } from "../../nodes/join_token.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a join token for adding a server, a witness or an agent to this cluster")
    .option("--ttl <duration>", "How long the token is valid, such as 30m, 24h or 7d", "24h")
    .addOption(
      new Option(
        "--role <role>",
        "Admit only this kind of node (default: any; such a token can obtain the cluster's keys)",
      ).choices(joinRoles),
    )
    .addOption(new Option("--description <text>", "Note on what the token is for").default("", "none"))
    .addHelpText(
      "after",
      "\nPrints the token on standard output, and the command for the new host on standard error.\n\nExamples:\n  wherry token create --role server --ttl 1h\n  wherry token create --role agent",
    )
    .action(async ({ ttl, description, role }) => {
      const ttlSeconds = ttlSecondsOf(ttl, "minute");
      const { api } = await cli.session();
      const token = await createJoinToken(api, { ttlSeconds, description, role });
      await cli.print(token);
      const { server, serverCount } = await joinServerOf(api);
      await cli.warn(
        `\nOn the new host, install Wherry and run as root:\n  ${joinCommand(role ?? "server", server, token)}`,
      );
      if (role !== "witness" && serverCount === 1 && !isPrivateIpv4(new URL(server).hostname))
        await cli.warn("If the hosts share a private network, put this server's address on it in --server.");
    });
}
