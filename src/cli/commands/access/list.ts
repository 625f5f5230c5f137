import { Command, Option } from "@commander-js/extra-typings";
import { z } from "zod";
import { ageOf } from "../../../lib/duration.ts";
import { accountsPath } from "../../../wherry_api/access/routes.ts";
import { accessText, Summary } from "../../access/account_text.ts";
import type { Cli } from "../../cli.ts";
import { alignTabs, kubectlDescribeTabStops } from "../../output/tab_writer.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the invited people and jobs, what each may do, and when they last did")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText("after", "\nExample:\n  wherry access list")
    .action(async ({ output }) => {
      const { api } = await cli.session();
      const { items } = z
        .object({ items: z.array(Summary) })
        .parse(await api.json({ method: "GET", path: accountsPath }));
      if (output === "json") return cli.print(JSON.stringify({ items }, null, 2));
      if (items.length === 0) return cli.warn("Nobody is invited. Try: wherry invite NAME --app APP --role view");
      const lines = items.map((account) => {
        const { name, isJob, lastUsedAt } = account;
        const lastUse = lastUsedAt === undefined ? "never" : `${ageOf(lastUsedAt, cli.env.clock.now())} ago`;
        return [name, isJob ? "job" : "person", accessText(account), lastUse, stateOf(account)].join("\t");
      });
      await cli.print(alignTabs(["NAME\tTYPE\tMAY\tLAST USED\tSTATE", ...lines].join("\n"), kubectlDescribeTabStops));
    });
}

function stateOf({ passkeys, tokens, linkExpiresAt }: z.infer<typeof Summary>): string {
  if (passkeys + tokens > 0) return linkExpiresAt === undefined ? "active" : "active, with an unused link";
  return linkExpiresAt === undefined ? "expired" : "invited";
}
