import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { nodeDockerHosts } from "../../images/docker_hosts.ts";
import { withProgress } from "../../images/progress.ts";
import { absolutePath } from "../../path.ts";
import { readOutput } from "../../ssh.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Load images from a docker save archive onto the nodes, for example in an air-gapped cluster")
    .argument("<file>", "Archive written by docker save; may be compressed")
    .option("--to <server>", "Target server as USER@HOST; may be repeated (default: all nodes)", collect)
    .addHelpText("after", "\nExample:\n  docker save shop:2 postgres:17 > images.tar; wherry images import images.tar")
    .action(async (file, { to }) => {
      const { files, workingDirectory } = cli.env;
      const path = absolutePath(workingDirectory, file);
      if ((await files.kindOf(path)) !== "file") throw new UsageError(`${file} does not exist or is not a file`);
      for (const engine of await nodeDockerHosts(cli, to)) {
        for await (const entry of files.walk(path)) {
          const load = engine.docker(["image", "load"], withProgress(cli, engine.name, entry.size, entry.read()));
          const output = await readOutput(load, `import ${file} on ${engine.name}`);
          for (const line of output.trim().split("\n")) await cli.print(`${engine.name}: ${line}`);
        }
      }
    });
}
