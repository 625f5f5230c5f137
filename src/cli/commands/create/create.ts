import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, kustomizeOption, outputOption, saveConfigOption, validateOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";
import { manifestSelectorOption } from "../../objects/manifest_filter.ts";
import { errorFormatterFor, forEachManifest } from "../../objects/manifests.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create objects from manifests, or use a subcommand to create one from flags")
    .option("-f, --filename <file>", "Manifest file, directory or URL, or - for standard input", collect)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .addOption(manifestSelectorOption)
    .option("--field-manager <name>", "Field manager that owns the fields", "kubectl-create")
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addOption(validateOption)
    .addOption(kustomizeOption)
    .addHelpText("after", "\nExample:\n  wherry create -f pod.yaml\n  wherry create deployment web --image=nginx")
    .action(async ({ filename, recursive, selector, fieldManager, validate = "Strict", ...flags }) => {
      if (filename === undefined)
        throw new UsageError("wherry create requires -f FILE or a subcommand: see wherry create --help");
      await forEachManifest(
        cli,
        { filename, recursive, selector },
        errorFormatterFor("creating"),
        async ({ kind, object }) => {
          await createObject(cli, kind, object, flags, { fieldManager, fieldValidation: validate, fromFile: true });
        },
      );
    });
}
