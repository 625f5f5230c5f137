import { Command, Option } from "@commander-js/extra-typings";
import { kindSlashName } from "../../../client/rest/object.ts";
import type { Cli } from "../../cli.ts";
import { podTemplateLines } from "../../describe/pod_template.ts";
import { parseInteger } from "../../flags.ts";
import { alignTabs, kubectlDescribeTabStops } from "../../output/tab_writer.ts";
import { rolloutHistory } from "../../rollout/history.ts";
import { kindOf, readWorkloadFromArgs } from "../../rollout/workload.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the revisions of a Deployment, DaemonSet or StatefulSet, or show one")
    .argument("<target...>", "TYPE NAME or TYPE/NAME")
    .addOption(
      new Option("--revision <number>", "Show the pod template of this revision")
        .argParser(parseInteger)
        .default(0, "list all revisions"),
    )
    .addHelpText("after", "\nExample:\n  wherry rollout history deployment/web --revision=2")
    .action(async (args, { revision }) => {
      const workload = await readWorkloadFromArgs(cli, args, "history");
      const revisions = await rolloutHistory(await cli.session(), workload);
      const title = kindSlashName(kindOf(workload), workload.object.metadata.name);
      if (revision > 0) {
        const found = revisions.find(({ number }) => number === revision);
        if (found === undefined) throw new Error("unable to find the specified revision");
        // Print the tabs as they are, without aligning columns, to match kubectl.
        const lines = ["Pod Template:", ...podTemplateLines(found.template, "  ")];
        await cli.print(`${title} with revision #${revision}\n${lines.join("\n")}\n`);
        return;
      }
      if (revisions.length === 0) return cli.print(`${title} \nNo rollout history found.`);
      const rows = revisions.map(({ number, changeCause }) => `${number}\t${changeCause || "<none>"}`);
      await cli.print(
        `${title} \n${alignTabs(["REVISION\tCHANGE-CAUSE", ...rows].join("\n"), kubectlDescribeTabStops)}\n`,
      );
    });
}
