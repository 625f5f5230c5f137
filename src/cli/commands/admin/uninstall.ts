import { Command } from "@commander-js/extra-typings";
import { describeUnrecognizedEntries } from "../../../cluster/installation/data_directory.ts";
import { findLocalNode } from "../../../cluster/installation/local_node.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { serverOnlyError } from "../../help/server_only.ts";
import { absolutePath } from "../../path.ts";
import { askForConfirmation } from "../../volumes/replica_prompts.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Remove Wherry from this host: the node's containers, networks, firewall rules and data, a relay, and the binary if install.sh installed it",
    )
    .option(
      "--keep-program",
      "Remove the node but keep the binary and any witness or relay, for example to join another cluster",
    )
    .option(
      "--data-dir <dir>",
      "Remove only the node with this data directory, and keep the binary (default: $WHERRY_DATA_DIR, the service's directory, or /var/lib/wherry)",
    )
    .option(
      "--docker-host <url>",
      "Docker daemon of the node (default: $WHERRY_DOCKER_HOST, the node's setting, $DOCKER_HOST, or the local socket)",
    )
    .option("-y, --yes", "Do not ask for confirmation")
    .addHelpText("after", "\nExample:\n  wherry uninstall --yes")
    .action(async ({ dataDir, dockerHost, yes, keepProgram }) => {
      const { uninstall, environment, terminal, workingDirectory, disk } = cli.env;
      if (uninstall === undefined) throw serverOnlyError("uninstalling");
      // Other commands treat an empty WHERRY_DATA_DIR as unset, but here that would be dangerous. The user probably
      // meant to name one node, and the default would remove the installed node and the binary instead.
      if (dataDir === undefined && environment.WHERRY_DATA_DIR === "")
        throw new UsageError("WHERRY_DATA_DIR is empty: specify the node's data directory, or unset the variable");
      const requestedDataDir = dataDir ?? environment.WHERRY_DATA_DIR;
      // Hide the rest of `cli.env` from `findLocalNode`, so that it finds the installed service. Otherwise it would
      // prefer a running `wherry up` process, which may use a different data directory.
      const localNode = await findLocalNode(
        { disk, environment },
        { dataDir: requestedDataDir && absolutePath(workingDirectory, requestedDataDir), dockerHost },
      );
      if (requestedDataDir === "") throw new UsageError("--data-dir is empty: specify the node's data directory");
      if (dockerHost === "")
        throw new UsageError("--docker-host is empty: specify the node's Docker daemon, or omit the flag");
      const directory = localNode.dataDir;
      const uninstallTarget = {
        dataDir: directory,
        dockerHost: localNode.dockerHost,
        removesBinary: !keepProgram && requestedDataDir === undefined,
      };
      const warning = await describeUnrecognizedEntries(disk, directory);
      if (warning !== undefined) await cli.warn(`Warning: ${warning}`);
      const itemsToRemove = await uninstall.list(uninstallTarget);
      if (itemsToRemove.length === 0) return cli.print(`There is no node in ${directory}: nothing to remove.`);
      if (yes !== true) {
        if (!terminal.inputIsTerminal)
          throw new UsageError("cannot ask for confirmation because standard input is not a terminal: use --yes");
        await cli.print(`This permanently removes:\n${itemsToRemove.map((line) => `  ${line}`).join("\n")}`);
        if (!(await askForConfirmation(cli))) return cli.print("Nothing was removed.");
      }
      await uninstall.remove(uninstallTarget, cli.print);
    });
}
