/** Child processes of a test run. Their output is collected, so that steps can overlap without mixing their lines. */

export interface Result {
  readonly code: number | null;
  /** Standard output and standard error, interleaved. */
  readonly output: string;
  readonly seconds: number;
  /** Includes the children that the process has waited for. */
  readonly cpuSeconds: number;
}

/**
 * Linux shares a CPU between sessions first, and only then by `nice`. An idle process therefore gets its own session
 * with the lowest weight. Ctrl-C does not reach that session, so the process is killed when its parent exits.
 */
const atIdlePriority =
  '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec setpriv --pdeathsig KILL chrt --idle 0 "$@"';

/** The code is `null` if a signal has ended the command. With `idle`, it uses only spare CPU time. */
export async function run(command: readonly string[], options: { cwd: string; idle: boolean }): Promise<Result> {
  const { cwd, idle } = options;
  const startedAt = performance.now();
  // The shell reports a command that cannot start.
  const script = `exec 2>&1; ${idle ? atIdlePriority : 'exec "$@"'}`;
  const child = Bun.spawn(["sh", "-c", script, "sh", ...command], { cwd, env: process.env, detached: idle });
  const [output] = await Promise.all([new Response(child.stdout).text(), child.exited]);
  const cpuSeconds = Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1e6;
  return { code: child.exitCode, output, seconds: (performance.now() - startedAt) / 1000, cpuSeconds };
}

/** Starts the tasks in order, at most `limit` at a time. */
export async function runTasks(tasks: readonly (() => Promise<unknown>)[], limit: number): Promise<void> {
  const queue = [...tasks];
  const work = async () => {
    for (let task = queue.shift(); task !== undefined; task = queue.shift()) await task();
  };
  await Promise.all(Array.from({ length: limit }, work));
}
