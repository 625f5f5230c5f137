import { Command } from "@commander-js/extra-typings";
import { readLines } from "../../../client/rest/watch.ts";
import { humanDuration } from "../../../lib/duration.ts";
import {
  type Drill,
  type DrillEvent,
  type DrillRequest,
  decodeDrill,
  drillResultTexts,
  drillsPath,
  drillTitle,
} from "../../../wherry_api/storage/drills.ts";
import { drillEgressOption } from "../../backup/drill_egress.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { parseDurationMs } from "../../flags.ts";
import { printable } from "../../output/table.ts";

const help = `
A drill restores the newest backup in the schedule's destination as an isolated fork, waits until the app serves, runs the command in its label wherry.io/drill-command, and deletes the fork. The app itself is not touched.

Exits with 1 if a drill failed, and with 3 if one was skipped or is not proven, because the backup lacks something that a restore needs.

Examples:
  wherry backup drill
  wherry backup drill shop`;

export function define(cli: Cli) {
  return new Command()
    .description("Prove that an app starts from its newest backup, in a temporary fork")
    .argument("[app]", "App or namespace (default: every running app, one at a time)")
    .option(
      "--timeout <duration>",
      "Time for an app to start, and for its check command (default: 10m)",
      parseDurationMs,
    )
    .addOption(drillEgressOption("Let the app reach HOST[:PORT] or a range; repeatable (default: as in the schedule)"))
    .addHelpText("after", help)
    .action(async (name, { timeout: timeoutMs, allowEgress }) => {
      if (timeoutMs !== undefined && (timeoutMs < 1000 || timeoutMs > 86_400_000))
        throw new UsageError("invalid --timeout: use a duration from 1s to 24h");
      const { api } = await cli.session();
      const body: DrillRequest = { name, namespace: cli.flags.namespace, timeoutMs, allowEgress };
      const results: Drill["result"][] = [];
      for await (const line of readLines(await api.stream({ method: "POST", path: drillsPath, body }))) {
        const event: DrillEvent | undefined = line === "" ? undefined : JSON.parse(line);
        if (event?.type === "line") await cli.warn(printable(event.text));
        if (event?.type === "result") {
          results.push(event.drill.result);
          await cli.print(printable(resultText(decodeDrill(event.drill))));
        }
        if (event?.type !== "end") continue;
        if (event.error !== undefined) throw new Error(printable(event.error));
        if (results.some((result) => result !== "passed")) throw new ExitError(results.includes("failed") ? 1 : 3);
        return;
      }
      throw new Error("the server stopped before the drill ended. Its fork is deleted automatically: run it again");
    });
}

function resultText(drill: Drill): string {
  const { result, durationMs, backup, reason } = drill;
  const head = `${drillTitle(drill)}: ${drillResultTexts[result]}`;
  if (result === "passed") return `${head} in ${humanDuration(durationMs)}, from ${backup}`;
  return `${head}: ${reason}`;
}
