import { Command } from "@commander-js/extra-typings";
import { composeServicesOf, selectForChange, selectionHelp } from "../../apps/selection.ts";
import type { Cli } from "../../cli.ts";
import { allowOption } from "../../compose/hazards.ts";
import { startTimeoutMs } from "../../compose/readiness.ts";
import { eventsOption } from "../../output/events.ts";
import { startServices } from "../compose/start.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Start a stopped app, or one service and those that it depends on")
    .argument("<app>", selectionHelp)
    .option("--wait", "Wait until the services are running or healthy, for up to 5 minutes")
    .addOption(allowOption)
    .addOption(eventsOption("started"))
    .addHelpText("after", "\nExamples:\n  wherry start shop\n  wherry start shop/worker")
    .action(async (argument, flags) => {
      const { target, names } = composeServicesOf(await selectForChange(cli, argument), (one) => [
        "scale",
        one,
        "--replicas=1",
      ]);
      await startServices(cli, target, names, { ...flags, waitTimeout: startTimeoutMs / 1000 });
    });
}
