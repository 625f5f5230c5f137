import { Command, Option } from "@commander-js/extra-typings";
import { z } from "zod";
import { joinRoles } from "../../../wherry_api/cluster/bootstrap_token.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";

const TokenResponse = z.object({ token: z.string(), expiresAt: z.string() });
const secondsPerUnit: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600, d: 86_400 };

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
      "\nExamples:\n  wherry token create --role server --ttl 1h\n  wherry token create --role agent",
    )
    .action(async ({ ttl, description, role }) => {
      const [, count, unit] = /^(\d+)([smhd])$/.exec(ttl) ?? [];
      const ttlSeconds = Number(count) * (secondsPerUnit[unit ?? ""] ?? Number.NaN);
      if (!(ttlSeconds >= 60 && ttlSeconds <= 31_536_000))
        throw new UsageError(
          `--ttl ${JSON.stringify(ttl)} must be between one minute and 365 days, such as 30m, 24h or 7d`,
        );
      const { api } = await cli.session();
      const body = { ttlSeconds, description, role };
      const { token } = TokenResponse.parse(await api.json({ method: "POST", path: "/wherry/v1/tokens", body }));
      await cli.print(token);
    });
}
