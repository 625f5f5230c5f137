import { readLines } from "../../client/rest/watch.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";

/** Asks a question, and resolves to whether the answer is yes. */
export type Ask = (question: string) => Promise<boolean>;

/** Undefined if stdin is not a terminal. A command's questions share one reader, so that no answer is lost. */
export function questionsOnTerminal({ env: { terminal } }: Cli): Ask | undefined {
  if (!terminal.inputIsTerminal) return undefined;
  let answers: AsyncIterator<string> | undefined;
  return async (question) => {
    await terminal.write(`${question} (yes/no) `);
    answers ??= readLines(terminal.input());
    return /^y(es)?$/i.test(String((await answers.next()).value ?? "").trim());
  };
}

/** Runs the automatic fixes, and asks before each unless `skipsPrompts` is set. Returns the findings that remain. */
export async function applyFixes(
  cli: Cli,
  findings: readonly Finding[],
  skipsPrompts: boolean,
  ask: Ask | undefined,
): Promise<readonly Finding[]> {
  const { hostInspector } = cli.env;
  const fixable = findings.filter(({ autoFixable }) => autoFixable);
  if (fixable.length === 0) {
    if (findings.length > 0) await cli.print("None of these problems can be fixed automatically.");
    return findings;
  }
  if (!skipsPrompts && ask === undefined)
    throw new UsageError(
      "--fix asks for confirmation, but stdin is not a terminal: add --yes to apply the fixes without asking",
    );
  const fixed = new Set<Finding>();
  for (const finding of fixable) {
    await cli.print(`\n${finding.finding}\n  ${finding.command}`);
    if (!skipsPrompts && !(await ask?.("Run it?"))) continue;
    const code = await hostInspector.run(finding.command);
    if (code === 0) fixed.add(finding);
    await cli.print(code === 0 ? "Done." : `The command failed with exit code ${code}; nothing else was changed.`);
  }
  return findings.filter((finding) => !fixed.has(finding));
}
