/** Runs a build, and writes its progress and log to standard error. */
import { buildImage } from "../../additions/builds/client.ts";
import type { BuiltImage } from "../../additions/builds/protocol.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import type { Cli } from "../cli.ts";
import { withProgress } from "../images/progress.ts";
import type { LocalBuild } from "./local_build.ts";

export async function showBuild(cli: Cli, { spec, context }: LocalBuild): Promise<BuiltImage> {
  const { api, namespace } = await cli.session();
  return buildImage(api, cli.env.clock, {
    namespace,
    spec,
    archive: () => withProgress(cli, "Uploading", context.sizeBytes, context.archive()),
    async onEvent(event) {
      if (event.type === "log") await cli.env.terminal.writeError(event.text);
      else if (event.type === "warning") await cli.warn(`Warning: ${event.message}`);
      else if (event.type === "upload")
        await cli.warn(`Uploading ${formatCount(context.fileCount, "file")} (${formatBytes(context.sizeBytes)})`);
      else if (event.ahead > 0) await cli.warn(`Waiting for ${formatCount(event.ahead, "build")} on ${event.node}`);
    },
  });
}

const formatCount = (count: number, noun: string) => `${count} ${noun}${count === 1 ? "" : "s"}`;
