/** Keeps `.git` out of a context, because it has the project's history and often a token. */
import type { CopySource } from "./copy_sources.ts";
import { IgnoreRules } from "./dockerignore.ts";
import { type ContextFiles, includedEntries } from "./pack.ts";

/** Returns the rules that exclude every `.git`, except for what a source or an exception of .dockerignore names. */
export function gitRulesText(dockerignoreText: string, sources: readonly CopySource[]): string {
  const exceptions = dockerignoreText.split("\n").filter((line) => /^!\s*(.*\/)?\.git(\/|$)/.test(line.trim()));
  const named = sources.filter(({ parts }) => parts.includes(".git")).map(({ parts }) => `!${parts.join("/")}`);
  return ["**/.git", ...exceptions, ...named].join("\n");
}

export const withoutGit = (context: ContextFiles, sources: readonly CopySource[]): ContextFiles => ({
  ...context,
  walk: (shouldEnter) =>
    includedEntries({
      dockerignoreText: gitRulesText(context.dockerignoreText, sources),
      walk: (isKept) => context.walk((path) => isKept(path) && shouldEnter(path)),
    }),
});

/** Whether only Wherry's rule keeps the context's own `.git` out, and not the owner's .dockerignore. */
export const isGitWithheld = ({ dockerignoreText }: ContextFiles, sources: readonly CopySource[]): boolean =>
  new IgnoreRules(gitRulesText(dockerignoreText, sources)).excludes(".git") &&
  !new IgnoreRules(dockerignoreText).excludes(".git");
