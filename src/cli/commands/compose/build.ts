import { withDependencies } from "../../../apps/compose/project/selection.ts";
import { readService } from "../../../apps/compose/project/service_spec.ts";
import { findEndedFork } from "../../../apps/load/fork/ended.ts";
import { type NoteTag, noteOf } from "../../../wherry_api/deploy/note.ts";
import { parseBuildArgs } from "../../builds/build_flags.ts";
import type { Cli } from "../../cli.ts";
import { buildAndRecord, builderOption } from "../../compose/builds/builder.ts";
import { withBaseBuilds } from "../../compose/builds/selection.ts";
import { checkNamespaceIsFree, loadServices } from "../../compose/deployment.ts";
import { allowOption, reportAllowedHazards } from "../../compose/hazards.ts";
import { composeCommand } from "../../compose/project_flags.ts";
import { findTargetFromFiles } from "../../compose/target.ts";
import { collect } from "../../flags.ts";

const unsupportedFlags = {
  "--push": "images reach the nodes without a registry. To publish one, use --builder local and docker push",
  "-m, --memory <bytes>": "each node limits its builds. Start the node with --build-memory",
  "--ssh <key>": "builds cannot use your SSH agent. Pass a key in build.secrets",
  "--check": "Wherry does not lint Dockerfiles. Use docker build --check",
  "--print": "Wherry does not use Bake. To see the build sections, run wherry compose config",
  "--provenance [value]": "built images have no attestations",
  "--sbom [value]": "built images have no attestations",
};

export function define(cli: Cli) {
  return composeCommand("Build the services' images. The next up replaces the outdated containers", unsupportedFlags)
    .argument("[service...]", "Services to build (default: all)")
    .option("--build-arg <name=value>", "Value for an ARG; repeatable", collect)
    .option("--no-cache", "Run every step again")
    .option("--pull", "Download the newest versions of the base images")
    .option("--with-dependencies", "Also build the services' dependencies")
    .option("-q, --quiet", "Print the log only if a build fails")
    .addOption(builderOption)
    .addOption(allowOption)
    .addHelpText("after", "\nExample:\n  wherry compose build && wherry compose up -d")
    .action(async (serviceArguments, flags) => {
      const target = await findTargetFromFiles(cli, flags);
      const project = await target.definition.enabledProject(serviceArguments);
      const requested = serviceArguments.length > 0 ? serviceArguments : Object.keys(project.services);
      const services = flags.withDependencies ? withDependencies(project, requested) : requested;
      const deployment = await loadServices(cli, target, project, services, { isLenient: true });
      const builds = withBaseBuilds(deployment.converted.builds, services).map(({ build, ...service }) => ({
        ...service,
        build: {
          ...build,
          args: { ...build.args, ...parseBuildArgs(flags.buildArg, project.environment) },
          no_cache: !flags.cache || build.no_cache,
          pull: flags.pull ?? build.pull,
        },
      }));
      if (builds.length === 0) return cli.warn("warning: no services to build");
      await checkNamespaceIsFree(cli, target);
      // A build creates the namespace, and the next `up` would then find no hazard.
      const { namespace } = target;
      if (await findEndedFork((await cli.session()).api, namespace, cli.env.clock.now()))
        throw new Error(
          `nothing was built, because the fork ${namespace} has expired or was deleted. Fork again, or for an app that is not isolated, run: wherry create namespace ${namespace}`,
        );
      // The notes on how the services run have no bearing on a build.
      const notes = [...project.notes];
      const note: NoteTag = (...template) => void notes.push(noteOf(...template));
      for (const { service } of builds) readService(service, { build: project.services[service]?.build }, note);
      for (const { text } of notes) await cli.warn(`note: ${text}`);
      await buildAndRecord(cli, deployment, builds, {
        builder: flags.builder,
        quietBuild: flags.quiet,
        allow: flags.allow,
      });
      await reportAllowedHazards(cli, { hazards: [] }, flags.allow);
    });
}
