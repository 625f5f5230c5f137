import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { licenceNotices } from "../../notices.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Print the licences of Wherry and its bundled dependencies")
    .addHelpText("after", "\nExample:\n  wherry licenses | less")
    .action(async () => {
      const text =
        licenceNotices ?? "Wherry is running from source. Each package in node_modules includes its own licence.\n";
      await cli.env.terminal.write(text);
    });
}
