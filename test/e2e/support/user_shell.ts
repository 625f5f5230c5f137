/** A user's shell on a test host, where `wherry`, `kubectl` and `docker` use that host's node and Docker daemon. */
import { mkdir, symlink } from "node:fs/promises";
import { join } from "node:path";
import { type CommandOptions, type CommandResult, eventually } from "./command.ts";
import type { DockerInNamespace } from "./docker_in_namespace.ts";
import { executable, stockKubectl } from "./node_under_test.ts";

export class UserShell {
  readonly machine: DockerInNamespace;
  readonly environment: Readonly<Record<string, string>>;

  private constructor(machine: DockerInNamespace, environment: Readonly<Record<string, string>>) {
    this.machine = machine;
    this.environment = environment;
  }

  /** `variables` are added to the shell's environment. */
  static async at(machine: DockerInNamespace, more: Readonly<Record<string, string>> = {}): Promise<UserShell> {
    const bin = join(machine.directory, "bin");
    await mkdir(bin);
    await symlink(executable, join(bin, "wherry"));
    await symlink(await stockKubectl(), join(bin, "kubectl"));
    const own = { PATH: `${bin}:${process.env.PATH}`, DOCKER_HOST: `unix://${machine.socket}` };
    return new UserShell(machine, { ...own, NO_PROXY: "*", no_proxy: "*", ...more });
  }

  /** Starts the node and waits until it is Ready. Tolerates a heavily loaded host. */
  async startNode(flags: readonly string[] = []): Promise<void> {
    const { machine } = this;
    const asking = `kubectl get --raw /api/v1/nodes/${machine.name}/proxy/healthz && kubectl get nodes`;
    const isReady = async () => {
      // Restart the node as systemd would, because it exits if its proxy takes more than ten seconds to start.
      if (!machine.isRunning) await machine.startNode({ withoutReady: true, flags });
      await Bun.sleep(500);
      if (new RegExp(`^${machine.name} +Ready `, "m").test((await this.try(asking)).stdout)) return true;
      throw new Error(`its log: ${machine.nodeLog().slice(-2000)}`);
    };
    await eventually(`the node ${machine.name}`, isReady, 300_000);
  }

  with(more: Readonly<Record<string, string>>): UserShell {
    return new UserShell(this.machine, { ...this.environment, ...more });
  }

  /** Runs a bash script, which stops at the first command that fails. */
  try(lines: string, options: CommandOptions = {}): Promise<CommandResult> {
    const env = { ...this.environment, ...options.env };
    const how = { cwd: this.machine.directory, timeoutMs: 400_000, ...options, env };
    return this.machine.client("bash", ["-e", "-o", "pipefail", "-c", lines], how);
  }

  /** Runs a script and resolves to its standard output. Rejects if the script fails. */
  async run(lines: string, options: CommandOptions = {}): Promise<string> {
    const { code, stdout, stderr } = await this.try(lines, options);
    if (code !== 0) throw new Error(`${lines}\nended with ${code}: ${stderr}${stdout}`);
    return stdout;
  }

  /** Repeats a script until its output matches `expected`, whatever its exit code, and resolves to that output. */
  until(lines: string, wanted: string | RegExp, options: CommandOptions = {}): Promise<string> {
    const look = async () => {
      const startedMs = performance.now();
      const { stdout, stderr } = await this.try(lines, options);
      if (typeof wanted === "string" ? stdout.includes(wanted) : wanted.test(stdout)) return stdout;
      // Back off on a loaded host, so that polling leaves CPU time for the awaited work.
      await Bun.sleep(Math.min(5000, 200 + performance.now() - startedMs));
      throw new Error(`it printed: ${stdout}${stderr}`);
    };
    return eventually(`${wanted} of ${lines}`, look, 300_000);
  }

  /** Runs a command on a pseudo-terminal, and types `input` into it. */
  answering(line: string, typed: string, options: CommandOptions = {}): Promise<CommandResult> {
    const env = { ...options.env, LINE: line };
    return this.try('script -qec "$LINE" /dev/null', { ...options, env, input: typed });
  }
}
