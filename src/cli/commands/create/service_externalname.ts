import { Command } from "@commander-js/extra-typings";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { Cli } from "../../cli.ts";
import { collect, dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";
import { parseTcpPort } from "../../objects/service_ports.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create an ExternalName Service: a DNS alias for a host outside the cluster")
    .argument("<name>", "Name of the new object")
    .requiredOption("--external-name <host>", "External DNS name")
    .option("--tcp <port[:target]>", "Service port, and optionally the external port; may be repeated", collect)
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create service externalname db --external-name=db.example.com")
    .action(async (name, { externalName, tcp = [], ...flags }) => {
      const spec = {
        type: "ExternalName",
        externalName,
        selector: { app: name },
        ...(tcp.length === 0 ? {} : { ports: tcp.map(parseTcpPort) }),
      };
      await createObject(cli, serviceKind, { metadata: { name, labels: { app: name } }, spec }, flags);
    });
}
