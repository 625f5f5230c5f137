import { Command } from "@commander-js/extra-typings";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import type { Cli } from "../../cli.ts";
import { collect, dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { base64, readDataSources } from "../../key_value_args.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a ConfigMap")
    .argument("<name>", "Name of the new object")
    .option("--from-literal <key=value>", "Add a key with a literal value; may be repeated", collect)
    .option("--from-file <[key=]file>", "Add a file, or every file in a directory; may be repeated", collect)
    .option("--from-env-file <file>", "Add the KEY=VALUE lines of a file; may be repeated", collect)
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText(
      "after",
      "\nExample:\n  wherry create configmap settings --from-literal=colour=blue --from-file=app.conf",
    )
    .action(async (name, flags) => {
      const data: Record<string, string> = {};
      const binaryData: Record<string, string> = {};
      for (const [key, bytes] of await readDataSources(cli, flags)) {
        try {
          data[key] = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
        } catch {
          binaryData[key] = base64(bytes);
        }
      }
      await createObject(
        cli,
        configMapKind,
        {
          metadata: { name },
          ...(Object.keys(data).length > 0 ? { data } : {}),
          ...(Object.keys(binaryData).length > 0 ? { binaryData } : {}),
        },
        flags,
      );
    });
}
