import { Command } from "@commander-js/extra-typings";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { databaseCommand, shellScripts } from "../../../wherry_api/deploy/database_clients.ts";
import { selectionHelp } from "../../apps/selection.ts";
import type { Cli } from "../../cli.ts";
import { databaseOption, selectDatabase } from "../../databases/select.ts";
import { streamPod } from "../../streams/pod_stream.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Open psql, mariadb, mysql or redis-cli in an app's database, and exit with its exit code")
    .argument("<app>", selectionHelp)
    .argument("[args...]", "Arguments of that program, after --")
    .addOption(databaseOption)
    .addHelpText(
      "after",
      "\nExamples:\n  wherry db shell shop\n  wherry db shell shop -- -c 'select count(*) from orders'\n  wherry db shell shop/redis",
    )
    .action(async (argument, args, { database }) => {
      const { pod, service, engine, id } = await selectDatabase(cli, argument, database);
      const { inputIsTerminal, outputIsTerminal } = cli.env.terminal;
      const tty = (inputIsTerminal && outputIsTerminal) || undefined;
      // psql would go on after an error in a script, and exit with 0.
      const stopAtError = engine === "postgres" && !inputIsTerminal ? ["-v", "ON_ERROR_STOP=1"] : [];
      const password = engine === "redis" ? [requiredPassword(pod, service)] : [];
      const command = databaseCommand(engine, database, shellScripts[engine], ...stopAtError, ...password, ...args);
      await streamPod(
        cli,
        "exec",
        pod,
        { namespace: id.namespace, container: service, stdin: true, tty, quiet: true },
        command,
      );
    });
}

function requiredPassword(pod: Observed<Pod>, service: string): string {
  const { command = [], args = [] } = pod.spec.containers.find(({ name }) => name === service) ?? {};
  const words = [...command, ...args];
  return words.find((_, at) => words[at - 1] === "--requirepass")?.replaceAll("$$", "$") ?? "";
}
