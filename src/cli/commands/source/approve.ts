import { Command } from "@commander-js/extra-typings";
import type { Approval } from "../../../apps/sources/definition/source.ts";
import type { Cli } from "../../cli.ts";
import { printableLines } from "../../output/printable_lines.ts";
import { callSourceApi, jsonOption, timeoutOption, waitAndReportSync } from "../../sources/source_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Confirm the hazards of a waiting commit, and apply it")
    .argument("<name>", "Name of the source")
    .argument("<commit>", "ID of the commit, or at least its first 7 characters")
    .option("--take-over", "Approve a commit of another user's source, which then runs with your rights")
    .addOption(timeoutOption)
    .addOption(jsonOption)
    .addHelpText(
      "after",
      "\nRead the hazards first, with wherry source show. The approval covers only those hazards, and only this commit.\n\nExamples:\n  wherry source approve shop 4f2a9c1",
    )
    .action(async (name, commit, flags) => {
      // A hazard is a risky change, such as data loss. A commit with hazards is not applied until a user approves them.
      const hazards = (await callSourceApi(cli, "GET", [name])).status.error?.hazards ?? [];
      const request: Approval = { commit, hazards: hazards.map(({ id }) => id), takeOver: flags.takeOver };
      const source = await callSourceApi(cli, "POST", [name, "approve"], request);
      for (const { message } of hazards) await cli.warn(printableLines(`approved: ${message}`));
      await waitAndReportSync(cli, source, flags);
    });
}
