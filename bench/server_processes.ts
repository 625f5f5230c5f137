/** Server processes and temporary directories that must not outlive a benchmark, even if it fails or is interrupted. */
import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";

const open = new Set<ServerProcesses>();
process.on("exit", () => {
  for (const servers of open) servers.kill();
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
  process.on(signal, () => process.exit(128 + constants.signals[signal]));

export class ServerProcesses {
  readonly directory: string;
  readonly #children: ChildProcess[] = [];

  constructor(prefix: string) {
    this.directory = mkdtempSync(join(tmpdir(), prefix));
    open.add(this);
  }

  get pids(): number[] {
    return this.#children.map(({ pid }) => pid ?? 0);
  }

  /** The kernel kills the process when this one dies, which also covers SIGKILL. */
  start(command: readonly string[], stdio: StdioOptions = "ignore"): ChildProcess {
    const child = spawn("setpriv", ["--pdeathsig", "KILL", ...command], { stdio });
    this.#children.push(child);
    return child;
  }

  /** Kills the processes and removes the directory. Synchronous, so that it can run in an exit handler. */
  kill(): void {
    for (const child of this.#children) child.kill("SIGKILL");
    // A process that is being killed can still create a file.
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
    open.delete(this);
  }
}
