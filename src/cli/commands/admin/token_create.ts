import { Command, Option } from "@commander-js/extra-typings";
import { z } from "zod";
import type { ApiConnection } from "../../../client/rest/api_connection.ts";
import { isPrivateIpv4 } from "../../../lib/ipv4.ts";
import { joinRoles } from "../../../wherry_api/cluster/bootstrap_token.ts";
import { joinCommand } from "../../../wherry_api/cluster/join_command.ts";
import type { Cli } from "../../cli.ts";
import { ttlSecondsOf } from "../../flags.ts";

const TokenResponse = z.object({ token: z.string(), expiresAt: z.string() });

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
      const body = { ttlSeconds, description, role };
      const { token } = TokenResponse.parse(await api.json({ method: "POST", path: "/wherry/v1/tokens", body }));
      await cli.print(token);
      const urls = await serverUrls(api);
      // The kubeconfig's URL is the last resort, because it may be loopback or a tunnel.
      const server = urls.includes(api.server) ? api.server : (urls[0] ?? api.server);
      await cli.warn(
        `\nOn the new host, install Wherry and run as root:\n  ${joinCommand(role ?? "server", server, token)}`,
      );
      if (role !== "witness" && urls.length === 1 && !isPrivateIpv4(new URL(server).hostname))
        await cli.warn("If the hosts share a private network, put this server's address on it in --server.");
    });
}

const Members = z.object({
  members: z.array(z.object({ connected: z.boolean(), clientUrls: z.array(z.url()).default([]) })),
});

/** The URLs at which other nodes reach the connected servers. Empty if they cannot be read. */
async function serverUrls(api: ApiConnection): Promise<string[]> {
  const response = await api.json({ method: "GET", path: "/wherry/v1/members" }).catch(() => undefined);
  const members = Members.safeParse(response).data?.members ?? [];
  return members.flatMap(({ connected, clientUrls }) => (connected ? clientUrls.slice(0, 1) : []));
}
