import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, kustomizeOption, outputOption, selectorOption } from "../../flags.ts";
import { editablePodSpec, podSpecPatch } from "../../objects/container_patch.ts";
import { patchEach, splitChanges } from "../../objects/patch_each.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Change the images of containers")
    .argument("<word...>", "TYPE NAME or TYPE/NAME..., then CONTAINER=IMAGE (*=IMAGE: every container)")
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--all", "Select all objects of this type in the namespace")
    .addOption(selectorOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry set image deployment/web nginx=nginx:1.27")
    .action(async (args, flags) => {
      const { targets, changes } =
        flags.filename === undefined ? splitChanges(args) : { targets: [], changes: [...args] };
      const images = new Map(
        changes.map((arg) => {
          const equals = arg.indexOf("=");
          if (equals < 1 || equals === arg.length - 1) throw new UsageError(`"${arg}" is not CONTAINER=IMAGE`);
          return [arg.slice(0, equals), arg.slice(equals + 1)];
        }),
      );
      if (images.size === 0) throw new UsageError("at least one image update is required: CONTAINER=IMAGE");
      await patchEach(cli, targets, "set image", flags, "kubectl-set", (object, kind) => {
        const spec = editablePodSpec(object);
        if (spec === undefined)
          throw new Error(`a ${kind.kind} has no containers: set the image of a Deployment or a Pod`);
        const names = [...(spec.containers ?? []), ...(spec.initContainers ?? [])].map(({ name }) => name);
        for (const name of images.keys())
          if (name !== "*" && !names.includes(name)) throw new Error(`unable to find container named "${name}"`);
        const imageUpdates = (
          containers: readonly { readonly name: string; readonly image?: string | undefined }[] = [],
        ) =>
          containers.flatMap(({ name, image }) => {
            const newImage = images.get(name) ?? images.get("*");
            return newImage === undefined || newImage === image ? [] : [{ name, image: newImage }];
          });
        const containers = imageUpdates(spec.containers);
        const initContainers = imageUpdates(spec.initContainers);
        const podSpec = {
          ...(containers.length > 0 ? { containers } : {}),
          ...(initContainers.length > 0 ? { initContainers } : {}),
        };
        const isUnchanged = containers.length + initContainers.length === 0;
        return {
          contentType: "application/strategic-merge-patch+json",
          patch: isUnchanged ? undefined : podSpecPatch(object, podSpec),
          operation: isUnchanged ? undefined : "image updated",
        };
      });
    });
}
