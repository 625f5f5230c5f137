import { Command, Option } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { nodeKubeconfigPaths } from "../../client/session.ts";
import { UsageError } from "../../errors.ts";
import { absolutePath, splitPathList } from "../../path.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Print the kubeconfig of the node on this host, for kubectl and other clients")
    .option(
      "--data-dir <dir>",
      "Data directory of the node (default: $WHERRY_DATA_DIR, the running node's directory, or /var/lib/wherry)",
    )
    .option("--path", "Print only the path of the file")
    .addOption(new Option("--login <request>", "Create a login for wherry connect").hideHelp())
    .addHelpText("after", "\nExample:\n  wherry kubeconfig > ~/.kube/config")
    .action(async ({ dataDir, path, login }) => {
      const { workingDirectory, environment } = cli.env;
      const kubeconfigFlag = cli.flags.kubeconfig;
      const candidates =
        kubeconfigFlag !== undefined
          ? [kubeconfigFlag]
          : dataDir !== undefined
            ? [`${dataDir}/kubeconfig.yaml`]
            : [...(await nodeKubeconfigPaths(cli.env)), ...splitPathList(workingDirectory, environment.KUBECONFIG)];
      for (const file of candidates) {
        if (!(await cli.env.disk.exists(absolutePath(workingDirectory, file)))) continue;
        if (path === true) return cli.print(file);
        if (login !== undefined) {
          const { answerLoginQuestion } = await import("../../kubeconfig/owner_login.ts");
          return cli.print(JSON.stringify(await answerLoginQuestion(cli, file, login)));
        }
        return cli.env.terminal.write(await cli.env.disk.readFile(absolutePath(workingDirectory, file)));
      }
      throw new UsageError(
        `no kubeconfig at ${candidates.join(" or ")}: start a node with "wherry up", or specify --data-dir`,
      );
    });
}
