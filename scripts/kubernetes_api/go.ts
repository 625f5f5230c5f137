/** Runs the Go toolchain, which fetches Kubernetes' modules and builds its clients. Wherry itself does not need Go. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { z } from "zod";

/** The path of `go`, from PATH or from the directory that Go's own installer uses. */
export function findGo(): string | undefined {
  const directories = [...(process.env.PATH ?? "").split(delimiter), "/usr/local/go/bin"];
  return directories.map((directory) => join(directory, "go")).find((path) => existsSync(path));
}

/** Returns the standard output. Throws if Go is missing, or if the command fails or takes more than 20 minutes. */
export function runGo(args: readonly string[], directory = tmpdir()): string {
  const go = findGo();
  if (go === undefined)
    throw new Error('Cannot find Go: install it, for example with "apt-get install golang-go", and add it to PATH');
  const env = { ...process.env, CGO_ENABLED: "0" };
  const done = spawnSync(go, args, { cwd: directory, env, encoding: "utf8", timeout: 1_200_000, maxBuffer: 2 ** 28 });
  if (done.status === 0) return done.stdout;
  throw new Error(`Cannot run go ${args.join(" ")}: ${done.error?.message ?? (done.stderr || done.stdout).trim()}`);
}

const Module = z.object({ Version: z.string(), Dir: z.string() });

/** Fetches a module into Go's cache. A version such as "v0.37" means its newest patch release. */
export function downloadModule(path: string, version: string): { version: string; directory: string } {
  const { Version, Dir } = Module.parse(JSON.parse(runGo(["mod", "download", "-json", `${path}@${version}`])));
  return { version: Version, directory: Dir };
}
