import { Command } from "@commander-js/extra-typings";
import { secretKind } from "../../../kinds/core/secret.ts";
import type { Cli } from "../../cli.ts";
import { collect, dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { base64, readDataSources } from "../../key_value_args.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a Secret from literals and files")
    .argument("<name>", "Name of the new object")
    .option("--from-literal <key=value>", "Add a key with a literal value; may be repeated", collect)
    .option("--from-file <[key=]file>", "Add a file, or every file in a directory; may be repeated", collect)
    .option("--from-env-file <file>", "Add the KEY=VALUE lines of a file; may be repeated", collect)
    .option("--type <type>", "Type of the Secret (default: Opaque)")
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create secret generic login --from-literal=password=swordfish")
    .action(async (name, flags) => {
      const data: Record<string, string> = {};
      for (const [key, bytes] of await readDataSources(cli, flags)) data[key] = base64(bytes);
      await createObject(
        cli,
        secretKind,
        {
          metadata: { name },
          ...(Object.keys(data).length > 0 ? { data } : {}),
          ...(flags.type === undefined ? {} : { type: flags.type }),
        },
        flags,
      );
    });
}
