import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { openKubeconfig, saveKubeconfig } from "../../kubeconfig/edit.ts";
import { didYouMean } from "../../suggestions.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Switch to another context (a cluster, user and namespace)")
    .argument("<name>", "Context name")
    .addHelpText("after", "\nExample:\n  wherry config use-context harbour")
    .action(async (name) => {
      const opened = await openKubeconfig(cli);
      const names = opened.file.contexts.map((context) => context.name);
      if (!names.includes(name))
        throw new Error(`no context exists with the name: "${name}"${didYouMean(name, names)}`);
      await saveKubeconfig(cli, opened, { "current-context": name });
      await cli.print(`Switched to context "${name}".`);
    });
}
