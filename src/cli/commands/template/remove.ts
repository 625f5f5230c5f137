import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { callRepositoryApi } from "../../templates/template_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Remove a repository with its credentials and templates, and keep the apps that came from them")
    .argument("<repository>", "Name of the repository")
    .addHelpText("after", "\nExamples:\n  wherry template remove team")
    .action(async (name) => {
      await callRepositoryApi(cli, "DELETE", [name]);
      await cli.print(`The repository ${name} is removed. The apps that came from it keep running`);
    });
}
