/** The network namespaces of one benchmark and the processes in them. `close` removes both. */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { processesOf } from "./stats.ts";

export const builtExecutable = join(import.meta.dirname, "..", "dist", "wherry");

interface Started {
  readonly pid: number;
  readonly output: string;
}

export class BenchNamespaces {
  /** A temporary directory for the benchmark's files. */
  readonly directory = mkdtempSync(join(tmpdir(), "wherry-bench-"));
  readonly #prefix: string;
  readonly #names = new Set<string>();
  readonly #children: ChildProcess[] = [];

  constructor(prefix = "") {
    this.#prefix = `wbench${prefix}${process.pid.toString(36)}`;
  }

  /** Returns the name of a namespace. The first call creates the namespace and brings its loopback interface up. */
  name(suffix = ""): string {
    const name = this.#prefix + suffix;
    if (!this.#names.has(name)) {
      this.#names.add(name);
      this.ip("netns", "add", name);
      this.ip("-n", name, "link", "set", "lo", "up");
    }
    return name;
  }

  ip(...args: string[]): void {
    const { status, stderr } = spawnSync("ip", args, { encoding: "utf8" });
    if (status !== 0) throw new Error(`ip ${args.join(" ")}: ${stderr}`);
  }

  /** Starts a process, and resolves once its output matches `ready`. */
  start(command: readonly string[], ready: RegExp, suffix = ""): Promise<Started> {
    const child = spawn("ip", ["netns", "exec", this.name(suffix), ...command], { stdio: ["ignore", "pipe", "pipe"] });
    this.#children.push(child);
    return new Promise((resolve, reject) => {
      let text = "";
      const read = (chunk: unknown) => {
        text = (text + chunk).slice(-100_000);
        if (ready.test(text)) resolve({ pid: child.pid ?? 0, output: text });
      };
      child.stdout.on("data", read);
      child.stderr.on("data", read);
      child.on("exit", (code) => reject(new Error(`${command.join(" ")} exited with code ${code}: ${text}`)));
    });
  }

  /** Runs a process to completion and returns its standard output. */
  run(command: readonly string[], suffix = ""): string {
    const options = { encoding: "utf8", maxBuffer: 2 ** 26 } as const;
    const { status, stdout, stderr } = spawnSync("ip", ["netns", "exec", this.name(suffix), ...command], options);
    if (status !== 0) throw new Error(`${command.join(" ")} exited with code ${status}: ${stdout}${stderr}`);
    if (stderr !== "") process.stderr.write(stderr);
    return stdout;
  }

  close(): void {
    for (const child of this.#children) child.kill("SIGKILL");
    // A proxy process outlives its parent, so it has to be killed separately.
    for (const program of [realpathSync(process.execPath), builtExecutable])
      for (const pid of processesOf(program, this.directory)) process.kill(pid, "SIGKILL");
    for (const name of this.#names) {
      // These are the children's own children, such as sshd's.
      const pids = spawnSync("ip", ["netns", "pids", name], { encoding: "utf8" }).stdout.match(/\d+/g);
      if (pids !== null) spawnSync("kill", ["-KILL", ...pids]);
      spawnSync("ip", ["netns", "del", name]);
    }
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** The number that follows the flag `name` on the command line. */
export function numberOption(name: string, fallback: number): number {
  const at = process.argv.indexOf(name);
  return at >= 0 ? Number(process.argv[at + 1]) : fallback;
}
