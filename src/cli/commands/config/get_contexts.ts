import { Command, Option } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { normalizeKubeconfig, openKubeconfig } from "../../kubeconfig/edit.ts";
import { alignTabs, kubectlTableTabStops } from "../../output/tab_writer.ts";
import { didYouMean } from "../../suggestions.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the contexts in the kubeconfig, with their cluster, user and namespace")
    .argument("[name]", "Show only this context")
    .option("--no-headers", "Do not print column headers")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["name"] as const))
    .addHelpText("after", "\nExample:\n  wherry config get-contexts")
    .action(async (requestedName, { headers, output }) => {
      const file = normalizeKubeconfig((await openKubeconfig(cli)).file);
      const shown = file.contexts.filter(({ name }) => requestedName === undefined || name === requestedName);
      if (output === "name") for (const { name } of shown) await cli.print(name);
      else {
        const rows = shown.map(({ name, context: { cluster, user, namespace = "" } }) => [
          name === file["current-context"] ? "*" : "",
          name,
          cluster,
          user,
          namespace,
        ]);
        if (headers) rows.unshift(["CURRENT", "NAME", "CLUSTER", "AUTHINFO", "NAMESPACE"]);
        if (rows.length > 0)
          await cli.print(alignTabs(rows.map((row) => row.join("\t")).join("\n"), kubectlTableTabStops));
      }
      if (requestedName !== undefined && shown.length === 0) {
        const names = file.contexts.map(({ name }) => name);
        throw new Error(`context ${requestedName} not found${didYouMean(requestedName, names)}`);
      }
    });
}
