import { Option } from "@commander-js/extra-typings";
import { withDependencies } from "../../../apps/compose/project/selection.ts";
import type { Cli } from "../../cli.ts";
import { recordBuilds } from "../../compose/builds/history.ts";
import { buildsOf } from "../../compose/builds/selection.ts";
import { serviceSpec } from "../../compose/canonical_form.ts";
import { isInFork, movedTagError, newVersionAdvice } from "../../compose/fork_images.ts";
import { reportStep } from "../../compose/lifecycle.ts";
import { pullImages } from "../../compose/node_images.ts";
import { composeCommand } from "../../compose/project_flags.ts";
import { findLocalOrSavedDefinition, resolveTarget } from "../../compose/target.ts";
import { ExitError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { nodeDockerHosts } from "../../images/docker_hosts.ts";

export function define(cli: Cli) {
  return composeCommand(
    "Pull the services' images with the nodes' Docker. The next up replaces the outdated containers",
  )
    .argument("[service...]", "Services whose images to pull (default: all)")
    .option("--include-deps", "Also pull the images of their dependencies")
    .option("--ignore-buildable", "Skip images that can be built")
    .option("--ignore-pull-failures", "Exit with 0 even if an image cannot be pulled")
    .addOption(new Option("--policy <policy>", "Which images to pull (default: always)").choices(["always", "missing"]))
    .option("-q, --quiet", "Print only errors")
    .option(
      "--to <user@host>",
      "Node to pull on, over SSH; repeatable (default: this node, or else all nodes)",
      collect,
    )
    .addHelpText("after", "\nExample:\n  wherry compose pull && wherry compose up -d")
    .action(async (serviceArguments, flags) => {
      const { namespace } = cli.flags;
      if (namespace && flags.policy !== "missing" && (await isInFork(cli, namespace)))
        throw movedTagError(namespace, "a pull", newVersionAdvice);
      const definition = await findLocalOrSavedDefinition(cli, flags);
      const project = await definition.enabledProject(serviceArguments);
      const serviceNames = serviceArguments.length > 0 ? serviceArguments : Object.keys(project.services);
      // A registry's image of the same name would be a stranger's. A release command runs such an image.
      const builtOnly = buildsOf(project).flatMap(({ service, image }) =>
        definition.saved?.images[service] || !project.services[service]?.image ? image : [],
      );
      const images: string[] = [];
      const pullOnlyImages = new Set<string>();
      for (const name of flags.includeDeps ? withDependencies(project, serviceNames) : serviceNames) {
        const { image, build, pull_policy: policy } = serviceSpec(project, name);
        const skipsPull = policy === "never" || policy === "build" || (build !== undefined && flags.ignoreBuildable);
        if (image !== undefined && !skipsPull && !builtOnly.includes(image)) images.push(image);
        else if (!flags.quiet) await reportStep(cli, "Service", name, "Skipped: no image to be pulled");
        if (image !== undefined && build === undefined) pullOnlyImages.add(image);
      }
      const options = { isQuiet: flags.quiet === true, onlyMissing: flags.policy === "missing" };
      const failedImages = await pullImages(cli, await nodeDockerHosts(cli, flags.to), images, options);
      // If the cluster has built a service's image before, the next `up` must use the pulled image instead. Clear the
      // stored build result by passing `{}` to `recordBuilds`.
      const buildsReplacedByPull = buildsOf(project).filter(
        ({ image }) => images.includes(image) && !failedImages.includes(image),
      );
      if (buildsReplacedByPull.length > 0 && flags.to === undefined && !options.onlyMissing)
        await recordBuilds((await cli.session()).api, await resolveTarget(cli, definition), buildsReplacedByPull, {});
      if (!flags.ignorePullFailures && failedImages.some((image) => pullOnlyImages.has(image))) throw new ExitError(1);
    });
}
