import { Command } from "@commander-js/extra-typings";
import { composeServicesOf, selectForChange, selectionHelp } from "../../apps/selection.ts";
import type { Cli } from "../../cli.ts";
import { allowOption } from "../../compose/hazards.ts";
import { shutdownTimeoutOption } from "../../compose/project_flags.ts";
import { eventsOption } from "../../output/events.ts";
import { freshOption, restartServices } from "../compose/restart.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Replace the containers of an app or of one service, with the same images, settings and files")
    .argument("<app>", selectionHelp)
    .addOption(freshOption)
    .addOption(shutdownTimeoutOption)
    .addOption(allowOption)
    .addOption(eventsOption("restarted"))
    .addHelpText("after", "\nExamples:\n  wherry restart shop\n  wherry restart shop/worker")
    .action(async (argument, flags) => {
      const { target, names } = composeServicesOf(await selectForChange(cli, argument), (one) => [
        "rollout",
        "restart",
        one,
      ]);
      await restartServices(cli, target, names, flags);
    });
}
