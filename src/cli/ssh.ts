import type { RunningCommand } from "../env/command_runner.ts";
import type { Cli } from "./cli.ts";
import { UsageError } from "./errors.ts";

/**
 * A shell prefix that sets $S to "sudo -n", or to nothing if the user is root. Docker and the node's files require
 * root, so a non-root user needs passwordless sudo.
 */
const sudoPrefix = 'S=; [ "$(id -u)" = 0 ] || S="sudo -n"; ';

/**
 * Runs the shell command `line` on a server. The command can prefix a program with $S to run it as root. `target` is
 * "USER@HOST" or a host alias from the SSH configuration.
 */
export function runOverSsh(
  { env }: Cli,
  target: string,
  line: string,
  input?: AsyncIterable<Uint8Array>,
): RunningCommand {
  return env.commandRunner.start("ssh", ["--", checkedTarget(target), sudoPrefix + line], input);
}

function checkedTarget(target: string): string {
  if (/^[^\s-]\S*$/.test(target)) return target;
  throw new UsageError(`"${target}" is not a valid SSH target: use USER@HOST`);
}

/** Reads all output of a process. If the process fails, throws an error with its stderr. */
export async function readOutput(running: RunningCommand, action: string): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  for await (const chunk of running.output) text += decoder.decode(chunk, { stream: true });
  await waitForSuccess(running, action);
  return text;
}

export async function waitForSuccess({ exited }: RunningCommand, action: string): Promise<void> {
  const { code, stderr } = await exited;
  if (code !== 0)
    throw new Error(`cannot ${action}: ${stderr === "" ? `the command exited with code ${code}` : stderr}`);
}

/** Quotes a string as one shell argument. */
export const shellQuote = (arg: string) => `'${arg.replaceAll("'", "'\\''")}'`;
