import { Command } from "@commander-js/extra-typings";
import { readSettings } from "../../../apps/model/settings/saved.ts";
import { readLines } from "../../../client/rest/watch.ts";
import { appCommand, namespaceToName, wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { DatabaseFacts, databaseRequest } from "../../../wherry_api/deploy/database_api.ts";
import {
  type ImportConnection,
  importIdOf,
  importWarning,
  loadDump,
  readRun,
} from "../../../wherry_api/deploy/database_import.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { selectionHelp } from "../../apps/selection.ts";
import type { Cli } from "../../cli.ts";
import { databaseOption, rethrowPlainly, selectDatabase } from "../../databases/select.ts";
import { ExitError, needsYes, UsageError, withFailure } from "../../errors.ts";
import { decompress } from "../../images/decompress.ts";
import { showProgress, withProgress } from "../../images/progress.ts";
import { eventsOption, showNotices } from "../../output/events.ts";
import { printableLines } from "../../output/printable_lines.ts";
import { absolutePath, directoryOf } from "../../path.ts";
import { ask } from "../../settings/hazard_prompt.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Replace an app's PostgreSQL or MariaDB database with a dump. The dump is loaded beside it first, so a failed import changes nothing, and the replaced data is kept",
    )
    .argument("<app>", selectionHelp)
    .argument("<file>", "Dump in plain, custom or tar format, which may be compressed; - for standard input")
    .option("-y, --yes", "Replace existing tables without asking")
    .addOption(databaseOption)
    .addOption(eventsOption("imported"))
    .addHelpText(
      "after",
      "\nExamples:\n  wherry db import shop latest.dump\n  ssh old-host pg_dump shop | wherry db import shop - --yes",
    )
    .action(async (argument, file, { yes, database }) => {
      const { terminal, random, commandRunner } = cli.env;
      const source = file === "-" ? { size: undefined, read: () => terminal.input() } : await openFile(cli, file);
      const { id: app, target } = await selectDatabase(cli, argument, database);
      const { api } = await cli.session();
      const facts = DatabaseFacts.parse(await api.json(databaseRequest("inspect", target)).catch(rethrowPlainly));
      const warning = importWarning(app.name, facts);
      if (warning !== undefined && !yes) {
        if (file === "-" || !terminal.inputIsTerminal)
          throw withFailure(
            new Error(printableLines(`nothing was changed: ${warning}. To confirm, add --yes`)),
            needsYes,
          );
        if (!/^y(es)?$/i.test(await ask(terminal, `warning: ${warning}\nGo ahead? [y/N] `)))
          throw new Error("nothing was changed");
      }
      const connection: ImportConnection = {
        lines: async (request, signal) => readLines(await api.stream(request, signal)),
        send: (request, body, signal) =>
          api.json({ ...request, body, contentType: "application/octet-stream" }, signal),
      };
      const show = async (type: string, text: string) => {
        await showProgress(cli, "");
        if (cli.events && type === "error") return cli.events.fail("ImportFailed", text);
        if (type === "note") return showNotices(cli, noteOf`ImportNote: ${text}`);
        await (type === "progress" ? cli.print : cli.warn)(
          printableLines(type === "progress" ? text : `${type}: ${text}`),
        );
      };
      const id = importIdOf(random.bytes(6));
      async function* dump() {
        // The server takes the common formats as they are, which keeps the upload small.
        yield* decompress(commandRunner, withProgress(cli, "Loading", source.size, source.read()), ["gzip", "zstd"]);
        await showProgress(cli, "Loading the last rows, and building indexes");
      }
      let ifInterrupted = "nothing was changed";
      const forget = cli.env.onInterrupt?.(() => [ifInterrupted]);
      try {
        if (!(await loadDump(connection, target, id, dump(), show).catch(rethrowPlainly))) throw new ExitError(1);
        const list = facts.engine === "postgres" ? "-l" : "-e 'SHOW DATABASES'";
        const shell = wherryCommand(["db", "shell", `${app.name}/${target.service}`], namespaceToName(app));
        ifInterrupted = `the server completes or undoes the import by itself, and starts ${app.name}. It has replaced the data if this then lists a new ${facts.database}_before_TIME, which has the old: ${shell} -- ${list}`;
        const swap = await api.stream(databaseRequest("swap", target, { id })).catch(rethrowPlainly);
        if (!(await readRun(readLines(swap), show, `the connection was lost, but ${ifInterrupted}`)))
          throw new ExitError(1);
      } finally {
        forget?.();
        await showProgress(cli, "");
      }
      const { releaseCommand } = (await readSettings(api, app).catch(() => undefined)) ?? {};
      if (releaseCommand)
        await showNotices(
          cli,
          noteOf`ReleaseCommandNotRun: the release command has not run on the dump. If it must, use "${appCommand("run", app)}": ${releaseCommand}`,
        );
    });
}

async function openFile({ env: { files, workingDirectory } }: Cli, file: string) {
  let path = absolutePath(workingDirectory, file);
  if ((await files.kindOf(path)) !== "file") throw new UsageError(`${file} does not exist or is not a file`);
  // The link for a shell's <(COMMAND) leads to no path.
  for (let links = 0; links < 40 && (await files.kindOf(path)) === "file"; links++)
    for await (const entry of files.walk(path)) {
      if (entry.type === "file") return entry;
      path = absolutePath(directoryOf(path), entry.target ?? "");
    }
  throw new UsageError(`${file} is not a regular file. To import from a pipe, name the file -`);
}
