import { Command } from "@commander-js/extra-typings";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, outputOption, parseInteger, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";
import { parseTcpPort } from "../../objects/service_ports.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a NodePort Service, reachable on every node, for pods labelled app=NAME")
    .argument("<name>", "Name of the new object")
    .option(
      "--tcp <port[:target]>",
      "Service port, and optionally the target port on the pods; may be repeated",
      collect,
    )
    .option("--node-port <port>", "Port to open on every node (default: a free port)", parseInteger)
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create service nodeport web --tcp=80 --node-port=30080")
    .action(async (name, { tcp = [], nodePort, ...flags }) => {
      if (tcp.length === 0) throw new UsageError("at least one tcp port specifier must be provided");
      const ports = tcp.map((port) => ({ ...parseTcpPort(port), ...(nodePort === undefined ? {} : { nodePort }) }));
      const spec = { type: "NodePort", selector: { app: name }, ports };
      await createObject(cli, serviceKind, { metadata: { name, labels: { app: name } }, spec }, flags);
    });
}
