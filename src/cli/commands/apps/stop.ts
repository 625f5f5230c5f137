import { Command } from "@commander-js/extra-typings";
import { composeServicesOf, selectForChange, selectionHelp } from "../../apps/selection.ts";
import type { Cli } from "../../cli.ts";
import { allowOption } from "../../compose/hazards.ts";
import { shutdownTimeoutOption } from "../../compose/project_flags.ts";
import { eventsOption } from "../../output/events.ts";
import { stopServices } from "../compose/stop.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Stop an app or one service until its next start or deploy. Volumes and variables stay")
    .argument("<app>", selectionHelp)
    .addOption(shutdownTimeoutOption)
    .addOption(allowOption)
    .addOption(eventsOption("stopped"))
    .addHelpText("after", "\nExamples:\n  wherry stop shop\n  wherry stop shop/worker")
    .action(async (argument, flags) => {
      const { target, names } = composeServicesOf(await selectForChange(cli, argument), (one) => [
        "scale",
        one,
        "--replicas=0",
      ]);
      await stopServices(cli, target, names, flags);
    });
}
