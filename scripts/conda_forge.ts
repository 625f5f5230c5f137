/** Programs from conda-forge for the tests, each in a prefix of its own in the cache. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { cacheDirectory } from "./cache_directory.ts";

/** Returns the program's path. The first call installs it, and throws if micromamba is missing or fails. */
export function condaProgram(program: string, specification = program): string {
  const prefix = join(cacheDirectory, `conda-${program}`);
  const path = join(prefix, "bin", program);
  if (existsSync(path)) return path;
  if (Bun.which("micromamba") === null) throw new Error(`Cannot install ${program}: micromamba is not on the PATH`);
  console.error(`installing ${program} from conda-forge`);
  const args = ["create", "-y", "-q", "-p", prefix, "-c", "conda-forge", specification];
  execFileSync("micromamba", args, { stdio: "pipe", timeout: 1_200_000 });
  return path;
}

/** Like `condaProgram`, but prints the reason and returns null if the program cannot be installed. */
export function optionalCondaProgram(program: string, specification = program): string | null {
  try {
    return condaProgram(program, specification);
  } catch (error) {
    console.error(`the tests that need ${program} are skipped: ${error instanceof Error ? error.message : error}`);
    return null;
  }
}
