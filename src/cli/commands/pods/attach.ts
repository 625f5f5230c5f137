import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { streamPod } from "../../streams/pod_stream.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Attach to a running container")
    .argument("[target]", "Pod name, or TYPE/NAME such as deployment/web")
    .option("-c, --container <name>", "Container name (default: the first container)")
    .option("-i, --stdin", "Pass standard input to the container")
    .option("-t, --tty", "Use a terminal (TTY), if the container has one")
    .option("-q, --quiet", "Print only the container's output")
    .addHelpText("after", "\nExample:\n  wherry attach -it shell")
    .action(async (target, flags) => {
      if (target === undefined) throw new UsageError("at least 1 argument is required for attach");
      await streamPod(cli, "attach", target, flags, []);
    });
}
