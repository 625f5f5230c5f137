import { InvalidArgumentError } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { findServices } from "../../compose/containers.ts";
import { printServiceLogs } from "../../compose/log_lines.ts";
import { composeCommand, parseCount } from "../../compose/project_flags.ts";
import { findTarget } from "../../compose/target.ts";
import { parseDurationMs } from "../../flags.ts";

export function define(cli: Cli) {
  const parseTimeMs = (text: string): number => {
    if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1000;
    if (/^[\d.]+[hms]/.test(text)) return cli.env.clock.now() - parseDurationMs(text);
    if (/^\d{4}-/.test(text) && !Number.isNaN(Date.parse(text))) return Date.parse(text);
    throw new InvalidArgumentError("It must be a time such as 2026-01-02T13:23:37Z, or a duration such as 42m.");
  };
  const parseLineCount = (text: string) => (text === "all" || text === "-1" ? -1 : parseCount(text));
  // `overridesShortF` frees -f for --follow. In most Compose commands, -f means --file.
  return composeCommand("Print the logs of a project's containers", {}, { overridesShortF: true })
    .argument("[service...]", "Services whose logs to print (default: all)")
    .option("-f, --follow", "Stream the logs, also of containers that start later")
    .option(
      "-n, --tail <lines>",
      "Number of recent lines per container. For a namespace, use --namespace (default: all)",
      parseLineCount,
    )
    .option("--since <time>", "Print only lines after this time or this long ago, such as 42m", parseTimeMs)
    .option("--until <time>", "Print only lines before this time or this long ago", parseTimeMs)
    .option("-t, --timestamps", "Print each line's timestamp")
    .option("--index <number>", "Print only this replica, counted from 1", parseCount)
    .option("--no-color", "Do not colour the prefixes")
    .option("--no-log-prefix", "Do not prefix the lines with their service")
    .addHelpText("after", "\nExample:\n  wherry compose logs -f --tail 50 web")
    .action(async (serviceArguments, flags) => {
      const { terminal, environment } = cli.env;
      const target = await findTarget(cli, flags);
      const services = await findServices(cli, target, serviceArguments);
      await printServiceLogs(cli, target, services, {
        follows: flags.follow === true,
        hasPrefix: flags.logPrefix,
        hasColor: flags.color && flags.ansi !== "never" && terminal.outputIsTerminal && !environment.NO_COLOR,
        hasTimestamps: flags.timestamps === true,
        tail: flags.tail === -1 ? undefined : flags.tail,
        sinceMs: flags.since,
        untilMs: flags.until,
        index: flags.index || undefined,
      });
    });
}
