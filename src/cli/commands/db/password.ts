import { Command } from "@commander-js/extra-typings";
import { readHistory } from "../../../apps/model/passwords/history.ts";
import { withinTime } from "../../../env/clock.ts";
import { appCommand } from "../../../health/diagnosis/command_text.ts";
import { selectForChange, selectionHelp } from "../../apps/selection.ts";
import { readHiddenLines } from "../../backup/keys.ts";
import type { Cli } from "../../cli.ts";
import { allowOption, withAllowFlagHints } from "../../compose/hazards.ts";
import { changePasswordOrUndo } from "../../databases/change_password.ts";
import { checkPassword } from "../../databases/check_password.ts";
import { selectDatabase } from "../../databases/select.ts";
import { UsageError } from "../../errors.ts";
import { parseDurationMs } from "../../flags.ts";
import { printable } from "../../output/table.ts";

const maxPasswordLength = 200;
const inputTimeoutMs = 60_000;

export function define(cli: Cli) {
  return new Command()
    .description(
      "Change the password of an app's PostgreSQL, MariaDB or MySQL in the database and in the app. The new password is read from the terminal or from standard input, and is generated if that is empty",
    )
    .argument("<app>", selectionHelp)
    .option("--generate", "Generate the password, and read no input")
    .addOption(allowOption)
    .option("--wait", "Wait for the end of the release's trial, about a minute more, and exit with its verdict")
    .option("--timeout <duration>", "How long the app may take to serve (default: 5m; 10m from Git)", parseDurationMs)
    .addHelpText("after", "\nExamples:\n  wherry db password shop\n  wherry db password shop <new-password.txt")
    .action(async (argument, { generate, allow, wait, timeout }) => {
      if (timeout === 0) throw new UsageError("--timeout must be more than 0, such as 10m");
      const { service, engine } = await selectDatabase(cli, argument, undefined);
      const app = await selectForChange(cli, argument);
      const { id, record } = app;
      if (engine === "redis")
        throw new Error(printable(`${service} reads its password at each start, so change it with wherry env`));
      if (record === undefined) throw new Error(printable(`${id.name} has no record. Deploy it once, and try again`));
      const history = await readHistory((await cli.session()).api, id);
      const { pending } = history.find(({ accounts }) => accounts.some((one) => one.service === service)) ?? {};
      const isAsked = !generate && !(pending !== undefined && cli.env.terminal.inputIsTerminal);
      const given = isAsked ? await readPassword(cli) : "";
      const password = given || pending || cli.env.random.bytes(20).toHex();
      if (password === pending) await cli.warn("Finishing the interrupted change of the password");
      const plan = await withAllowFlagHints(checkPassword(cli, record, service, password, allow ?? []));
      const options = { allow, waitsForVerdict: wait, timeoutMs: timeout };
      await changePasswordOrUndo(cli, app, plan, password, options);
      const show = appCommand("env", id, "--values");
      await cli.warn(printable(`The new password is in the variable ${plan.variable}. To see it, run: ${show}`));
    });
}

/** Returns "" if the user gives none. */
async function readPassword(cli: Cli): Promise<string> {
  const { terminal, clock } = cli.env;
  const password = terminal.inputIsTerminal ? await ask(cli) : await withinTime(clock, inputTimeoutMs, readInput(cli));
  if (password === undefined)
    throw new UsageError("standard input has not ended within a minute. To generate a password, add --generate");
  if (/\p{Cc}/u.test(password) || password.length > maxPasswordLength)
    throw new UsageError(`the password must be one line of at most ${maxPasswordLength} characters`);
  return password;
}

async function readInput({ env }: Cli): Promise<string> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of env.terminal.input()) {
    chunks.push(chunk);
    if (Buffer.concat(chunks).length > 8 * maxPasswordLength) break;
  }
  return Buffer.concat(chunks)
    .toString()
    .replace(/\r?\n$/, "");
}

async function ask(cli: Cli): Promise<string> {
  const { terminal } = cli.env;
  const lines = readHiddenLines(cli);
  const prompt = async (question: string) => {
    await terminal.writeError(question);
    const { value = "" } = await lines.next();
    await terminal.writeError("\n");
    return String(value);
  };
  terminal.setRaw(true);
  try {
    const password = await prompt("New password (leave it empty to generate one): ");
    if (password !== "" && (await prompt("Repeat the password: ")) !== password)
      throw new UsageError("the passwords do not match: try again");
    return password;
  } finally {
    terminal.setRaw(false);
    await lines.return(undefined);
  }
}
