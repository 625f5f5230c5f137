import { Command, Option } from "@commander-js/extra-typings";
import { readList } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import {
  bootstrapTokenNamespace,
  bootstrapTokenType,
  joinRoles,
  joinRolesOf,
  tokenField,
} from "../../../wherry_api/cluster/bootstrap_token.ts";
import type { Cli } from "../../cli.ts";
import { alignTabs, kubectlDescribeTabStops } from "../../output/tab_writer.ts";
import { printable } from "../../output/table.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the join tokens, without their secrets")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText("after", "\nExample:\n  wherry token list")
    .action(async ({ output }) => {
      const { api } = await cli.session();
      const selector = { fieldSelector: `type=${bootstrapTokenType}` };
      const tokens = (await readList(api, secretKind, bootstrapTokenNamespace, selector))
        .map((secret) => ({
          id: tokenField(secret, "token-id"),
          roles: joinRolesOf(secret),
          expiresAt: tokenField(secret, "expiration") || undefined,
          description: tokenField(secret, "description"),
        }))
        .filter(({ roles }) => roles.length > 0);
      if (output === "json") return cli.print(JSON.stringify({ tokens }, null, 2));
      if (tokens.length === 0) return cli.warn("No join tokens found.");
      const lines = tokens.map(({ id, roles, expiresAt = "never", description }) => {
        const expiry = Date.parse(expiresAt) <= cli.env.clock.now() ? `${expiresAt} (expired)` : expiresAt;
        const role = roles.length === joinRoles.length ? "any" : roles.join(",");
        return [id, role, expiry, description.replace(/\s+/g, " ")].map((cell) => printable(cell)).join("\t");
      });
      await cli.print(alignTabs(["ID\tROLE\tEXPIRES\tDESCRIPTION", ...lines].join("\n"), kubectlDescribeTabStops));
    });
}
