/** Runs the Go toolchain, which fetches Kubernetes' modules and builds its clients. Wherry itself does not need Go. */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { z } from "zod";
import { cacheDirectory } from "../cache_directory.ts";
import { zipEntries } from "../zip.ts";

/** The Go release that the conformance suites need. */
const oldestMinor = 27;
const ownPrefix = join(cacheDirectory, "go");

/** The path of a `go` that is new enough: from PATH, from the directory of Go's installer, or from `ensureGo`. */
export function findGo(): string | undefined {
  const directories = [...(process.env.PATH ?? "").split(delimiter), "/usr/local/go/bin", join(ownPrefix, "bin")];
  const minorOf = (go: string) =>
    Number(/ go1\.(\d+)/.exec(spawnSync(go, ["version"], { cwd: tmpdir(), encoding: "utf8" }).stdout ?? "")?.[1]);
  return directories
    .map((directory) => join(directory, "go"))
    .find((go) => existsSync(go) && minorOf(go) >= oldestMinor);
}

/** Installs Go from conda-forge if Go is missing and micromamba is present. Returns whether Go is available. */
export function ensureGo(): boolean {
  if (findGo() !== undefined) return true;
  const args = ["create", "-y", "-p", ownPrefix, "-c", "conda-forge", `go-nocgo>=1.${oldestMinor}`];
  spawnSync("micromamba", args, { timeout: 300_000 });
  return findGo() !== undefined;
}

function spawnGo(args: readonly string[], directory: string) {
  const go = findGo();
  if (go === undefined) throw new Error(`Cannot find Go 1.${oldestMinor} or later: install it, and add it to PATH`);
  const env = { ...process.env, CGO_ENABLED: "0" };
  const done = spawnSync(go, args, { cwd: directory, env, encoding: "utf8", timeout: 1_200_000, maxBuffer: 2 ** 28 });
  const failure = () =>
    new Error(`Cannot run go ${args.join(" ")}: ${done.error?.message ?? (done.stderr || done.stdout).trim()}`);
  return { ...done, failure };
}

/** Throws if Go is missing, or if the command fails or takes more than 20 minutes. */
export function runGo(args: readonly string[], directory: string): void {
  const { status, failure } = spawnGo(args, directory);
  if (status !== 0) throw failure();
}

export interface GoModule {
  readonly version: string;
  /** The paths of all files, relative to the module's root. */
  readonly paths: readonly string[];
  read(path: string): string;
}

const Failed = z.object({ Error: z.string() });
const Downloaded = z.object({ Version: z.string(), Zip: z.string(), Sum: z.string() });

/** Fetches a module into Go's cache. A version such as "v0.37" means its newest patch release. */
export function openModule(name: string, wanted: string): GoModule {
  const { stdout, failure } = spawnGo(["mod", "download", "-json", `${name}@${wanted}`], tmpdir());
  // Go fails for a module that needs a newer compiler, but only after it has fetched and verified the archive. That is
  // enough to read the source.
  const output: unknown = JSON.parse(stdout || "{}");
  const { data } = Downloaded.safeParse(output);
  const reason = Failed.safeParse(output).data?.Error;
  if (data === undefined) throw reason === undefined ? failure() : new Error(`Cannot fetch ${reason}`);
  const root = `${name}@${data.Version}/`;
  const entries = zipEntries(readFileSync(data.Zip));
  return {
    version: data.Version,
    paths: [...entries.keys()].map((path) => path.slice(root.length)),
    read(path) {
      const inflate = entries.get(root + path);
      if (inflate === undefined) throw new Error(`Cannot read ${root}${path}: the module has no such file`);
      return inflate().toString();
    },
  };
}
