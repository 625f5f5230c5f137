/** A Windows laptop under Wine, in the server's network namespace. */
import { spawn, spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { unpackBunRuntime } from "../../../packaging/bun_runtime.ts";
import { type CommandOptions, capture, eventually, must } from "../../e2e/support/command.ts";
import type { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";
import { root } from "../../e2e/support/node_under_test.ts";

export const wineScript = join(import.meta.dirname, "wine.sh");
const timeoutMs = 600_000;

export class Laptop {
  /** C:\work. */
  readonly directory: string;
  readonly #host: DockerInNamespace;

  constructor(host: DockerInNamespace) {
    this.#host = host;
    this.directory = join(host.directory, "laptop");
  }

  /** Builds wherry.exe and git.exe. The result stops answering Git's calls. */
  async install(): Promise<Disposable> {
    const [bin, calls] = [join(this.directory, "bin"), join(this.directory, "git-calls")];
    for (const path of [bin, calls, join(this.directory, "Ann Lee")]) mkdirSync(path, { recursive: true });
    const bun = (...args: string[]) => must(process.execPath, args, { cwd: root, timeoutMs });
    await bun("scripts/build.ts", "--client", "windows-amd64", "--outfile", join(bin, "wherry.exe"));
    const runtime = unpackBunRuntime(root, "windows-amd64", join(this.#host.directory, "runtime"));
    const target = ["--target=bun-windows-x64", `--compile-executable-path=${runtime}`];
    await bun(
      "build",
      "--compile",
      ...target,
      join(import.meta.dirname, "git_stand_in.ts"),
      `--outfile=${bin}/git.exe`,
    );
    const timer = setInterval(() => this.#answerGit(calls), 20);
    return { [Symbol.dispose]: () => clearInterval(timer) };
  }

  #answerGit(calls: string): void {
    for (const path of readdirSync(calls).flatMap((name) => (name.endsWith(".request") ? join(calls, name) : []))) {
      const args = z.array(z.string()).parse(JSON.parse(readFileSync(path, "utf8")));
      const onLinux = args.map((arg) => arg.replace(/^C:\\work/, this.directory).replaceAll("\\", "/"));
      const { status, stdout, stderr } = spawnSync("git", onLinux, { encoding: "utf8", timeout: 60_000 });
      writeFileSync(path, JSON.stringify({ code: status, stdout, stderr }));
      renameSync(path, path.replace(/request$/, "answer"));
    }
  }

  #command(cwd: string, args: readonly string[]): string[] {
    const inServer = ["nsenter", `--net=/var/run/netns/${this.#host.name}`];
    return [...inServer, wineScript, this.directory, cwd, "C:\\work\\bin\\wherry.exe", ...args];
  }

  /** Wine sets USERPROFILE itself, so the home directory is in its own tree. */
  get userKubeconfig(): string {
    return join(process.env.WINE_WORK ?? "/var/tmp/wherry-wine", "root/root/.wine/drive_c/users/root/.kube/config");
  }

  signOut(): void {
    rmSync(this.userKubeconfig, { force: true });
  }

  /** Runs wherry.exe in C:\work\CWD. */
  async run(cwd: string, args: readonly string[], options: CommandOptions = {}) {
    const { code, stdout, stderr } = await capture(
      "env",
      ["-u", "KUBECONFIG", ...this.#assigned(options), ...this.#command(cwd, args)],
      { input: options.input ?? "", timeoutMs },
    );
    if (process.env.VERBOSE) console.log(`> wherry ${args.join(" ")}\n${stdout}${stderr}`);
    return { code, stdout, output: stdout + stderr };
  }

  #assigned({ env = {} }: CommandOptions): string[] {
    return Object.entries(env).map(([name, value]) => `${name}=${value}`);
  }

  async mustRun(cwd: string, args: readonly string[], options: CommandOptions = {}): Promise<string> {
    const { code, output } = await this.run(cwd, args, options);
    if (code !== 0) throw new Error(`wherry ${args.join(" ")} exited with ${code}:\n${output}`);
    return output;
  }

  /** Runs wherry.exe in a terminal of 100 columns and 30 rows, and types each text once its prompt has appeared. */
  async inTerminal(args: readonly string[], dialogue: readonly (readonly [prompt: RegExp, typed: string])[]) {
    const quoted = this.#command(".", args).map((arg) => `'${arg.replaceAll("'", "'\\''")}'`);
    const line = `stty cols 100 rows 30; exec env -u KUBECONFIG ${quoted.join(" ")}`;
    const child = spawn("script", ["-qec", line, "/dev/null"], { stdio: ["pipe", "pipe", "inherit"] });
    let output = "";
    child.stdout.on("data", (chunk) => {
      // Wine's console draws spaces as movements of the cursor.
      output += `${chunk}`
        .replaceAll("\u001b", "^[")
        .replace(/\^\[\[([?\d;]*)(\w)/g, (_, _count, verb) => (verb === "C" ? " " : ""));
    });
    try {
      for (const [prompt, typed] of dialogue) {
        await eventually(`the terminal shows ${prompt}`, () => prompt.test(output), 90_000);
        child.stdin.write(typed);
      }
      await eventually("the command ends", () => child.exitCode !== null, 60_000);
      return { code: child.exitCode, output };
    } catch (cause) {
      throw new Error(`wherry ${args.join(" ")} has shown:\n${output}`, { cause });
    } finally {
      child.kill();
    }
  }
}
