import { readLines } from "../../client/rest/watch.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";

/**
 * Runs the automatic fixes, and prompts before each fix unless `skipsPrompts` is set. Returns the findings that remain.
 */
export async function applyFixes(
  cli: Cli,
  findings: readonly Finding[],
  skipsPrompts: boolean,
): Promise<readonly Finding[]> {
  const { terminal, hostInspector } = cli.env;
  const fixable = findings.filter(({ autoFixable }) => autoFixable);
  if (fixable.length === 0) {
    if (findings.length > 0) await cli.print("None of these problems can be fixed automatically.");
    return findings;
  }
  if (!skipsPrompts && !terminal.inputIsTerminal)
    throw new UsageError(
      "--fix asks for confirmation, but stdin is not a terminal: add --yes to apply the fixes without asking",
    );
  const answers = skipsPrompts ? undefined : readLines(terminal.input());
  const fixed = new Set<Finding>();
  for (const finding of fixable) {
    await cli.print(`\n${finding.finding}\n  ${finding.command}`);
    if (answers !== undefined) {
      await terminal.write("Run it? (yes/no) ");
      const { value } = await answers.next();
      if (!/^y(es)?$/i.test(String(value ?? "").trim())) continue;
    }
    const code = await hostInspector.run(finding.command);
    if (code === 0) fixed.add(finding);
    await cli.print(code === 0 ? "Done." : `The command failed with exit code ${code}; nothing else was changed.`);
  }
  return findings.filter((finding) => !fixed.has(finding));
}
