/** A root shell on a host, over one SSH connection, so that SSH and sudo each ask for a password at most once. */
import { PassThrough } from "node:stream";
import { readLines } from "../../client/rest/watch.ts";
import { withinTime } from "../../env/clock.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";
import { runOverSsh } from "../ssh.ts";

export interface RootShell {
  /**
   * Runs a script, and returns its standard output. The script travels on standard input, so it may contain a secret.
   * If it fails, the error has `action` and the end of its output.
   */
  run(script: string, action: string, timeoutMs?: number): Promise<string>;
  /** Writes a file into the directory `$scratch`, which is deleted when the shell ends. */
  upload(name: string, bytes: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

export const endOfReply = "wherry-exit-code";

const minuteMs = 60_000;
/** The owner may have to type two passwords. */
const loginTimeoutMs = 5 * minuteMs;
const uploadTimeoutMs = 60 * minuteMs;
const shownLines = 25;

const preparation = `
export PATH="$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin" LC_ALL=C
umask 022
scratch=$(mktemp -d /var/tmp/wherry-setup.XXXXXX) || exit 1
trap 'rm -rf "$scratch"' EXIT
trap 'exit 1' HUP PIPE TERM
echo ${endOfReply} 0
`;

/** The output goes to files, so that a lost connection does not end a running script, such as dpkg, with SIGPIPE. */
const request = (script: string) => `
(
${script}
) </dev/null >"$scratch/.output" 2>"$scratch/.errors"
code=$?
cat "$scratch/.output"
[ "$code" = 0 ] || cat "$scratch/.errors"
printf '\\n${endOfReply} %s\\n' "$code"
`;

/** The bytes follow the first reply, because the shell itself would read ahead into them. */
const uploadRequest = (name: string, size: number) =>
  `echo ${endOfReply} 0; head -c ${size} >"$scratch/${name}" || exit 1; echo ${endOfReply} 0\n`;

export async function openRootShell(cli: Cli, target: string): Promise<RootShell> {
  const { clock } = cli.env;
  const input = new PassThrough();
  const ssh = runOverSsh(cli, target, '$S env SSH_CONNECTION="$SSH_CONNECTION" sh', { input });
  const lines = readLines(ssh.output);

  async function readReply(action: string): Promise<string> {
    const output: string[] = [];
    for (let line = await lines.next(); line.done !== true; line = await lines.next()) {
      if (line.value === `${endOfReply} 0`) return output.join("\n").trim();
      if (line.value.startsWith(`${endOfReply} `)) throw new Error(`cannot ${action}:\n${lastLines(output)}`);
      output.push(line.value);
    }
    const { code, stderr } = await ssh.exited;
    throw new Error(`cannot ${action}: ${stderr || `ssh exited with code ${code}`}`);
  }

  async function send(bytes: string | Uint8Array, action: string, timeoutMs: number): Promise<string> {
    input.write(bytes);
    const reply = await withinTime(clock, timeoutMs, readReply(action));
    if (reply === undefined) throw new Error(`cannot ${action}: no result after ${timeoutMs / minuteMs} minutes`);
    return reply;
  }

  await send(preparation, `log in to ${target} as root`, loginTimeoutMs);
  return {
    run: (script, action, timeoutMs = 2 * minuteMs) => send(request(script), action, timeoutMs),
    async upload(name, bytes) {
      const action = `copy ${name} to ${target}`;
      await send(uploadRequest(name, bytes.length), action, minuteMs);
      await send(bytes, action, uploadTimeoutMs);
    },
    async close() {
      input.end();
      await withinTime(clock, 5000, ssh.exited);
    },
  };
}

/** Formats a host's output, which may have control characters. */
export const indented = (lines: readonly string[]): string =>
  lines.map((line) => `  ${printable(line)}`.trimEnd()).join("\n");

const lastLines = (lines: readonly string[]) => indented(lines.filter((line) => line.trim() !== "").slice(-shownLines));
