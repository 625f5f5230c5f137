/** Identifies a project by its Git repository, whatever its checkout is named. */
import { posix } from "node:path";
import type { Release } from "../../apps/model/releases/release.ts";
import { gitTimeoutMs, repositoryRootOf } from "../builds/tracked_files.ts";
import type { Cli } from "../cli.ts";
import { readOutput } from "../ssh.ts";

function gitIn({ env }: Pick<Cli, "env">, directory: string) {
  return (...args: string[]) =>
    readOutput(env.commandRunner.start("git", ["-C", directory, ...args], undefined, gitTimeoutMs), "run Git");
}

/**
 * Returns "COMMIT:PATH": the repository's first commit, and the directory's path in it. Undefined if Git does not
 * answer, and for a shallow clone, which lacks that commit.
 */
export async function identifyRepository({ env }: Cli, directory: string): Promise<string | undefined> {
  const git = gitIn({ env }, directory);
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

/**
 * Returns the commit that is checked out. Undefined if Git does not answer, or if the commit has nothing in the
 * directory, as for a project inside a repository of dotfiles. Uncommitted files count in the whole repository, because
 * a build's context can lie outside the directory.
 */
export async function readCheckedOutCommit(cli: Pick<Cli, "env">, directory: string): Promise<Release["commit"]> {
  const git = gitIn(cli, directory);
  try {
    if ((await repositoryRootOf(cli, directory)) === undefined) return undefined;
    if ((await git("ls-tree", "--name-only", "HEAD")) === "") return undefined;
    const fields = await git(
      "log",
      "-1",
      "--no-show-signature",
      "--encoding=UTF-8",
      "--format=%H%n%an%n%s",
      "HEAD",
      "--",
    );
    const [id = "", author = "", subject = ""] = fields.split("\n");
    if (!/^[0-9a-f]{40,64}$/.test(id)) return undefined;
    const status = await git("--no-optional-locks", "status", "--porcelain", "--untracked-files=normal");
    return { id, subject, author, hasUncommittedFiles: status !== "" };
  } catch {
    return undefined;
  }
}
