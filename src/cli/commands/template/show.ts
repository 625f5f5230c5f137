import { Command } from "@commander-js/extra-typings";
import { composePath } from "../../../apps/templates/protocol.ts";
import type { Cli } from "../../cli.ts";
import { printableLines } from "../../output/printable_lines.ts";
import { jsonOption, printJson } from "../../sources/source_api.ts";
import { readTemplate } from "../../templates/template_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Print a template's Compose file")
    .argument("<name>", "Name of the template")
    .addOption(jsonOption)
    .addHelpText("after", "\nExamples:\n  wherry template show wordpress")
    .action(async (name, { output }) => {
      const template = await readTemplate(cli, name);
      if (output === "json") return printJson(cli, template);
      for (const { path, text = "" } of template.files ?? [])
        if (path === composePath) await cli.print(printableLines(text.trimEnd()));
        else await cli.warn(printableLines(`note: the template also has the file ${path}, which -o json shows`));
    });
}
