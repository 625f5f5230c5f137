import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { openKubeconfig } from "../../kubeconfig/edit.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Print the current context")
    .addHelpText("after", "\nExample:\n  wherry config current-context")
    .action(async () => {
      const { file } = await openKubeconfig(cli);
      if (file["current-context"] === "") throw new Error("current-context is not set");
      await cli.print(file["current-context"]);
    });
}
