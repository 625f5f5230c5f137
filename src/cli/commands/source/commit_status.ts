import { Command, Option } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { printableLines } from "../../output/printable_lines.ts";
import { readSecretFile } from "../../sources/provider_settings.ts";
import { callSourceApi, jsonOption, printJson } from "../../sources/source_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Report the outcome of each commit to GitHub, GitLab, Gitea or Forgejo")
    .argument("<name>", "Name of the source")
    .option("--token-file <file>", "File with an access token that may write commit statuses")
    .addOption(
      new Option("--provider <name>", "Type of a self-hosted Git server").choices([
        "github",
        "gitlab",
        "gitea",
        "forgejo",
      ] as const),
    )
    .option("--api-url <url>", "Root of the provider's API (default: derived from the repository's URL)")
    .option("--ca-file <file>", "File with the certificate of the API's private CA (default: the source's CA)")
    .option("--status-name <name>", "Name of the status at the provider (default: wherry/SOURCE)")
    .addOption(
      new Option("--disable", "Stop reporting, and delete the token").conflicts([
        "tokenFile",
        "provider",
        "apiUrl",
        "caFile",
        "statusName",
      ]),
    )
    .addOption(jsonOption)
    .addHelpText("after", "\nExamples:\n  wherry source commit-status shop --token-file token.txt")
    .action(async (name, { tokenFile, provider, apiUrl, caFile, statusName, disable, output }) => {
      if (!disable && tokenFile === undefined) throw new UsageError("specify --token-file, or --disable");
      const body = {
        token: await readSecretFile(cli, tokenFile),
        ca: await readSecretFile(cli, caFile),
        // Forgejo has the same API as Gitea.
        provider: provider === "forgejo" ? "gitea" : provider,
        apiUrl,
        // GitHub's API calls the name of a status its "context".
        context: statusName,
      };
      const path = [name, "commit-status"];
      const request = disable ? callSourceApi(cli, "DELETE", path) : callSourceApi(cli, "PUT", path, body);
      const source = await request;
      const { commitStatus } = source;
      if (output === "json") await printJson(cli, source);
      else if (commitStatus === undefined) await cli.print(`source/${name} commit statuses disabled`);
      else await cli.print(printableLines(`source/${name} reports commit statuses to ${commitStatus.apiUrl}`));
      if (commitStatus !== undefined && commitStatus.lastReport === undefined)
        await cli.warn("note: the token has not been checked, because the source has no commit yet");
    });
}
