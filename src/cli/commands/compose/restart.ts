import type { Project } from "../../../compose/project.ts";
import { checkStart } from "../../../deploy/start_check.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { Cli } from "../../cli.ts";
import { findServices } from "../../compose/containers.ts";
import { allowOption, explainingRejection } from "../../compose/hazards.ts";
import {
  isStopped,
  noteSharedPods,
  replacePods,
  resume,
  stopWorkloads,
  withProjectLock,
} from "../../compose/lifecycle.ts";
import { pinnedImages } from "../../compose/pinned_images.ts";
import { composeCommand, stopTimeoutOption } from "../../compose/project_flags.ts";
import { startInOrder } from "../../compose/readiness.ts";
import { findTarget } from "../../compose/target.ts";

export function define(cli: Cli) {
  return composeCommand("Replace the pods of services. Changes to the Compose file and newer images need up instead")
    .argument("[service...]", "Services to restart (default: all)")
    .option("--no-deps", "Do not restart services that depend on them with restart: true")
    .addOption(stopTimeoutOption)
    .addOption(allowOption)
    .addHelpText("after", "\nExample:\n  wherry compose restart web")
    .action(async (given, flags) => {
      const target = await findTarget(cli, flags);
      const wanted = flags.deps && target.definition ? withDependents(target.definition.whole, given) : given;
      const select = () => findServices(cli, target, wanted, { isLimitedToFile: true });
      await withProjectLock(cli, target, async (signal) => {
        let services = await select();
        const { api } = await cli.session();
        await explainingRejection(checkStart(api, target, services.selectedWorkloads, flags.allow));
        await noteSharedPods(cli, services);
        const images = await pinnedImages(cli, target, services.selectedWorkloads);
        if (flags.timeout !== undefined) {
          await stopWorkloads(cli, target, services.selectedWorkloads, flags.timeout);
          services = await select();
        }
        await startInOrder(cli, target, services.selectedWorkloads, async (workload) => {
          signal?.throwIfAborted();
          await replacePods(cli, workload, images);
          if (isStopped(workload)) await resume(cli, workload);
        });
      });
    });
}

function withDependents({ services }: Project, given: readonly string[]): string[] {
  const found = new Set(given);
  for (const name of found)
    for (const [other, service] of Object.entries(services))
      if (fieldOf(service, "depends_on", name, "restart") === true) found.add(other);
  return [...found];
}
