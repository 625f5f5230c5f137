import { Command } from "@commander-js/extra-typings";
import { clientCommand } from "../../../wherry_api/deploy/database_clients.ts";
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
      const command = clientCommand({ pod, service, engine }, database, ...stopAtError, ...args);
      await streamPod(
        cli,
        "exec",
        pod,
        { namespace: id.namespace, container: service, stdin: true, tty, quiet: true },
        command,
      );
    });
}
