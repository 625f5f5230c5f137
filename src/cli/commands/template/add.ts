import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { credentialsFromFlags, withCredentialFlags } from "../../sources/source_flags.ts";
import { callRepositoryApi, reportRepository } from "../../templates/template_api.ts";

export function define(cli: Cli) {
  return withCredentialFlags(new Command())
    .description("Add a Git repository of templates, in Wherry's layout or Coolify's")
    .argument("<url>", "Clone URL: https://HOST/PATH, USER@HOST:PATH, or an ssh://, git:// or http:// URL")
    .option("--name <name>", "Prefix of its templates' names (default: the name of the repository)")
    .option("--ref <name>", "Branch or tag (default: the repository's default branch)")
    .addHelpText(
      "after",
      "\nEvery user of the cluster can read the templates.\n\nExamples:\n  wherry template add https://git.example.com/team/templates.git --name team",
    )
    .action(async (url, flags) => {
      const request = { url, name: flags.name, ref: flags.ref, credentials: await credentialsFromFlags(cli, flags) };
      await reportRepository(cli, await callRepositoryApi(cli, "POST", [], request));
    });
}
