import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { dataDirOption, openRelayHost } from "./host.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      'Run a relay on ports 80 and 443 of this host, in the foreground. "wherry setup --role relay" installs it as a service',
    )
    .addOption(dataDirOption())
    .addHelpText("after", "\nExample:\n  wherry relay serve")
    .action(async ({ dataDir }) => (await openRelayHost(cli, dataDir)).serve());
}
