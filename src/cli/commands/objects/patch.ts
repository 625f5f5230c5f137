import { Command, Option } from "@commander-js/extra-typings";
import { sameValue } from "../../../kinds/machinery/equality.ts";
import { parseYamlDocuments } from "../../../lib/yaml/documents.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, kustomizeOption, outputOption } from "../../flags.ts";
import { readManifests } from "../../objects/manifests.ts";
import { patchEach } from "../../objects/patch_each.ts";
import { printChange } from "../../output/formats.ts";
import { absolutePath } from "../../path.ts";
import { readUserText } from "../../read_file.ts";

const contentTypes = {
  json: "application/json-patch+json",
  merge: "application/merge-patch+json",
  strategic: "application/strategic-merge-patch+json",
} as const;

export function define(cli: Cli) {
  return new Command()
    .description("Update fields of objects with a patch")
    .argument("[target...]", "TYPE NAME... or TYPE/NAME...")
    .option("-p, --patch <text>", "Patch in JSON or YAML")
    .option("--patch-file <file>", "File that contains the patch")
    .addOption(
      new Option("--type <type>", "Patch type")
        .choices(["json", "merge", "strategic"] as const)
        .default("strategic" as const),
    )
    .option("--subresource <name>", "Patch this subresource: status or scale")
    .option("--local", "Patch the objects from -f locally and print the result, without contacting the server")
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .addOption(
      new Option("--field-manager <name>", "Field manager that owns the changed fields").default("kubectl-patch"),
    )
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", `\nExample:\n  wherry patch deployment web -p '{"spec":{"replicas":3}}'`)
    .action(async (args, flags) => {
      const patch = await patchOf(cli, flags);
      if (flags.local === true) {
        if (args.length > 0 || flags.filename === undefined)
          throw new UsageError("cannot specify --local and server resources: specify files with -f");
        if (flags.dryRun === "server")
          throw new UsageError("cannot specify --local and --dry-run=server - did you mean --dry-run=client?");
        const { patchLocally } = await import("../../objects/local_patch.ts");
        const recursive = flags.recursive === true;
        for (const { kind, object } of await readManifests(cli, flags.filename, { recursive, namespace: undefined })) {
          const patched = patchLocally(kind, object, flags.type, patch);
          const operation = sameValue(object, patched) ? "patched (no change)" : "patched";
          await printChange(cli, patched, operation, { output: flags.output });
        }
        return;
      }
      await patchEach(cli, args, "patch", flags, flags.fieldManager, (before) => ({
        contentType: contentTypes[flags.type],
        patch,
        operation: (after) => (sameValue(before, after) ? "patched (no change)" : "patched"),
      }));
    });
}

async function patchOf(
  cli: Cli,
  { patch, patchFile }: { readonly patch?: string | undefined; readonly patchFile?: string | undefined },
): Promise<unknown> {
  if (patch !== undefined && patchFile !== undefined)
    throw new UsageError("cannot specify --patch and --patch-file together");
  const text =
    patchFile === undefined
      ? patch
      : await readUserText(cli.env.disk, absolutePath(cli.env.workingDirectory, patchFile));
  if (!text) throw new UsageError("must specify --patch or --patch-file containing the contents of the patch");
  const [document] = await parseYamlDocuments(text);
  if (document === undefined || "problem" in document)
    throw new UsageError(`unable to parse ${JSON.stringify(text)}: ${document?.problem ?? "it is empty"}`);
  return document.value;
}
