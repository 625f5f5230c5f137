/** Writes a build's progress and log to standard error. */
import type { PackedContext } from "../../apps/builds/context/pack.ts";
import type { BuildEvent } from "../../apps/builds/protocol.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import type { Cli } from "../cli.ts";
import { showProgress, withProgress } from "../images/progress.ts";

export const archiveWithProgress = (cli: Cli, context: PackedContext) =>
  withProgress(cli, "Uploading", context.sizeBytes, context.archive());

/**
 * Prints one event. A "placed" event means that the build was assigned to a node, where `ahead` other builds run first.
 */
export async function showBuildEvent(cli: Cli, event: BuildEvent, context: PackedContext): Promise<void> {
  // An event can arrive during the upload, when the cursor is at the end of the progress line.
  await showProgress(cli, "");
  if (event.type === "log") await cli.env.terminal.writeError(event.text);
  else if (event.type === "warning") await cli.warn(`Warning: ${event.message}`);
  else if (event.type === "upload")
    await cli.warn(`Uploading ${formatCount(context.fileCount, "file")} (${formatBytes(context.sizeBytes)})`);
  else if (event.type === "placed" && event.ahead > 0)
    await cli.warn(`Waiting for ${formatCount(event.ahead, "build")} on ${event.node}`);
}

const formatCount = (count: number, noun: string) => `${count} ${noun}${count === 1 ? "" : "s"}`;
