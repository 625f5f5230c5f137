import { Command } from "@commander-js/extra-typings";
import { z } from "zod";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { accountsPath, describeEndedRun, describeUnknownRun } from "../../../wherry_api/access/routes.ts";
import { Summary } from "../../access/account_text.ts";
import type { Cli } from "../../cli.ts";
import { printable } from "../../output/table.ts";
import { didYouMean } from "../../suggestions.ts";

const Runs = z.array(z.object({ name: z.string(), namespace: z.string(), app: z.string().optional() })).default([]);
const Revocation = Summary.extend({ endedRuns: Runs, unknownRuns: Runs });

export function define(cli: Cli) {
  return new Command()
    .description(
      "End all access of a person or a job: links, passkeys, sessions, secrets, open streams and run containers",
    )
    .argument("<name>", "Name, as shown by wherry access list")
    .addHelpText("after", "\nExample:\n  wherry access revoke ada")
    .action(async (name) => {
      const { api } = await cli.session();
      const path = `${accountsPath}/${encodeURIComponent(name)}`;
      const response = await api.json({ method: "DELETE", path }).catch(async (error: unknown) => {
        if (!isNotFound(error)) throw error;
        const list = z.object({ items: z.array(Summary) }).parse(await api.json({ method: "GET", path: accountsPath }));
        const names = list.items.map((account) => account.name);
        throw new Error(printable(`nobody named "${name}" has access${didYouMean(name, names)}`));
      });
      const { name: revoked, access, lastUsedAt, endedRuns, unknownRuns } = Revocation.parse(response);
      await cli.print(`${revoked} no longer has access.`);
      for (const run of endedRuns) await cli.print(printable(`note: ${describeEndedRun(revoked, run)}`));
      for (const run of unknownRuns) await cli.warn(printable(`note: ${describeUnknownRun(revoked, run)}`));
      if (lastUsedAt === undefined) return;
      const deployed = access.flatMap(({ role, app }) => (role === "deploy" ? app : []));
      if (deployed.length > 0)
        await cli.warn(
          printable(
            `note: ${revoked} could read the variables of ${deployed.join(", ")}. Change its passwords if that matters`,
          ),
        );
      if (access.some(({ role }) => role === "admin"))
        await cli.warn(
          `note: an admin can copy the cluster's keys, which this does not replace. Git sources that ${revoked} added have stopped`,
        );
    });
}
