import { Command, Option } from "@commander-js/extra-typings";
import type { AnyObject } from "../../../client/rest/object.ts";
import { ApplyFailed, applyObject } from "../../../deploy/objects.ts";
import { serverSideApply } from "../../../deploy/patch/apply_on_server.ts";
import type { Cli } from "../../cli.ts";
import { ComposeApply } from "../../compose/apply.ts";
import { deployContext } from "../../deploy_context.ts";
import { formatError, UsageError } from "../../errors.ts";
import { collect, type DryRun, dryRunOption, kustomizeOption, outputOption, validateOption } from "../../flags.ts";
import { forEachManifest, type Manifest } from "../../objects/manifests.ts";
import { asList, outputFormat, printChange } from "../../output/formats.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create or update objects to match manifests or a Compose file")
    .argument("[nothing...]")
    .option("-f, --filename <file>", "Manifest file, directory or URL, or - for standard input", collect)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--profile <name>", "For a Compose file, also apply the services in this profile", collect)
    .option("--build", "For a Compose file, build its images with the local Docker and push them to the nodes")
    .option("--server-side", "Use server-side apply: the server merges the changes and tracks field ownership")
    .option("--force-conflicts", "With --server-side, take ownership of fields that other managers own")
    .addOption(new Option("--field-manager <name>", "Field manager that owns the applied fields"))
    .addOption(validateOption)
    .addOption(kustomizeOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText(
      "after",
      "\nExamples:\n  wherry apply -f web.yaml\n  wherry apply -f compose.yaml --dry-run=client -o yaml",
    )
    .action(async (words, { filename, recursive, dryRun = "none", output, profile = [], ...flags }) => {
      if (words.length > 0) throw new UsageError(`Unexpected args: [${words.join(" ")}]`);
      if (filename === undefined) throw new UsageError("wherry apply requires -f FILE (or - for standard input)");
      const how: How = { dryRun, manager: flags.fieldManager, fieldValidation: flags.validate ?? "Strict" };
      const textOf = (error: unknown) =>
        error instanceof ApplyFailed ? formatError(error.cause, error.doing) : formatError(error);
      const isText = (await outputFormat(cli, { output })).type === "text";
      const shown: AnyObject[] = [];
      const composed = new ComposeApply(cli, { profiles: profile, dryRun, builds: flags.build === true });
      const files = { filename, recursive, compose: composed.options, isOffline: dryRun === "client" };
      const manifests = await forEachManifest(
        cli,
        files,
        textOf,
        async (manifest) => {
          if (isText && dryRun === "client" && composed.has(manifest)) {
            // To be read, kept or handed on: no server is needed for that.
            shown.push(manifest.object);
            return;
          }
          const { object, word } = await composed.apply(manifest, (wanted) =>
            flags.serverSide === true
              ? applyThere(cli, wanted, how, flags.forceConflicts === true)
              : deployContext(cli).then((context) => applyObject(context, wanted, how)),
          );
          if (isText) shown.push(object);
          else await printChange(cli, object, word, { output, dryRun });
        },
        (all) => composed.begin(all),
      );
      const [only] = shown;
      // As kubectl has it: one object as it is, several in a list.
      if (only !== undefined)
        await printChange(cli, shown.length === 1 ? only : { ...asList(shown), metadata: {} }, "", { output, dryRun });
      await composed.end(manifests);
    });
}

interface How {
  readonly dryRun: DryRun;
  readonly manager: string | undefined;
  readonly fieldValidation: string;
}

async function applyThere(
  cli: Cli,
  manifest: Manifest,
  { dryRun, manager, fieldValidation }: How,
  force: boolean,
): Promise<{ readonly object: AnyObject; readonly word: string }> {
  if (dryRun === "client")
    throw new UsageError("--dry-run=client does not work with --server-side (did you mean --dry-run=server?)");
  const { api } = await cli.session();
  const object = await serverSideApply(api, manifest, { manager, fieldValidation, force, isDry: dryRun === "server" });
  return { object, word: "serverside-applied" };
}
