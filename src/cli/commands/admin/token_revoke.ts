import { Command } from "@commander-js/extra-typings";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { parseJoinToken } from "../../../wherry_api/cluster/bootstrap_token.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { revokeJoinToken } from "../../nodes/join_token.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Revoke a join token. Nodes that have already joined with it are not affected")
    .argument("<token>", "The token's ID, as shown by wherry token list, or the whole token")
    .addHelpText("after", "\nExample:\n  wherry token revoke 4k2x9q")
    .action(async (token) => {
      const id = parseJoinToken(token)?.id ?? token;
      // Do not echo the argument, because it may be a mistyped secret.
      if (!/^[a-z0-9]{6}$/.test(id))
        throw new UsageError(
          'the argument is neither a join token nor the six-character ID of one; see "wherry token list"',
        );
      const { api } = await cli.session();
      await revokeJoinToken(api, id).catch((error: unknown) => {
        if (!isNotFound(error)) throw error;
        throw new Error(`token "${id}" not found: it has expired or was revoked; see "wherry token list"`);
      });
      await cli.print(`token "${id}" revoked`);
    });
}
