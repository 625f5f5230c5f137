import type { Cli } from "../../cli.ts";
import { allowOption } from "../../compose/hazards.ts";
import { composeCommand, shutdownTimeoutOption } from "../../compose/project_flags.ts";
import { takeDown } from "../../compose/take_down.ts";
import { findTarget } from "../../compose/target.ts";

const unsupportedFlags = {
  "--rmi <type>": "images are shared by the cluster. To remove unused ones, use wherry images prune",
};

export function define(cli: Cli) {
  return composeCommand("Remove a project's services. Its volumes and its namespace stay", unsupportedFlags)
    .argument("[service...]", "Services to remove (default: all)")
    .option(
      "-v, --volumes",
      "Also delete the volumes, except external ones and those of bind mounts. Local and replicated volumes go to the trash; others, such as CSI volumes, do not",
    )
    .option(
      "--remove-orphans",
      "Also remove services that are no longer in the Compose file, and stop the containers of run",
    )
    .addOption(shutdownTimeoutOption)
    .addOption(allowOption)
    .option("--dry-run", "Print what would be removed, and change nothing")
    .addHelpText("after", "\nExamples:\n  wherry compose down\n  wherry compose -p shop down -v")
    .action(async (services, flags) => {
      const { volumes, removeOrphans: removesOrphans, timeout: graceSeconds, dryRun: isDryRun, allow } = flags;
      await takeDown(cli, await findTarget(cli, flags), {
        services,
        removesVolumes: volumes,
        removesOrphans,
        graceSeconds,
        isDryRun,
        allow,
      });
    });
}
