import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { openKubeconfig, saveKubeconfig } from "../../kubeconfig/edit.ts";
import { didYouMean } from "../../suggestions.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Rename a context in the kubeconfig")
    .argument("<name>", "Current name")
    .argument("<new-name>", "New name")
    .addHelpText("after", "\nExample:\n  wherry config rename-context wherry harbour")
    .action(async (name, newName) => {
      const kubeconfig = await openKubeconfig(cli);
      const { contexts, "current-context": current } = kubeconfig.file;
      const names = contexts.map((context) => context.name);
      if (!names.includes(name))
        throw new Error(
          `cannot rename the context "${name}", it's not in ${kubeconfig.path}${didYouMean(name, names)}`,
        );
      if (names.includes(newName))
        throw new Error(
          `cannot rename the context "${name}", the context "${newName}" already exists in ${kubeconfig.path}`,
        );
      await saveKubeconfig(cli, kubeconfig, {
        contexts: contexts.map((context) => (context.name === name ? { ...context, name: newName } : context)),
        "current-context": current === name ? newName : current,
      });
      await cli.print(`Context "${name}" renamed to "${newName}".`);
    });
}
