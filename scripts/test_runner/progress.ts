/**
 * The steps that have passed, for `--resume`. Each line of the file names its source, so a result never counts for
 * another one. A line that a power cut has torn is ignored.
 */
import { appendFileSync, existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { z } from "zod";
import { describeSource } from "./git_changes.ts";
import type { Outcome } from "./tally.ts";

/** The release check sets it to a part's file. Whatever the part runs then continues after the steps in that file. */
export const progressVariable = "WHERRY_TEST_PROGRESS";

const Line = z.object({
  source: z.string(),
  step: z.string(),
  outcome: z.object({
    passed: z.number(),
    failed: z.array(z.string()),
    skipped: z.array(z.string()),
    empty: z.array(z.string()),
  }),
});

function parseLine(line: string): z.infer<typeof Line>[] {
  try {
    return [Line.parse(JSON.parse(line))];
  } catch {
    return [];
  }
}

export class Progress {
  readonly #path: string;
  readonly #describeSource: () => string;
  readonly #source: string;
  readonly #earlier: ReadonlyMap<string, Outcome>;

  /** Unless `isResume`, the results of the earlier run are deleted. */
  constructor(path: string, describeSource: () => string, isResume: boolean) {
    this.#path = path;
    this.#describeSource = describeSource;
    this.#source = describeSource();
    mkdirSync(dirname(path), { recursive: true });
    if (!isResume) rmSync(path, { force: true });
    const lines = existsSync(path) ? readFileSync(path, "utf8").split("\n").flatMap(parseLine) : [];
    const current = lines.filter(({ source }) => source === this.#source);
    this.#earlier = new Map(current.map(({ step, outcome }) => [step, outcome]));
  }

  get earlierCount(): number {
    return this.#earlier.size;
  }

  /** The outcome of a step that has passed in an earlier run on this source. */
  earlier(step: string): Outcome | undefined {
    return this.#earlier.get(step);
  }

  /** Records nothing once the source has changed, because the step may have run on either. */
  recordPass(step: string, outcome: Outcome): void {
    if (this.#describeSource() !== this.#source) return;
    appendFileSync(this.#path, `\n${JSON.stringify({ source: this.#source, step, outcome })}`);
  }
}

/** Runs one scenario of a script, unless the release check resumes and it has passed. Resolves to whether it passed. */
export async function runScenario(name: string, run: () => Promise<boolean>): Promise<boolean> {
  const path = process.env[progressVariable];
  if (path === undefined) return run();
  const progress = new Progress(path, () => describeSource(join(import.meta.dirname, "..", "..")), true);
  if (progress.earlier(name) !== undefined) {
    console.log(`ok ${name}: passed earlier on this source`);
    return true;
  }
  const hasPassed = await run();
  if (hasPassed) progress.recordPass(name, { passed: 1, failed: [], skipped: [], empty: [] });
  return hasPassed;
}
