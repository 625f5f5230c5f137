/** Runs the host's PostgreSQL and the scripts as plain processes, in place of containers. */
import { execFile, spawn } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { PassThrough } from "node:stream";
import { promisify } from "node:util";
import type { RuntimeStream } from "../../../node/container/runtime.ts";
import { archiveArgs } from "../../../wherry_api/deploy/databases.ts";

const debian = "/usr/lib/postgresql";
const newest = existsSync(debian) ? readdirSync(debian).sort().at(-1) : undefined;
const bin = process.env.WHERRY_TEST_POSTGRES_BIN ?? `${debian}/${newest}/bin`;
export const hasPostgres = existsSync(`${bin}/initdb`);

/** PostgreSQL does not run as root. */
export const asOwner = process.getuid?.() === 0 ? ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"] : [];
const environment = { PATH: `${bin}:${process.env.PATH}`, LC_ALL: "C", POSTGRES_USER: "app" };

export async function run(...command: string[]): Promise<string> {
  const [program = "", ...args] = command;
  return (await promisify(execFile)(program, args, { env: environment, cwd: "/" })).stdout.trim();
}

export function startProcess([program = "", ...args]: readonly string[], directory: string): RuntimeStream {
  const child = spawn(program, args, { cwd: directory, env: { ...environment, PGDATA: directory } });
  const output = new PassThrough({ objectMode: true });
  for (const stream of ["stdout", "stderr"] as const)
    child[stream].on("data", (bytes) => output.write({ stream, bytes }));
  child.stdin.on("error", () => undefined);
  const exitCode = new Promise<number | undefined>((resolve) =>
    child.on("close", (code) => resolve(code ?? undefined)),
  );
  void exitCode.then(() => output.end());
  const endStdin = () => void child.stdin.end();
  const writeStdin = (bytes: Uint8Array) => new Promise<void>((resolve) => child.stdin.write(bytes, () => resolve()));
  return { output, exitCode, endStdin, close: endStdin, writeStdin, resize: async () => undefined };
}

/** A server that listens only on a socket in its data directory. */
export class TestPostgres {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  async initialize(): Promise<void> {
    await run(...asOwner, "initdb", "-D", this.directory, "-U", "app", "-A", "trust", "--no-sync", "--wal-segsize=1");
  }

  async start(...settings: string[]): Promise<void> {
    const own = ["listen_addresses=", `unix_socket_directories=${this.directory}`, "fsync=off", ...settings];
    const options = [...archiveArgs, ...own.flatMap((one) => ["-c", one])].map((one) => `'${one}'`).join(" ");
    await run(
      ...asOwner,
      "pg_ctl",
      "start",
      "-t600",
      "-D",
      this.directory,
      "-l",
      `${this.directory}.log`,
      "-o",
      options,
    );
  }

  async stop(mode = "immediate"): Promise<void> {
    if (existsSync(`${this.directory}/postmaster.pid`))
      await run(...asOwner, "pg_ctl", "stop", "-t600", "-D", this.directory, "-m", mode);
  }

  sql(...statements: string[]): Promise<string> {
    const commands = statements.flatMap((one) => ["-c", one]);
    return run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-h", this.directory, "-U", "app", "postgres", ...commands);
  }

  /** Copies the files while the server's processes are stopped. The copy does not name the running server. */
  async copyFrozen(to: string): Promise<void> {
    const [pid = ""] = readFileSync(`${this.directory}/postmaster.pid`, "utf8").split("\n");
    process.kill(Number(pid), "SIGSTOP");
    const pids = [pid, ...(await run("pgrep", "-P", pid)).split("\n")];
    try {
      await run("kill", "-STOP", ...pids).catch(() => undefined);
      await run("cp", "-a", this.directory, to);
      await run(
        "find",
        to,
        "-maxdepth",
        "1",
        "(",
        "-name",
        ".s.PGSQL*",
        "-o",
        "-name",
        "postmaster.pid",
        ")",
        "-delete",
      );
    } finally {
      await run("kill", "-CONT", ...pids).catch(() => undefined);
    }
  }
}
