/** Asks Git which files on the user's disk it tracks. */

import { posix } from "node:path";
import type { Repository } from "../../apps/builds/context/without_ignored.ts";
import { describeError } from "../../env/log.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import type { Cli } from "../cli.ts";
import { showNotices } from "../output/events.ts";
import { readOutput } from "../ssh.ts";

export const gitTimeoutMs = 60_000;

/** In a worktree or a submodule, .git is a file. */
export async function repositoryRootOf({ env }: Pick<Cli, "env">, directory: string): Promise<string | undefined> {
  if (await env.files.kindOf(posix.join(directory, ".git")).catch(() => undefined)) return directory;
  return directory === posix.dirname(directory) ? undefined : repositoryRootOf({ env }, posix.dirname(directory));
}

/** The paths are relative to `directory`. */
export async function listTracked({ env }: Cli, directory: string, ...flags: string[]): Promise<string[]> {
  const git = env.commandRunner.start("git", ["-C", directory, "ls-files", "-z", ...flags], undefined, gitTimeoutMs);
  return (await readOutput(git, "list the tracked files")).split("\0");
}

/** The paths are relative to `top`, the repository's root. A directory that a rule names stands for its contents. */
export async function listIgnored({ env }: Cli, top: string): Promise<string[]> {
  const flags = ["--porcelain", "-z", "--ignored=matching", "--untracked-files=all", "--no-renames"];
  const args = ["-C", top, "--no-optional-locks", "status", ...flags, "--ignore-submodules"];
  const output = await readOutput(
    env.commandRunner.start("git", args, undefined, gitTimeoutMs),
    "list the ignored files",
  );
  return output.split("\0").flatMap((line) => (line.startsWith("!! ") ? line.slice(3).replace(/\/$/, "") : []));
}

/** A command walks a project several times. */
const warned = new WeakSet<Cli>();

export function repositoryOnDisk(cli: Cli): Repository {
  let problem: string | undefined;
  return {
    async trackedIn(directory) {
      if ((await repositoryRootOf(cli, directory)) === undefined) return undefined;
      try {
        const tracked = new Set<string>();
        for (const file of await listTracked(cli, directory, "--recurse-submodules"))
          for (let path = file; path !== "." && !tracked.has(path); path = posix.dirname(path)) tracked.add(path);
        return (path) => tracked.has(path);
      } catch (error) {
        problem = describeError(error).split("\n")[0];
        return undefined;
      }
    },
    async noteLeftOut(paths) {
      if (problem === undefined || warned.has(cli)) return;
      warned.add(cli);
      const names = `${paths.slice(0, 20).join(", ")}${paths.length > 20 ? " and more" : ""}`;
      const note = noteOf`GitDidNotAnswer: .gitignore keeps ${names} out of the build, even if Git tracks them, because Git did not answer (${problem})`;
      await showNotices(cli, note);
    },
  };
}
