/** Writes a build's progress and log to standard error. */

import type { PackedContext } from "../../apps/builds/context/pack.ts";
import type { BuildEvent } from "../../apps/builds/protocol.ts";
import { type BuildServicesOptions, ServiceBuildFailed } from "../../apps/load/builds/build_services.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import type { Cli } from "../cli.ts";
import { withFailure } from "../errors.ts";
import { showProgress, withProgress } from "../images/progress.ts";
import { showOutput } from "../output/events.ts";
import { printableLines } from "../output/printable_lines.ts";
import { BuildSteps } from "./build_steps.ts";

export const archiveWithProgress = (cli: Cli, context: PackedContext) =>
  withProgress(cli, "Uploading", context.sizeBytes, context.archive());

/**
 * Prints one event. A "placed" event means that the build was assigned to a node, where `ahead` other builds run first.
 */
export async function showBuildEvent(cli: Cli, event: BuildEvent, context: PackedContext): Promise<void> {
  // An event can arrive during the upload, when the cursor is at the end of the progress line.
  await showProgress(cli, "");
  if (event.type === "log")
    await (cli.events ? showOutput(cli, "build", event.text.trimEnd()) : cli.env.terminal.writeError(event.text));
  else if (event.type === "warning")
    await (cli.events?.emit({ type: "warning", code: "BuildWarning", text: event.message }) ??
      cli.warn(`Warning: ${event.message}`));
  else if (event.type === "upload")
    await cli.warn(`Uploading ${formatCount(context.fileCount, "file")} (${formatBytes(context.sizeBytes)})`);
  else if (event.type === "placed" && event.ahead > 0)
    await cli.warn(`Waiting for ${formatCount(event.ahead, "build")} on ${event.node}`);
}

/** How long a build may print nothing if it has no terminal, on which a line shows its progress. */
const tickMs = 1000;
const maxSilenceMs = 15_000;

/** Runs a deploy's builds. Prints a line for each step and the output of one that fails, or else the whole log. */
export async function showBuilds<T>(
  cli: Cli,
  isVerbose: boolean | undefined,
  run: (onEvent: NonNullable<BuildServicesOptions["onEvent"]>) => Promise<T>,
): Promise<T> {
  if (isVerbose)
    return run((event, { context }) => showBuildEvent(cli, event, context)).catch((error: unknown) => {
      throw withFailure(error, { logs: error instanceof ServiceBuildFailed ? error.log.trimEnd().split("\n") : [] });
    });
  const { clock, terminal } = cli.env;
  let current: { readonly service: string; readonly steps: BuildSteps } | undefined;
  let printedAtMs = clock.monotonicMs();
  let isUploading = false;
  const print = async (lines: readonly string[] = []) => {
    if (lines.length === 0) return;
    printedAtMs = clock.monotonicMs();
    await showProgress(cli, "");
    await showOutput(cli, "build", printableLines(lines.join("\n")));
  };
  const tick = () => {
    const width = (terminal.size()?.columns || 120) - 1;
    const text = current && printableLines(current.steps.progress(clock.monotonicMs())).slice(0, width);
    // The upload draws its own line.
    if (terminal.errorIsTerminal ?? terminal.outputIsTerminal) void (text && !isUploading && showProgress(cli, text));
    else if (text && clock.monotonicMs() - printedAtMs >= maxSilenceMs) void print([text]);
    timer = clock.schedule(tickMs, tick);
  };
  let timer = clock.schedule(tickMs, tick);
  const summarize = () => print(current && [current.steps.summary(clock.monotonicMs())]);
  try {
    const result = await run(async (event, { service, spec, context }) => {
      const nowMs = clock.monotonicMs();
      // The first event of a build is its heading.
      if (current?.service !== service) {
        await summarize();
        current = { service, steps: new BuildSteps(spec.name, nowMs) };
        return showBuildEvent(cli, event, context);
      }
      const { steps } = current;
      isUploading = event.type === "upload" || (isUploading && !(event.type === "log" && /^#/m.test(event.text)));
      if (event.type !== "log") return showBuildEvent(cli, event, context);
      await print(event.text.split("\n").flatMap((line) => steps.read(line, nowMs)));
    }).finally(() => timer.cancel());
    await summarize();
    return result;
  } catch (error) {
    await showProgress(cli, "");
    const logs = current?.steps.failure();
    await print(logs);
    throw withFailure(error, { logs });
  }
}

const formatCount = (count: number, noun: string) => `${count} ${noun}${count === 1 ? "" : "s"}`;
