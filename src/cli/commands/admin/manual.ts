import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { manualPage } from "../../help/man_page.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Print the manual page in man format")
    .addHelpText("after", "\nExample:\n  wherry manual | man -l -")
    .action(async () => {
      await cli.env.terminal.write(manualPage(cli.env.version));
    });
}
