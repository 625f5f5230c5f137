import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { type NamedContext, openKubeconfig, saveKubeconfig } from "../../kubeconfig/edit.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create or modify a context in the kubeconfig; --namespace sets its default namespace")
    .argument("[name]", "Context name")
    .option("--current", "Modify the current context")
    .option("--cluster <name>", "Cluster entry in the kubeconfig")
    .option("--user <name>", "User entry in the kubeconfig")
    .addHelpText("after", "\nExample:\n  wherry config set-context --current --namespace=harbour")
    .action(async (nameArgument, { current, cluster, user }) => {
      if (nameArgument && current === true)
        throw new UsageError("you cannot specify both a context name and --current");
      if (!nameArgument && current !== true)
        throw new UsageError("you must specify a non-empty context name or --current");
      const kubeconfig = await openKubeconfig(cli);
      const name = nameArgument || kubeconfig.file["current-context"];
      if (name === "") throw new Error("no current context is set");
      const before = kubeconfig.file.contexts.find((context) => context.name === name);
      const namespace = cli.flags.hasEmptyNamespace ? undefined : (cli.flags.namespace ?? before?.context.namespace);
      const { namespace: _, ...otherFields } = before?.context ?? { cluster: "", user: "" };
      const after: NamedContext = {
        ...before,
        name,
        context: {
          ...otherFields,
          ...(cluster === undefined ? {} : { cluster }),
          ...(user === undefined ? {} : { user }),
          ...(namespace ? { namespace } : {}),
        },
      };
      await saveKubeconfig(cli, kubeconfig, {
        contexts: [...kubeconfig.file.contexts.filter((context) => context !== before), after],
      });
      await cli.print(`Context "${name}" ${before === undefined ? "created" : "modified"}.`);
    });
}
