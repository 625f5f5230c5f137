import { settingNames } from "../../../apps/model/settings/schema.ts";
import { nonDeploymentSettings } from "../../../apps/sources/definition_change.ts";
import { sourceFieldOf } from "../../../apps/sources/settings_edit.ts";
import type { Cli } from "../../cli.ts";
import { unsavedSettingNotes } from "../../deploy/settings.ts";
import { UsageError } from "../../errors.ts";
import { showNotices } from "../../output/events.ts";
import { domainChangeNotes } from "../../settings/domain_flags.ts";
import { hasPolicyFlags, policyChangeOf } from "../../settings/setting_flags.ts";
import { changePolicyOfSource } from "../../sources/app_policy.ts";
import { previewChangeOf, withPreviewFlags } from "../../sources/preview_flags.ts";
import {
  callSourceApi,
  callSourceApiAndConfirm,
  printJson,
  setPreviews,
  waitAndReportSync,
} from "../../sources/source_api.ts";
import { commandWithSettingFlags, settingsFromFlags } from "../../sources/source_flags.ts";

/** These changes take effect even if a commit is waiting for the user's approval. */
const independentOfApproval = [...nonDeploymentSettings, "credentials", "keepCredentials", "takeOver"];

export function define(cli: Cli) {
  return withPreviewFlags(commandWithSettingFlags())
    .description("Change a source's URL, settings, variables or credentials, and apply it again")
    .argument("<name>", "Name of the source")
    .option("--url <url>", "New clone URL of the repository")
    .option("--keep-credentials", "Send the stored credentials to the new URL, even if it is on another server")
    .option("--no-keep-credentials", "Delete the stored credentials")
    .option("--take-over", "Change another user's source, which then runs with your rights")
    .addHelpText(
      "after",
      "\nSettings that you do not give are kept.\n\nExamples:\n  wherry source set shop --ref v2.1\n  wherry source set shop -e LOG_LEVEL=debug\n  wherry source set shop --token-file new-token\n  wherry source set shop --url https://git.example.com/team/store.git\n  wherry source set shop --previews 'feature/*' --preview-domain preview.example.com",
    )
    .action(async (name, flags) => {
      const { url, keepCredentials, takeOver } = flags;
      const change = { ...(await settingsFromFlags(cli, flags)), url, keepCredentials, takeOver };
      const previews = await previewChangeOf(cli, flags);
      const policy = policyChangeOf(flags);
      await changePolicyOfSource(cli, name, policy);
      if (Object.values(change).every((value) => value === undefined)) {
        if (previews === undefined && !hasPolicyFlags(policy))
          throw new UsageError("nothing to change: give at least one setting, such as --ref");
        const source = await (previews === undefined
          ? callSourceApi(cli, "GET", [name])
          : setPreviews(cli, name, previews, flags));
        if (flags.output === "json") await printJson(cli, source);
        return;
      }
      // A source does not show its variables with its other settings.
      const visibleChange = { ...change, variables: undefined };
      const before =
        settingNames.some((one) => visibleChange[one] !== undefined) && (await callSourceApi(cli, "GET", [name]));
      const keepUser = (sourceFieldOf(change) === undefined && (await cli.session()).isInvited) || undefined;
      const source = await callSourceApiAndConfirm(cli, "PATCH", [name], { ...change, keepUser });
      const notes = before
        ? [...domainChangeNotes(before.spec, source.spec, change), ...unsavedSettingNotes(before.spec, visibleChange)]
        : [];
      await showNotices(cli, ...notes);
      if (flags.output === undefined) await cli.print(`source/${name} configured`);
      if (previews !== undefined) await setPreviews(cli, name, previews, flags);
      // A commit that is waiting for approval normally makes this command fail. Tolerate it if the changed settings do
      // not affect what is deployed.
      const allowsPendingApproval = Object.entries(change).every(
        ([key, value]) => value === undefined || independentOfApproval.includes(key),
      );
      await waitAndReportSync(cli, source, { ...flags, allowsPendingApproval });
    });
}
