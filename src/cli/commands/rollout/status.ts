import { Command, Option } from "@commander-js/extra-typings";
import { notFound } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { waitForObject } from "../../client/wait_for_object.ts";
import { parseDurationMs, parseInteger } from "../../flags.ts";
import { rolloutState } from "../../rollout/status.ts";
import { kindOf, readWorkloadFromArgs, revisionAnnotation, type Workload } from "../../rollout/workload.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Show the progress of a rollout and wait until it completes")
    .argument("<target...>", "TYPE NAME or TYPE/NAME")
    .addOption(new Option("-w, --watch").hideHelp())
    .option("--no-watch", "Print the current status without waiting")
    .addOption(new Option("--timeout <duration>", "How long to wait").argParser(parseDurationMs).default(0, "no limit"))
    .addOption(
      new Option("--revision <number>", "Fail if the Deployment is at a different revision")
        .argParser(parseInteger)
        .default(0, "any revision"),
    )
    .addHelpText("after", "\nExample:\n  wherry rollout status deployment/web --timeout=60s")
    .action(async (args, flags) => {
      let lastText = "";
      /** Prints the state if it has changed. Returns true when the rollout is complete. */
      const report = async (workload: Workload): Promise<boolean> => {
        const { metadata } = workload.object;
        const revision = Number(metadata.annotations?.[revisionAnnotation] ?? 0);
        if (workload.type === "Deployment" && flags.revision > 0 && revision !== flags.revision)
          throw new Error(`desired revision (${flags.revision}) is different from the running revision (${revision})`);
        const state = rolloutState(workload);
        if (state.text !== lastText) await cli.print(state.text);
        lastText = state.text;
        return state.done;
      };
      const workload = await readWorkloadFromArgs(cli, args, "status");
      if ((await report(workload)) || flags.watch === false) return;
      const { name, namespace } = workload.object.metadata;
      const kind = kindOf(workload);
      const done = await waitForObject(
        cli,
        { kind, namespace, name },
        flags.timeout > 0 ? flags.timeout : Number.POSITIVE_INFINITY,
        (object: unknown) => {
          if (object === undefined) throw notFound(kind, name);
          // Safe cast: the watched object has the same kind as `workload`.
          return report({ ...workload, object } as Workload);
        },
      );
      if (!done) throw new Error("timed out waiting for the condition");
    });
}
