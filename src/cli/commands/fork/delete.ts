import { Command } from "@commander-js/extra-typings";
import { deleteFork } from "../../../apps/load/fork/client.ts";
import type { Cli } from "../../cli.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Permanently delete forks with their data, which skips the trash. Any other namespace is refused")
    .argument("<name...>", "Names of the forks")
    .addHelpText("after", "\nExamples:\n  wherry fork delete shop-test")
    .action(async (names) => {
      const { api } = await cli.session();
      for (const name of names) {
        await deleteFork({ api, clock: cli.env.clock }, name);
        await cli.print(`fork/${name} deleted`);
      }
    });
}
