import { Command, Option } from "@commander-js/extra-typings";
import { findLocalNode } from "../../../cluster/installation/local_node.ts";
import type { Cli } from "../../cli.ts";
import { localNodeName } from "../../client/local_node_name.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Print the Docker endpoint of the node on this host. The other image commands run this over SSH")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText("after", '\nExample:\n  docker --host "$(wherry images endpoint)" image ls')
    .action(async ({ output }) => {
      const { dockerHost, settings } = await findLocalNode(cli.env);
      if (output === undefined) return cli.print(dockerHost);
      const nodeName = settings["node-name"] ?? (await localNodeName(cli).catch(() => undefined));
      await cli.print(JSON.stringify({ dockerHost, nodeName }, null, 4));
    });
}
