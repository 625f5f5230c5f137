import { Command } from "@commander-js/extra-typings";
import { endQuarantine, quarantinedCopies } from "../../../data/volumes/restore/quarantine.ts";
import { endQuarantineCommand } from "../../../wherry_api/storage/quarantine.ts";
import { endPractice } from "../../backup/end_practice.ts";
import { clientOf } from "../../backup/schedule.ts";
import type { Cli } from "../../cli.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Let a restored copy, or a cluster that was restored for practice, use outside services with the original's credentials. Its CronJobs, Git sources and alerts run again. Paused backups stay paused",
    )
    .argument("[copy]", "Name that the copy got with --new-name (default: that of -n, or else the whole cluster)")
    .addHelpText("after", "\nExamples:\n  wherry backup end-quarantine shop-copy\n  wherry backup end-quarantine")
    .action(async (copy = cli.flags.namespace) => {
      const client = clientOf((await cli.session()).api);
      if (copy !== undefined) {
        if (!(await endQuarantine(client, "copy", copy)))
          throw new Error(`nothing was changed, because ${copy} is not a copy in quarantine`);
        return cli.print(`${copy} can now reach outside services, and its CronJobs and alerts run`);
      }
      if (await endPractice(cli)) return;
      const commands = (await quarantinedCopies(client)).map((each) => `\n  ${endQuarantineCommand(each)}`);
      const advice = commands.length === 0 ? "" : `. For a copy, run:${commands.join("")}`;
      throw new Error(`nothing was changed, because this cluster is not in quarantine${advice}`);
    });
}
