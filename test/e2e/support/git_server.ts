/** A real Git server (`git daemon`) with repositories that a test pushes to. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { freePort } from "../../../src/env/real/real.test_support.ts";
import { eventually, must } from "./command.ts";

/** By path: a file's text, a symlink, or null to delete the file. */
export type FileChanges = Readonly<Record<string, string | { readonly symlink: string } | null>>;

export interface GitServerOptions {
  /** The network namespace to listen in, such as a test host's `name` (default: the test's own). */
  readonly networkNamespace?: string;
  /** The default is 127.0.0.1. */
  readonly address?: string;
}

const env = {
  GIT_CONFIG_GLOBAL: "/dev/null",
  GIT_CONFIG_NOSYSTEM: "1",
  GIT_AUTHOR_NAME: "Ada Skipper",
  GIT_AUTHOR_EMAIL: "ada@example.com",
  GIT_COMMITTER_NAME: "Ada Skipper",
  GIT_COMMITTER_EMAIL: "ada@example.com",
};

export class GitServer {
  /** Contains the bare repositories, as NAME.git. */
  readonly directory: string;
  readonly #address: string;
  readonly #port: number;
  readonly #prefix: readonly string[];
  readonly #created = new Set<string>();
  #daemon: ChildProcess | undefined;

  private constructor(directory: string, port: number, { networkNamespace, address }: GitServerOptions) {
    this.directory = directory;
    this.#port = port;
    this.#address = address ?? "127.0.0.1";
    this.#prefix = networkNamespace === undefined ? [] : ["nsenter", `--net=/var/run/netns/${networkNamespace}`];
  }

  static async start(options: GitServerOptions = {}): Promise<GitServer> {
    const server = new GitServer(await mkdtemp(join(tmpdir(), "wherry-repositories-")), await freePort(), options);
    await server.listen();
    return server;
  }

  url(repository: string): string {
    return `git://${this.#address}:${this.#port}/${repository}.git`;
  }

  /** Commits the changes and pushes them to main, creating the repository if necessary. Resolves to the commit ID. */
  async push(repository: string, changes: FileChanges, subject = "Update"): Promise<string> {
    const workTree = join(this.directory, repository);
    if (!this.#created.has(repository)) {
      this.#created.add(repository);
      await must("git", ["init", "--quiet", "--initial-branch=main", "--bare", `${workTree}.git`], { env });
      await must("git", ["init", "--quiet", "--initial-branch=main", workTree], { env });
    }
    for (const [name, content] of Object.entries(changes)) {
      const path = join(workTree, name);
      await rm(path, { force: true });
      if (content === null) continue;
      await mkdir(dirname(path), { recursive: true });
      await (typeof content === "string" ? writeFile(path, content) : symlink(content.symlink, path));
    }
    await this.git(repository, "add", "--all");
    await this.git(repository, "commit", "--quiet", "--allow-empty", "--message", subject);
    await this.git(repository, "push", "--quiet", "--follow-tags", `${workTree}.git`, "main");
    return this.git(repository, "rev-parse", "HEAD");
  }

  /** Runs git in the repository's work tree. */
  async git(repository: string, ...args: string[]): Promise<string> {
    return (await must("git", args, { env, cwd: join(this.directory, repository) })).trim();
  }

  async listen(): Promise<void> {
    // `git daemon` would run this program as a child, which a signal to the parent can miss.
    const daemon = join((await must("git", ["--exec-path"])).trim(), "git-daemon");
    const where = [`--listen=${this.#address}`, `--port=${this.#port}`, `--base-path=${this.directory}`];
    const [program = "", ...args] = [...this.#prefix, daemon, "--verbose", "--reuseaddr", "--export-all", ...where];
    this.#daemon = spawn(program, args, { env: { ...process.env, ...env }, stdio: ["ignore", "ignore", "pipe"] });
    let log = "";
    this.#daemon.stderr?.on("data", (chunk: Buffer) => {
      log = (log + chunk.toString()).slice(0, 2000);
    });
    await eventually("git daemon to listen", () => log.includes("Ready to rumble"));
  }

  /** Makes the repositories unreachable until `listen` is called. */
  async stop(): Promise<void> {
    const daemon = this.#daemon;
    if (daemon === undefined || daemon.exitCode !== null || daemon.signalCode !== null) return;
    const exited = once(daemon, "exit");
    daemon.kill("SIGKILL");
    await exited;
  }

  async destroy(): Promise<void> {
    await this.stop();
    await rm(this.directory, { recursive: true, force: true });
  }
}
