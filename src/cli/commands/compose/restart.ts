import type { Project } from "../../../compose/project.ts";
import type { Cli } from "../../cli.ts";
import { findServices, listContainers, specOf } from "../../compose/containers.ts";
import { isStopped, noteSharedPods, replacePods, resume, stopWorkloads, workloadOf } from "../../compose/lifecycle.ts";
import { inspectImage, outdatedContainers, reachableHosts } from "../../compose/node_images.ts";
import { fieldOf } from "../../compose/ownership.ts";
import { composeCommand, stopTimeoutOption } from "../../compose/project_flags.ts";
import { startInOrder } from "../../compose/readiness.ts";
import { findTarget, type ProjectObject, type Target } from "../../compose/target.ts";

export function define(cli: Cli) {
  return composeCommand("Replace the pods of services. Changes to the Compose file and newer images need up instead")
    .argument("[service...]", "Services to restart (default: all)")
    .option("--no-deps", "Do not restart services that depend on them with restart: true")
    .addOption(stopTimeoutOption)
    .addHelpText("after", "\nExample:\n  wherry compose restart web")
    .action(async (given, flags) => {
      const target = await findTarget(cli, flags);
      const wanted = flags.deps && target.definition ? withDependents(target.definition.whole, given) : given;
      const select = () => findServices(cli, target, wanted, { isLimitedToFile: true });
      let services = await select();
      await noteSharedPods(cli, services);
      const images = await runningImages(cli, target, services.selectedWorkloads);
      if (flags.timeout !== undefined) {
        await stopWorkloads(cli, target, services.selectedWorkloads, flags.timeout);
        services = await select();
      }
      await startInOrder(cli, target, services.selectedWorkloads, async (workload) => {
        await replacePods(cli, workload, images);
        if (isStopped(workload)) await resume(cli, workload);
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

/** A new pod would get the image that `pull` has put under the same tag, so it is pinned to the one that runs now. */
async function runningImages(cli: Cli, target: Target, workloads: readonly ProjectObject[]) {
  const containers = (await listContainers(cli, target)).filter(
    (one) =>
      specOf(one)?.imagePullPolicy !== "Always" &&
      workloads.some(({ name, kind }) => name === workloadOf(one) && kind.kind !== "Job"),
  );
  const images = new Map<string, string>();
  for (const { container, host } of await outdatedContainers(await reachableHosts(cli), containers)) {
    const running = await inspectImage(host, container.imageId);
    if (running === undefined || images.has(container.name)) continue;
    // Other nodes can pull a digest, but not an ID.
    images.set(container.name, running.RepoDigests?.[0] ?? running.Id);
    await cli.warn(
      `note: ${container.name} keeps its image, although ${specOf(container)?.image} is now another one. To update it, run: wherry compose up -d`,
    );
  }
  return images;
}
