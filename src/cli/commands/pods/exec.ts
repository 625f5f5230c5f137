import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { streamPod } from "../../streams/pod_stream.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Run a command in a container")
    .argument("[target]", "Pod name, or TYPE/NAME such as deployment/web")
    .argument("[command...]", 'Command to run in the container, after "--"')
    .option("-c, --container <name>", "Container name (default: the first container)")
    .option("-i, --stdin", "Pass standard input to the container")
    .option("-t, --tty", "Allocate a terminal (TTY)")
    .option("-q, --quiet", "Print only the command's output")
    .addHelpText("after", "\nExample:\n  wherry exec -it deployment/web -- sh")
    .action(async (target, command, flags) => {
      const argsAfterDash = cli.afterDash ?? [];
      if (target === undefined) throw new UsageError("pod, type/name or --filename must be specified");
      if (command.length === 0) throw new UsageError("you must specify at least one command for the container");
      if (argsAfterDash.length === 0)
        throw new UsageError(
          "exec [POD] [COMMAND] is not supported anymore. Use exec [POD] -- [COMMAND] instead\nSee wherry exec --help.",
        );
      await streamPod(cli, "exec", target, flags, argsAfterDash);
    });
}
