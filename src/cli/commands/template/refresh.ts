import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { callRepositoryApi, reportRepository } from "../../templates/template_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Fetch the newest templates of a repository. No app changes")
    .argument("<repository>", "Name of the repository")
    .addHelpText("after", "\nExamples:\n  wherry template refresh team")
    .action(async (name) => reportRepository(cli, await callRepositoryApi(cli, "POST", [name, "refresh"])));
}
