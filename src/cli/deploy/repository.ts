/** Identifies a project by its Git repository, whatever its checkout is named. */
import { posix } from "node:path";
import { gitTimeoutMs, repositoryRootOf } from "../builds/tracked_files.ts";
import type { Cli } from "../cli.ts";
import { readOutput } from "../ssh.ts";

/**
 * Returns "COMMIT:PATH": the repository's first commit, and the directory's path in it. Undefined if Git does not
 * answer, and for a shallow clone, which lacks that commit.
 */
export async function identifyRepository({ env }: Cli, directory: string): Promise<string | undefined> {
  const git = (...args: string[]) =>
    readOutput(env.commandRunner.start("git", ["-C", directory, ...args], undefined, gitTimeoutMs), "run Git");
  try {
    const top = await repositoryRootOf({ env }, directory);
    if (top === undefined) return undefined;
    if ((await git("rev-parse", "--is-shallow-repository")).trim() !== "false") return undefined;
    const commit = await git("rev-list", "--first-parent", "--max-parents=0", "HEAD", "--");
    return `${commit.trim()}:${posix.relative(top, directory)}`;
  } catch {
    return undefined;
  }
}
