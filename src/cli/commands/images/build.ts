import { Command, Option } from "@commander-js/extra-typings";
import { buildImage } from "../../../apps/builds/client.ts";
import { maxContextBytes } from "../../../apps/builds/protocol.ts";
import { withHints } from "../../../apps/load/builds/files/prepare.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { prepareBuildFromFlags } from "../../builds/build_flags.ts";
import { archiveWithProgress, showBuildEvent } from "../../builds/show_build.ts";
import type { Cli } from "../../cli.ts";
import { allowOption, reportAllowedHazards } from "../../compose/hazards.ts";
import { collect } from "../../flags.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Build an image from a Dockerfile in the cluster, and print its name. Needs no local Docker")
    .argument("[dir]", `Directory to upload, at most ${formatBytes(maxContextBytes)} after .dockerignore (default: .)`)
    .option("--name <name>", "Name of the image, without a tag (default: the directory's name)")
    .option("-f, --file <path>", "Path of the Dockerfile (default: DIR/Dockerfile)")
    .option("--build-arg <name=value>", "Value for an ARG; may be repeated", collect)
    .option("--target <stage>", "Stage to build (default: the last one)")
    .option("--label <name=value>", "Label for the image; may be repeated", collect)
    .option("--no-cache", "Run every step, even if its result is cached")
    .option("--pull", "Pull the base images from their registries, even if the node has them")
    .option("--secret <spec>", "Build secret as id=NAME,src=FILE or id=NAME,env=VARIABLE; may be repeated", collect)
    .option(
      "--build-context <name=source>",
      "Additional context: a directory, or docker-image://IMAGE; may be repeated",
      collect,
    )
    .option("--key <key>", "Cancel the namespace's unfinished builds that were started with the same key")
    .addOption(allowOption)
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText(
      "after",
      '\nThe log goes to standard error. The tag is derived from the image\'s content, so it never changes.\n\nExamples:\n  wherry build\n  wherry set image deployment/shop shop="$(wherry build ./shop)"',
    )
    .action(async (directory, { key, output, ...flags }) => {
      const { spec, context, gitHint, selection } = await prepareBuildFromFlags(cli, directory ?? ".", flags);
      await reportAllowedHazards(cli, { hazards: [] }, flags.allow);
      const { api, namespace } = await cli.session();
      const built = await buildImage(api, cli.env.clock, {
        namespace,
        spec: { ...spec, key },
        archive: () => archiveWithProgress(cli, context),
        onEvent: (event) => showBuildEvent(cli, event, context),
      }).catch(async (error: unknown) => {
        await selection.save({});
        throw withHints(error, [gitHint, selection.failureHint(spec.name)]);
      });
      if (selection.hasUntracked) await selection.save({ [spec.name]: built });
      await cli.print(output === "json" ? JSON.stringify(built, null, 4) : built.image);
    });
}
