/** A user's shell on a test host, where `wherry`, `kubectl` and `docker` use that host's node and Docker daemon. */
import { mkdir, symlink } from "node:fs/promises";
import { join } from "node:path";
import { type CommandOptions, type CommandResult, eventually } from "./command.ts";
import type { DockerInNamespace } from "./docker_in_namespace.ts";
import { executable, stockKubectl } from "./node_under_test.ts";

export class UserShell {
  readonly host: DockerInNamespace;
  readonly environment: Readonly<Record<string, string>>;

  private constructor(host: DockerInNamespace, environment: Readonly<Record<string, string>>) {
    this.host = host;
    this.environment = environment;
  }

  /** `variables` are added to the shell's environment. */
  static async at(host: DockerInNamespace, variables: Readonly<Record<string, string>> = {}): Promise<UserShell> {
    const bin = join(host.directory, "bin");
    await mkdir(bin);
    await symlink(executable, join(bin, "wherry"));
    await symlink(await stockKubectl(), join(bin, "kubectl"));
    const defaults = { PATH: `${bin}:${process.env.PATH}`, DOCKER_HOST: `unix://${host.socket}` };
    return new UserShell(host, { ...defaults, NO_PROXY: "*", no_proxy: "*", ...variables });
  }

  /** Starts the node and waits until it is Ready. Tolerates a heavily loaded host. */
  async startNode(flags: readonly string[] = []): Promise<void> {
    const { host } = this;
    const probe = `kubectl get --raw /api/v1/nodes/${host.name}/proxy/healthz && kubectl get nodes`;
    const isReady = async () => {
      // Restart the node as systemd would, because it exits if its proxy takes more than ten seconds to start.
      if (!host.isRunning) await host.startNode({ withoutReady: true, flags });
      await Bun.sleep(500);
      if (new RegExp(`^${host.name} +Ready `, "m").test((await this.try(probe)).stdout)) return true;
      throw new Error(`its log: ${host.nodeLog().slice(-2000)}`);
    };
    await eventually(`the node ${host.name}`, isReady, 300_000);
  }

  with(variables: Readonly<Record<string, string>>): UserShell {
    return new UserShell(this.host, { ...this.environment, ...variables });
  }

  /** Runs a bash script, which stops at the first command that fails. */
  try(script: string, options: CommandOptions = {}): Promise<CommandResult> {
    const env = { ...this.environment, ...options.env };
    const merged = { cwd: this.host.directory, timeoutMs: 400_000, ...options, env };
    return this.host.client("bash", ["-e", "-o", "pipefail", "-c", script], merged);
  }

  /** Runs a script and resolves to its standard output. Rejects if the script fails. */
  async run(script: string, options: CommandOptions = {}): Promise<string> {
    const { code, stdout, stderr } = await this.try(script, options);
    if (code !== 0) throw new Error(`${script}\nexited with ${code}: ${stderr}${stdout}`);
    return stdout;
  }

  /** Repeats a script until its output matches `expected`, whatever its exit code, and resolves to that output. */
  until(script: string, expected: string | RegExp, options: CommandOptions = {}): Promise<string> {
    const poll = async () => {
      const startedMs = performance.now();
      const { stdout, stderr } = await this.try(script, options);
      if (typeof expected === "string" ? stdout.includes(expected) : expected.test(stdout)) return stdout;
      // Back off on a loaded host, so that polling leaves CPU time for the awaited work.
      await Bun.sleep(Math.min(5000, 200 + performance.now() - startedMs));
      throw new Error(`it printed: ${stdout}${stderr}`);
    };
    return eventually(`${expected} of ${script}`, poll, 300_000);
  }

  /** Runs a command on a pseudo-terminal, and types `input` into it. */
  runOnTerminal(command: string, input: string, options: CommandOptions = {}): Promise<CommandResult> {
    const env = { ...options.env, LINE: command };
    return this.try('script -qec "$LINE" /dev/null', { ...options, env, input });
  }
}
