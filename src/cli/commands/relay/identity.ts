import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { dataDirOption, openRelayHost } from "./host.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Print the public key and the version of this host's relay as JSON, and create the key if it is absent",
    )
    .addOption(dataDirOption())
    .addHelpText("after", "\nExample:\n  wherry relay identity")
    .action(async ({ dataDir }) => cli.print(JSON.stringify((await openRelayHost(cli, dataDir)).identity())));
}
