import { Command, Option } from "@commander-js/extra-typings";
import { sourcesPath } from "../../../apps/sources/definition/sources_path.ts";
import { WebhookSetup } from "../../../apps/sources/definition/webhook.ts";
import type { Cli } from "../../cli.ts";
import { printableLines } from "../../output/printable_lines.ts";
import { readSecretFile } from "../../sources/provider_settings.ts";
import { callSourceApi, jsonOption, printJson } from "../../sources/source_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Enable a source's push webhook, and print the URL and the secret for GitHub, GitLab, Gitea or Forgejo",
    )
    .argument("<name>", "Name of the source")
    .option("--rotate", "Replace the secret; the old one stops working at once")
    .addOption(new Option("--secret-file <file>", "Use the secret in this file").conflicts("rotate"))
    .addOption(new Option("--disable", "Delete the secret; polling continues").conflicts(["rotate", "secretFile"]))
    .addOption(jsonOption)
    .addHelpText("after", "\nExamples:\n  wherry source webhook shop\n  wherry source webhook shop --rotate")
    .action(async (name, { rotate, secretFile, disable, output }) => {
      if (disable) {
        const source = await callSourceApi(cli, "DELETE", [name, "webhook"]);
        return output === "json" ? printJson(cli, source) : cli.print(`source/${name} webhook disabled`);
      }
      const { api } = await cli.session();
      const path = `${sourcesPath}/${encodeURIComponent(name)}/webhook`;
      const body = { rotate, secret: await readSecretFile(cli, secretFile) };
      const setup = WebhookSetup.parse(await api.json({ method: "POST", path, body }));
      const url = setup.url ?? `${api.server}${setup.path}`;
      const lines = [
        "Add a webhook with these values in the repository's settings:",
        `  URL:           ${url}`,
        `  Secret:        ${setup.secret}`,
        "  Content type:  application/json",
        "  Events:        push",
      ];
      await (output === "json" ? printJson(cli, { ...setup, url }) : cli.print(printableLines(lines.join("\n"))));
      if (setup.url === undefined)
        await cli.warn(
          'warning: the provider may not reach this address or trust its certificate. For a public URL, run "wherry console --host HOSTNAME", and then this command again',
        );
    });
}
