import { Command } from "@commander-js/extra-typings";
import { appArgumentHelp } from "../../apps/find_app.ts";
import type { Cli } from "../../cli.ts";
import { listFiles, selectFilesTarget } from "../../files/select.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the files that an app's containers have written outside volumes, running and saved")
    .argument("<app>", appArgumentHelp)
    .option("--earlier", "Include the saved files of removed apps of this name. Only for administrators")
    .action(async (name, flags) => {
      const target = await selectFilesTarget(cli, name, flags.earlier);
      await cli.print(JSON.stringify(await listFiles(cli, target), null, 4));
    });
}
