/** Child processes of a test run. Their output is collected, so that steps can overlap without mixing their lines. */
import { spawn } from "node:child_process";

export interface Result {
  readonly code: number | null;
  /** Standard output and standard error, interleaved. */
  readonly output: string;
  readonly seconds: number;
}

/**
 * Linux shares a CPU between sessions first, and only then by `nice`. An idle process therefore gets its own session
 * with the lowest weight. Ctrl-C does not reach that session, so the process is killed when its parent exits.
 */
const atIdlePriority =
  '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec setpriv --pdeathsig KILL chrt --idle 0 "$@"';

/** Never rejects: a command that cannot start has the code `null`. With `idle`, it uses only spare CPU time. */
export function run(command: readonly string[], options: { cwd: string; idle: boolean }): Promise<Result> {
  const { cwd, idle } = options;
  const [program = "", ...args] = idle ? ["sh", "-c", atIdlePriority, "sh", ...command] : command;
  const startedAt = performance.now();
  return new Promise((resolve) => {
    const child = spawn(program, args, { cwd, detached: idle, stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (text: string) => {
        output += text;
      });
    const finish = (code: number | null) => resolve({ code, output, seconds: (performance.now() - startedAt) / 1000 });
    child.on("error", (error) => {
      output += `${error.message}\n`;
      finish(null);
    });
    child.on("close", finish);
  });
}

/** Starts the tasks in order, at most `limit` at a time. */
export async function runTasks(tasks: readonly (() => Promise<unknown>)[], limit: number): Promise<void> {
  const queue = [...tasks];
  const work = async () => {
    for (let task = queue.shift(); task !== undefined; task = queue.shift()) await task();
  };
  await Promise.all(Array.from({ length: limit }, work));
}
