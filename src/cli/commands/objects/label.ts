import { Command } from "@commander-js/extra-typings";
import { requireNodesToEnforce } from "../../../client/node_versions.ts";
import { readList } from "../../../client/rest/object.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { localPortsAnnotation } from "../../../wherry_api/networking/local_ports.ts";
import type { Cli } from "../../cli.ts";
import {
  allNamespacesOption,
  collect,
  dryRunOption,
  fieldSelectorOption,
  kustomizeOption,
  outputOption,
  selectorOption,
} from "../../flags.ts";
import { buildMetadataPatch, parseMetadataChanges } from "../../objects/metadata_patch.ts";
import { patchEach, splitChanges } from "../../objects/patch_each.ts";

export const define = (cli: Cli) => metadataCommand(cli, "label", "labels", "colour=blue");

export function metadataCommand(cli: Cli, verb: string, field: "labels" | "annotations", example: string) {
  return new Command()
    .description(`Set ${field} (KEY=VALUE) or remove them (KEY-)`)
    .argument("<word...>", "TYPE NAME... or TYPE/NAME..., then KEY=VALUE or KEY-")
    .option("--overwrite", "Overwrite existing values")
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--all", "Select all objects of this type in the namespace")
    .addOption(allNamespacesOption)
    .addOption(selectorOption)
    .addOption(fieldSelectorOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", `\nExample:\n  wherry ${verb} pod web ${example}`)
    .action(async (args, flags) => {
      const { targets, changes } =
        flags.filename === undefined ? splitChanges(args) : { targets: [], changes: [...args] };
      const parsed = parseMetadataChanges(changes);
      if (field === "annotations" && changes.some((change) => change.startsWith(`${localPortsAnnotation}=`)))
        await requireNodesToEnforce(readList((await cli.session()).api, nodeKind, undefined), "close a port");
      await patchEach(cli, targets, verb, flags, `kubectl-${verb}`, (object) =>
        buildMetadataPatch(object, field, parsed, flags.overwrite === true),
      );
    });
}
