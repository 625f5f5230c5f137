import { PassThrough } from "node:stream";
import type { RunningCommand } from "../env/command_runner.ts";
import type { Cli, CliEnv } from "./cli.ts";
import { UsageError } from "./errors.ts";

const passwordRequest = "wherry-needs-password";
export const sshReadyLine = "wherry-ready";

/**
 * Runs the command in $1 on the server. If sudo needs a password, the script asks for it on standard output and reads
 * it from standard input, so it is never in a command line, a variable of the environment or a file. The client sends
 * the accepted password once more after the ready line, because sudo may be set to remember nothing.
 */
const sudoScript = `
if [ "$(id -u)" = 0 ]; then S=
elif ! command -v sudo >/dev/null; then echo "$(id -un) is not root, and sudo is not installed: log in as root" >&2; exit 1
elif { sudo -n true || sudo -n wherry version --client; } >/dev/null 2>&1; then S="sudo -n"
else
  while echo ${passwordRequest} && IFS= read -r password; do
    if problem=$(printf "%s\\n" "$password" | LC_ALL=C sudo -S -k -p "" true 2>&1); then
      echo ${sshReadyLine}
      exec sudo -S -k -p "" env S= SSH_CONNECTION="$SSH_CONNECTION" sh -c "$1"
    fi
    case $problem in *"try again"* | *"incorrect password"*) ;; *) echo "$problem" >&2; break ;; esac
  done
  exit 1
fi
echo ${sshReadyLine}
eval "$1"`;

/** Without a terminal, nothing echoes the password or alters the bytes. The others end the wait for a lost host. */
const sshFlags = ["-T", "-o", "ConnectTimeout=30", "-o", "ServerAliveInterval=20"];

const maxPasswordAttempts = 3;

/** The passwords that sudo has accepted, by target. They last for one command of Wherry. */
const sudoPasswords = new WeakMap<CliEnv, Map<string, string>>();

export interface SshOptions {
  readonly input?: AsyncIterable<Uint8Array> | undefined;
  /** If false, the command fails instead of asking for sudo's password. Default: true. */
  readonly asksForPassword?: boolean;
}

/**
 * Runs the shell command `line` on a server. The command can prefix a program with $S to run it as root. `target` is
 * "USER@HOST" or a host alias from the SSH configuration.
 */
export function runOverSsh(cli: Cli, target: string, line: string, options: SshOptions = {}): RunningCommand {
  const { input, asksForPassword = true } = options;
  const passwordLines = new PassThrough();
  let isReady = false;
  async function* standardInput(): AsyncGenerator<Uint8Array> {
    yield* passwordLines;
    if (isReady && input !== undefined) yield* input;
  }
  const command = `sh -c ${shellQuote(sudoScript)} sh ${shellQuote(line)}`;
  const args = [...sshFlags, "--", checkedTarget(target), command];
  const { output, exited } = cli.env.commandRunner.start("ssh", args, standardInput());

  async function* commandOutput(): AsyncGenerator<Uint8Array> {
    const prompt = sudoPrompt(cli, target, asksForPassword);
    // A login shell may print something first.
    let preamble = Buffer.alloc(0);
    try {
      for await (const chunk of output) {
        if (isReady) {
          yield chunk;
          continue;
        }
        preamble = Buffer.concat([preamble, chunk]);
        const readyAt = preamble.indexOf(`${sshReadyLine}\n`);
        if (readyAt >= 0) {
          isReady = true;
          passwordLines.end(prompt.accept());
          yield preamble.subarray(readyAt + sshReadyLine.length + 1);
        } else if (preamble.includes(`${passwordRequest}\n`)) {
          preamble = Buffer.alloc(0);
          passwordLines.write(await prompt.next());
        }
      }
    } finally {
      if (!isReady) passwordLines.end();
    }
  }
  return { output: commandOutput(), exited };
}

/** Supplies the lines with sudo's password for one connection. */
function sudoPrompt(cli: Cli, target: string, asksForPassword: boolean) {
  const accepted = sudoPasswords.get(cli.env) ?? new Map<string, string>();
  sudoPasswords.set(cli.env, accepted);
  let attempts = 0;
  let line: string | undefined;
  return {
    async next(): Promise<string> {
      if (attempts === maxPasswordAttempts) throw new Error(`sudo on ${target} rejected ${attempts} passwords`);
      if (attempts > 0) await cli.warn("Sorry, try again.");
      line = attempts === 0 ? accepted.get(target) : undefined;
      if (line === undefined && !asksForPassword) throw new Error(`sudo on ${target} needs a password`);
      line ??= `${await askForPassword(cli, target)}\n`;
      attempts++;
      return line;
    },
    /** Remembers the last line, and returns it. Undefined if sudo needed no password. */
    accept(): string | undefined {
      if (line !== undefined) accepted.set(target, line);
      return line;
    },
  };
}

async function askForPassword(cli: Cli, target: string): Promise<string> {
  const { terminal } = cli.env;
  if (!terminal.inputIsTerminal)
    throw new UsageError(
      `sudo on ${target} needs a password, but standard input is not a terminal: run this command in a terminal, or log in as root`,
    );
  const { readHiddenLines } = await import("./backup/keys.ts");
  terminal.setRaw(true);
  try {
    await terminal.writeError(`Password for sudo on ${target}: `);
    for await (const password of readHiddenLines(cli)) return password;
    throw new Error(`no password was entered for sudo on ${target}`);
  } finally {
    terminal.setRaw(false);
    await terminal.writeError("\n");
  }
}

export function checkedTarget(target: string): string {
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
