import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { dataDirOption, openRelayHost } from "./host.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Set the cluster that this host's relay serves. A running relay disconnects the servers of any other cluster",
    )
    .argument("<key>", "The cluster's public key, in base64")
    .addOption(dataDirOption())
    .addHelpText(
      "after",
      "\nExample:\n  wherry relay trust MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=",
    )
    .action(async (key, { dataDir }) => {
      (await openRelayHost(cli, dataDir)).trust(key);
      await cli.print("The relay serves the cluster with this key.");
    });
}
