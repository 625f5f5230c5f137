import { Option } from "@commander-js/extra-typings";
import { type NewSource, SourceType } from "../../../apps/sources/definition/source.ts";
import type { Cli } from "../../cli.ts";
import { rejectEmptyNamespace } from "../../global_flags.ts";
import { hasPolicyFlags, policyChangeOf } from "../../settings/setting_flags.ts";
import { changePolicyOfSource } from "../../sources/app_policy.ts";
import { callSourceApiAndConfirm, waitAndReportSync } from "../../sources/source_api.ts";
import { commandWithSettingFlags, settingsFromFlags } from "../../sources/source_flags.ts";

export function define(cli: Cli) {
  return commandWithSettingFlags()
    .description("Build and deploy the Compose file, Dockerfile or manifests in a Git repository, and every later push")
    .argument("<url>", "Clone URL: https://HOST/PATH, USER@HOST:PATH, or an ssh://, git:// or http:// URL")
    .option("--name <name>", "Name of the source (default: the name of the repository)")
    .addOption(
      new Option("--type <type>", "What to deploy from a directory that has both (default: its Compose file)").choices(
        SourceType.options,
      ),
    )
    .addHelpText(
      "after",
      "\nThe source runs with your rights. If the repository cannot be read or its files are rejected, nothing is changed.\nWithout -n, a Compose project gets its own namespace.\n\nExamples:\n  wherry source add https://git.example.com/team/shop.git --host shop.example.com\n  wherry source add https://git.example.com/team/shop.git --token-file token --env-file production.env\n  wherry source add git@git.example.com:team/ops.git --path manifests --ssh-key-file key --known-hosts-file hosts",
    )
    .action(async (url, flags) => {
      rejectEmptyNamespace(cli.flags);
      const policy = policyChangeOf(flags);
      const request: NewSource = {
        ...(await settingsFromFlags(cli, flags)),
        url,
        name: flags.name,
        type: flags.type,
        namespace: cli.flags.namespace,
        defaultNamespace: (await cli.session()).namespace,
      };
      const source = await callSourceApiAndConfirm(cli, "POST", [], request);
      if (flags.output === undefined) await cli.print(`source/${source.name} added in namespace ${source.namespace}`);
      try {
        await waitAndReportSync(cli, source, flags);
        await changePolicyOfSource(cli, source.name, policy);
      } catch (error) {
        if (hasPolicyFlags(policy))
          await cli.warn(
            `warning: the source exists, but without --auto-update or --allow-egress. Add that with: wherry source set ${source.name}`,
          );
        throw error;
      }
    });
}
