import { Command } from "@commander-js/extra-typings";
import { readLogs } from "../../../apps/model/releases/content.ts";
import { readReleases } from "../../../apps/model/releases/ledger.ts";
import { recentFailure, savedLogsHint, withShownOutcome } from "../../../apps/model/releases/release.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { appArgumentHelp, findApp } from "../../apps/find_app.ts";
import type { Cli } from "../../cli.ts";
import { parseReleaseNumber } from "../../releases/release_number.ts";
import { releaseDetails, releaseTable } from "../../releases/release_text.ts";
import { jsonOption, printJson } from "../../sources/source_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List an app's releases, newest first, or show one release with its images, changes and logs")
    .argument("<app>", appArgumentHelp)
    .argument("[number]", "Release to show", parseReleaseNumber)
    .addOption(jsonOption)
    .addHelpText("after", "\nExamples:\n  wherry releases shop\n  wherry releases shop 12")
    .action(async (app, number, { output }) => {
      const { api } = await cli.session();
      const { id } = await findApp(cli, app);
      const items = (await readReleases(api, id)).map(withShownOutcome);
      if (number === undefined) {
        if (output === "json") return printJson(cli, { items });
        if (items.length === 0) return cli.warn(`${app} has no releases yet. Its next deploy becomes release 1.`);
        await cli.print(releaseTable(items, cli.env.clock.now(), id.type === "compose"));
        const failed = recentFailure(items);
        return failed && cli.warn(savedLogsHint(id, failed.number));
      }
      const release = items.find((one) => one.number === number);
      if (release === undefined)
        throw new Error(`${app} has no release ${number}. To list the releases, run: wherry releases ${app}`);
      const logs = await readLogs(api, id, number).catch(async (error: unknown) => {
        if (!isForbidden(error)) throw error;
        await cli.warn(`note: the log is not shown, because it may contain variables, which you may not read`);
        return { log: "", buildLog: "", containerLogs: [] };
      });
      await (output === "json"
        ? printJson(cli, { ...release, ...logs })
        : cli.print(releaseDetails(release, logs, id.type === "compose")));
    });
}
