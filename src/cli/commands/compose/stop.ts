import type { Cli } from "../../cli.ts";
import { findServices } from "../../compose/containers.ts";
import { noteSharedPods, stopWorkloads } from "../../compose/lifecycle.ts";
import { composeCommand, stopTimeoutOption } from "../../compose/project_flags.ts";
import { findTarget } from "../../compose/target.ts";

export function define(cli: Cli) {
  return composeCommand("Stop services until the next start or up. Their pods are deleted, and their volumes stay")
    .argument("[service...]", "Services to stop (default: all)")
    .addOption(stopTimeoutOption)
    .addHelpText("after", "\nExample:\n  wherry compose stop worker")
    .action(async (wanted, flags) => {
      const target = await findTarget(cli, flags);
      const services = await findServices(cli, target, wanted, { isLimitedToFile: true });
      await noteSharedPods(cli, services);
      await stopWorkloads(cli, target, services.selectedWorkloads, flags.timeout);
    });
}
