import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { openKubeconfig, saveKubeconfig } from "../../kubeconfig/edit.ts";
import { didYouMean } from "../../suggestions.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Delete a context from the kubeconfig, keeping its cluster and user entries")
    .argument("<name>", "Context name")
    .addHelpText("after", "\nExample:\n  wherry config delete-context harbour")
    .action(async (name) => {
      const opened = await openKubeconfig(cli);
      const { contexts, "current-context": current } = opened.file;
      const remaining = contexts.filter((context) => context.name !== name);
      if (remaining.length === contexts.length) {
        const names = contexts.map((context) => context.name);
        throw new Error(`cannot delete context ${name}, not in ${opened.path}${didYouMean(name, names)}`);
      }
      if (current === name)
        await cli.warn(
          'warning: this removed your active context, use "wherry config use-context" to select a different one',
        );
      await saveKubeconfig(cli, opened, { contexts: remaining });
      await cli.print(`deleted context ${name} from ${opened.path}`);
    });
}
