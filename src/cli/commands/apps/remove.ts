import { Command } from "@commander-js/extra-typings";
import { selectForChange, selectionHelp } from "../../apps/selection.ts";
import type { Cli } from "../../cli.ts";
import { allowOption } from "../../compose/hazards.ts";
import { removeApp } from "../../deploy/remove.ts";
import { eventsOption } from "../../output/events.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Remove an app or one service, after asking. Its volumes and variables stay for the next deploy")
    .argument("<app>", selectionHelp)
    .option("--volumes", "Also put the volumes into the trash, with the whole app's variables and releases")
    .option("-y, --yes", "Do not ask for confirmation")
    .addOption(allowOption)
    .addOption(eventsOption("removed"))
    .addHelpText(
      "after",
      '\nIf a Git source deploys the app, it is paused. With --volumes, it is removed, and "wherry undelete app NAME" brings everything back.\n\nExamples:\n  wherry remove shop\n  wherry remove shop --volumes',
    )
    .action(async (argument, flags) =>
      removeApp(cli, await selectForChange(cli, argument, { mayBeGone: flags.volumes }), flags),
    );
}
