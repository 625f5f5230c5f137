import { Option } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { composeCommand } from "../../compose/project_flags.ts";

export function define(cli: Cli) {
  // `overridesShortF` frees -f for --format. In most Compose commands, -f means --file.
  return composeCommand("Print Wherry's version, without contacting the server", {}, { overridesShortF: true })
    .addOption(new Option("-f, --format <format>", "Output format").choices(["pretty", "json"]).default("pretty"))
    .option("--short", "Print only the version number")
    .addHelpText("after", "\nExample:\n  wherry compose version --short")
    .action(({ short, format }) => {
      const { version } = cli.env;
      if (short) return cli.print(version);
      return cli.print(format === "json" ? JSON.stringify({ version }) : `Wherry Compose version ${version}`);
    });
}
