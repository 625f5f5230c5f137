import { Command } from "@commander-js/extra-typings";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { composeServicesOf, select, selectForChange, selectionHelp } from "../../apps/selection.ts";
import { rememberEnvFiles } from "../../builds/remember_env_files.ts";
import type { Cli } from "../../cli.ts";
import { allowOption } from "../../compose/hazards.ts";
import { changeVariables, listVariables, overriddenNotes } from "../../deploy/variables.ts";
import { UsageError } from "../../errors.ts";
import { collect, parseDurationMs } from "../../flags.ts";
import { eventsOption, showNotices } from "../../output/events.ts";
import { alignTabs, kubectlTableTabStops } from "../../output/tab_writer.ts";
import { printable } from "../../output/table.ts";
import { absolutePath } from "../../path.ts";
import { readVariableFlags } from "../../settings/variable_flags.ts";
import { printJson } from "../../sources/source_api.ts";

/** Each variable keeps one row, so a value with a line break or another control character is a JSON string. */
function valueText(value = "<unknown>"): string {
  if (printable(value) === value) return value;
  return JSON.stringify(value).replace(/\p{Cc}/gu, (one) => `\\u00${one.charCodeAt(0).toString(16)}`);
}

export function define(cli: Cli) {
  return new Command()
    .description("List an app's variables, or deploy a change of them. The current directory is not deployed")
    .argument("<app>", selectionHelp)
    .argument("[change...]", "NAME=VALUE sets a variable, and NAME- removes it")
    .option("--values", "List the values too; one with a line break is printed as a JSON string")
    .addOption(eventsOption("deployed", (operands, { envFile }) => operands.length > 1 || envFile !== undefined))
    .option("--env-file <file>", "Set the variables of a file; repeatable", collect)
    .addOption(allowOption)
    .option("--wait", "Wait for the end of the release's trial, about a minute more, and exit with its verdict")
    .option("--timeout <duration>", "How long the app may take to serve (default: 5m; 10m from Git)", parseDurationMs)
    .addHelpText(
      "after",
      "\nExamples:\n  wherry env shop\n  wherry env shop --values\n  wherry env shop LOG_LEVEL=debug OLD_KEY-",
    )
    .action(async (argument, changes, flags) => {
      const { values = false, output, envFile, allow, wait, timeout } = flags;
      const isChange = changes.length > 0 || envFile !== undefined;
      // The argument is not quoted, because it may be a part of a password.
      if (changes.some((one) => !/^[^=]+(=|-$)/.test(one)))
        throw new UsageError("a change must be NAME=VALUE, or NAME- to remove a variable. To see values, add --values");
      if (isChange && values) throw new UsageError("--values cannot be combined with a change");
      if (!isChange && (allow ?? wait ?? timeout) !== undefined)
        throw new UsageError("--allow, --wait and --timeout need a change, such as NAME=VALUE");
      if (timeout === 0) throw new UsageError("--timeout must be more than 0, such as 10m");
      const selection = await (isChange ? selectForChange : select)(cli, argument);
      const { id, service } = selection;
      if (isChange || id.type === "manifests") composeServicesOf(selection, (one) => ["set", "env", one, "--list"]);
      if (isChange) {
        if (service !== undefined)
          throw new UsageError(`variables belong to the whole app: leave out "/${service.name}"`);
        const variables = await readVariableFlags(cli, { envFile, env: changes });
        const files = (envFile ?? []).map((file) => absolutePath(cli.env.workingDirectory, file));
        await rememberEnvFiles(cli, id, files);
        await changeVariables(cli, selection, variables, { allow, waitsForVerdict: wait, timeoutMs: timeout });
        return showNotices(cli, ...(await overriddenNotes(cli, selection, variables)));
      }
      const items = await listVariables(cli, selection, values).catch((error: unknown) => {
        throw values && isForbidden(error) ? new Error("you may not see the values. Leave out --values") : error;
      });
      if (output === "json") return printJson(cli, { items });
      if (items.length === 0) return cli.warn(printable(`${argument} has no variables.`));
      const rows = items.map(({ name, services, value }) => [name, services.join(",") || "-", valueText(value)]);
      const lines = [["NAME", "SERVICES", "VALUE"], ...rows].map((row) => row.slice(0, values ? 3 : 2).map(printable));
      await cli.print(alignTabs(lines.map((row) => row.join("\t")).join("\n"), kubectlTableTabStops));
    });
}
