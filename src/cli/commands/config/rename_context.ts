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
      const opened = await openKubeconfig(cli);
      const { contexts, "current-context": current } = opened.file;
      const names = contexts.map((context) => context.name);
      if (!names.includes(name))
        throw new Error(`cannot rename the context "${name}", it's not in ${opened.path}${didYouMean(name, names)}`);
      if (names.includes(newName))
        throw new Error(
          `cannot rename the context "${name}", the context "${newName}" already exists in ${opened.path}`,
        );
      await saveKubeconfig(cli, opened, {
        contexts: contexts.map((context) => (context.name === name ? { ...context, name: newName } : context)),
        "current-context": current === name ? newName : current,
      });
      await cli.print(`Context "${name}" renamed to "${newName}".`);
    });
}
