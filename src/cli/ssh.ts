import type { RunningCommand } from "../env/command_runner.ts";
import type { Cli } from "./cli.ts";
import { UsageError } from "./errors.ts";

/** Docker and the node's files need root, so any other user must have passwordless sudo. */
const asRoot = 'S=; [ "$(id -u)" = 0 ] || S="sudo -n"; ';

/** Runs a line of shell on a server as root. `target`: "USER@HOST", or what ssh's configuration calls it. */
export function runOverSsh(
  { env }: Cli,
  target: string,
  line: string,
  input?: AsyncIterable<Uint8Array>,
): RunningCommand {
  return env.programs.start("ssh", ["--", checkedTarget(target), asRoot + line], input);
}

function checkedTarget(target: string): string {
  if (/^[^\s-]\S*$/.test(target)) return target;
  throw new UsageError(`"${target}" is not a valid SSH target: use USER@HOST`);
}

/** All that a program prints. Rejects with its own words when it fails. */
export async function readOutput(running: RunningCommand, doing: string): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  for await (const chunk of running.output) text += decoder.decode(chunk, { stream: true });
  await waitForSuccess(running, doing);
  return text;
}

export async function waitForSuccess({ ended }: RunningCommand, doing: string): Promise<void> {
  const { code, errors } = await ended;
  if (code !== 0)
    throw new Error(`cannot ${doing}: ${errors === "" ? `the command exited with code ${code}` : errors}`);
}

/** As a shell takes it for one word. */
export const shellQuote = (word: string) => `'${word.replaceAll("'", "'\\''")}'`;
