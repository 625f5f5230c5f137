/** Decides which parts of the release check run, and whether they have passed. It has no effects. */
import { z } from "zod";
import { skipFailures } from "../allowed_skips.ts";
import { UsageError } from "../options.ts";
import type { Result } from "../processes.ts";
import { suiteOutcome } from "../tally.ts";
import type { ReleasePart } from "./parts.ts";

const Attempt = z.object({ seconds: z.number(), failures: z.array(z.string()) });
export type Attempt = z.infer<typeof Attempt>;

/** Every finished run of each part on one source, the oldest first. */
export const Results = z.object({ source: z.string(), attempts: z.record(z.string(), z.array(Attempt)) });
export type Results = z.infer<typeof Results>;

export interface CheckOptions {
  readonly names: readonly string[];
  readonly isList: boolean;
  readonly isResume: boolean;
}

/** `args` follow "all". The selected parts keep the order of `known`. */
export function parseCheckOptions(args: readonly string[], known: readonly string[]): CheckOptions {
  const other = args.find((arg) => !/^--(list$|resume$|only=)/.test(arg));
  if (other !== undefined) throw new UsageError(`"all" accepts only --list, --only=NAME and --resume, not "${other}"`);
  const only = args.filter((arg) => arg.startsWith("--only=")).flatMap((arg) => arg.slice("--only=".length).split(","));
  const unknown = only.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new UsageError(`unknown part "${unknown}" in --only: choose from ${known.join(", ")}`);
  return {
    names: known.filter((name) => only.length === 0 || only.includes(name)),
    isList: args.includes("--list"),
    isResume: args.includes("--resume"),
  };
}

/** A result says nothing about another source, so it is dropped. */
export const resultsFor = (source: string, saved: Results | undefined): Results =>
  saved?.source === source ? saved : { source, attempts: {} };

export const attemptsOf = (results: Results, name: string): readonly Attempt[] => results.attempts[name] ?? [];

export const hasPassed = (results: Results, name: string): boolean =>
  attemptsOf(results, name).at(-1)?.failures.length === 0;

export const partsToRun = ({ names, isResume }: CheckOptions, results: Results): string[] =>
  names.filter((name) => !(isResume && hasPassed(results, name)));

export const withAttempt = (results: Results, name: string, attempt: Attempt): Results => ({
  ...results,
  attempts: { ...results.attempts, [name]: [...attemptsOf(results, name), attempt] },
});

/** Each attempt has its own log, so that a later pass does not erase the evidence of a failure. */
export const logName = (name: string, attempt: number): string => `${name}${attempt > 1 ? `.${attempt}` : ""}.log`;

/** Empty if the part has passed. */
export function failuresOf(
  { name, isBunTest }: Pick<ReleasePart, "name" | "isBunTest">,
  result: Pick<Result, "code" | "output">,
): string[] {
  if (isBunTest) {
    const { passed, failed, skipped } = suiteOutcome(name, result);
    const failures = [...failed, ...skipFailures(skipped, name)];
    return failures.length === 0 && passed === 0 ? ["no test has run"] : failures;
  }
  if (result.code === 0) return [];
  const named = [...result.output.matchAll(/^FAILED:? (.+)/gm)].map(([, failure = ""]) => failure);
  return named.length > 0 ? named : [`exited with ${result.code ?? "a signal"}`];
}
