import { Command } from "@commander-js/extra-typings";
import { sleep } from "../../../env/clock.ts";
import type { Cli } from "../../cli.ts";
import { BuildLogReader } from "../../sources/build_log_reader.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Print the log of a source's running or last build, and the output of its release command")
    .argument("<name>", "Name of the source")
    .option("-f, --follow", "Keep printing while a build, a rehearsal or a deploy runs")
    .addHelpText("after", "\nExamples:\n  wherry source logs shop -f")
    .action(async (name, { follow }) => {
      const reader = new BuildLogReader(cli, name);
      for (;;) {
        // `build` identifies the build, and is "" if there has been none.
        const { build, text, isRunning } = await reader.next();
        if (build === "" && !(follow && isRunning)) return cli.warn(`source/${name} has not built an image yet`);
        if (text !== "") await cli.print(text);
        if (!follow || !isRunning) return;
        await sleep(cli.env.clock, 500);
      }
    });
}
