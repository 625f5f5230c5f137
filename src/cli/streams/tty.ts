import type { Cli } from "../cli.ts";

/** Whether a requested TTY can be used, which requires standard input to be a terminal. Warns if it is not. */
export async function canUseTty(cli: Cli, quiet = false): Promise<boolean> {
  if (cli.env.terminal.inputIsTerminal) return true;
  if (!quiet) await cli.warn("Unable to use a TTY - input is not a terminal or the right kind of file");
  return false;
}
