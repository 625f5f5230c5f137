import { Command } from "@commander-js/extra-typings";
import { describeError } from "../../../env/log.ts";
import { copyAndVerifyArchive, replacementManifest, scanArchive } from "../../../lib/images/archive.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { decompress } from "../../images/decompress.ts";
import { nodeDockerHosts } from "../../images/docker_hosts.ts";
import { type Daemon, destinationsOf, inspectDaemon, loadArchive } from "../../images/load_archive.ts";
import { withProgress } from "../../images/progress.ts";
import { absolutePath } from "../../path.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Load images from a docker save archive onto the nodes, for example in an air-gapped cluster")
    .argument("<file>", "Archive written by docker save; may be compressed")
    .option("--to <server>", "Target server as USER@HOST; may be repeated (default: all nodes)", collect)
    .addHelpText("after", "\nExample:\n  docker save shop:2 postgres:17 > images.tar; wherry images import images.tar")
    .action(async (file, { to }) => {
      const { files, commandRunner, workingDirectory } = cli.env;
      const path = absolutePath(workingDirectory, file);
      if ((await files.kindOf(path)) !== "file") throw new UsageError(`${file} does not exist or is not a file`);
      // `path` is a regular file, so this loop runs once.
      for await (const entry of files.walk(path)) {
        const read = () => decompress(commandRunner, entry.read());
        const contents = await scanArchive(read()).catch((error: unknown) => {
          throw new Error(`cannot import ${file}: ${describeError(error)}`);
        });
        const daemons: Daemon[] = [];
        for (const host of await nodeDockerHosts(cli, to)) daemons.push(await inspectDaemon(host));
        for (const destination of await destinationsOf(cli, contents, daemons)) {
          const { host, images, architecture } = destination;
          // Send the file as is, even if it is compressed. Repack it only if the archive's manifest must be rewritten
          // for the node's platform.
          const canSendUnchanged = replacementManifest(contents, images) === undefined;
          const size = canSendUnchanged
            ? entry.size
            : [...contents.sizes.values()].reduce((sum, fileSize) => sum + fileSize, 0);
          const archive = canSendUnchanged ? entry.read() : copyAndVerifyArchive(read(), { architecture });
          const upload = withProgress(cli, host.name, size, archive);
          const output = await loadArchive(destination, upload, `import ${file} on ${host.name}`);
          for (const line of output.trim().split("\n")) await cli.print(`${host.name}: ${line}`);
        }
      }
    });
}
