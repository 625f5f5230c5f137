import { Command } from "@commander-js/extra-typings";
import { projectNamespace } from "../../../apps/compose/project/namespace.ts";
import { listApps } from "../../apps/find_app.ts";
import { type AppState, currentRelease, readAppStates, stateToJson } from "../../apps/state.ts";
import type { Cli } from "../../cli.ts";
import { alignTabs, kubectlTableTabStops } from "../../output/tab_writer.ts";
import { printable } from "../../output/table.ts";
import { jsonOption, printJson } from "../../sources/source_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the apps with their health, URL and release")
    .option("-a, --all", "Also list the removed apps")
    .addOption(jsonOption)
    .addHelpText("after", "\nExample:\n  wherry apps")
    .action(async ({ all, output }) => {
      const states = (await readAppStates(cli, await listApps(cli))).filter((one) => all || one.health !== "removed");
      if (output === "json") return printJson(cli, { items: states.map(stateToJson) });
      if (states.length === 0)
        return cli.warn('There are no apps. To deploy one, run "wherry deploy" beside a Dockerfile or a Compose file.');
      const rows = [["NAME", "HEALTH", "RELEASE", "URL"], ...states.map((one) => rowOf(one, states))];
      await cli.print(alignTabs(rows.map((row) => row.map(printable).join("\t")).join("\n"), kubectlTableTabStops));
    });
}

function rowOf(state: AppState, all: readonly AppState[]): string[] {
  const { id, health, urls } = state;
  const release = currentRelease(state);
  const hasNamesake = all.some((other) => other !== state && other.id.name === id.name);
  return [
    hasNamesake && id.namespace !== projectNamespace(id.name) ? `${id.name} -n ${id.namespace}` : id.name,
    health,
    release === undefined ? "-" : `${release.number}${release.outcome === "deployed" ? "" : ` (${release.outcome})`}`,
    `${urls[0] ?? "-"}${urls.length > 1 ? ` and ${urls.length - 1} more` : ""}`,
  ];
}
