import { RE2JS, RE2JSException } from "re2js";
import { patternMatchCost, unknownSize } from "./cost.ts";
import { Library } from "./functions.ts";
import { CelError, PlainList, type WorkCounter } from "./values.ts";

/**
 * A cache of compiled RE2 patterns, most recently used last. RE2 matches in time linear in the input for any pattern,
 * whereas JavaScript's engine can take exponential time.
 */
const patternCache = new Map<string, RE2JS>();
const maxCached = 200;
/** The maximum size of a compiled pattern, in instructions. For comparison, [a-z]{1000} has 2,000. */
const maxProgramSize = 20_000;

/** The pattern is not valid RE2, or is too large. */
export class PatternProblem extends Error {
  override readonly name = "PatternProblem";
}

/** Compiles a pattern, or returns it from the cache. Throws PatternProblem if the pattern is invalid. */
export function compilePattern(pattern: string): RE2JS {
  const cached = patternCache.get(pattern);
  if (cached !== undefined) {
    patternCache.delete(pattern);
    patternCache.set(pattern, cached);
    return cached;
  }
  const newProgram = compile(pattern);
  patternCache.set(pattern, newProgram);
  for (const oldest of patternCache.keys()) {
    if (patternCache.size <= maxCached) break;
    patternCache.delete(oldest);
  }
  return newProgram;
}

function compile(pattern: string): RE2JS {
  if (pattern.length > 10_000) throw new PatternProblem("error parsing regexp: expression too large");
  let program: RE2JS;
  try {
    program = RE2JS.compile(pattern);
  } catch (error) {
    if (error instanceof RE2JSException) throw new PatternProblem(error.message, { cause: error });
    throw error;
  }
  if (program.programSize() > maxProgramSize) throw new PatternProblem("error parsing regexp: expression too large");
  return program;
}

function compileAndCountWork(pattern: string, text: string, meter: WorkCounter): RE2JS | CelError {
  try {
    const program = compilePattern(pattern);
    meter.addWork(20 + (text.length * program.programSize()) / 16);
    return program;
  } catch (error) {
    if (error instanceof PatternProblem) return new CelError(error.message);
    throw error;
  }
}

function findAll(text: string, pattern: string, limit: bigint, meter: WorkCounter): PlainList | CelError {
  const program = compileAndCountWork(pattern, text, meter);
  if (program instanceof CelError) return program;
  const found: string[] = [];
  const matcher = program.matcher(text);
  while ((limit < 0n || found.length < limit) && matcher.find()) found.push(matcher.group() ?? "");
  return new PlainList(found);
}

const matches = (text: string, pattern: string, meter: WorkCounter) => {
  const program = compileAndCountWork(pattern, text, meter);
  return program instanceof CelError ? program : program.matcher(text).find();
};
const findCost = patternMatchCost((sizes) => ({ min: 0, max: (sizes[0] ?? unknownSize).max }));

export const regexLibrary = new Library()
  .add(["string.matches(string) -> bool", "matches(string, string) -> bool"], matches, patternMatchCost())
  .add(
    "string.find(string) -> string",
    (text: string, pattern: string, meter: WorkCounter) => {
      const program = compileAndCountWork(pattern, text, meter);
      if (program instanceof CelError) return program;
      const matcher = program.matcher(text);
      return matcher.find() ? (matcher.group() ?? "") : "";
    },
    findCost,
  )
  .add(
    "string.findAll(string) -> list(string)",
    (text: string, pattern: string, meter: WorkCounter) => findAll(text, pattern, -1n, meter),
    findCost,
  )
  .add(
    "string.findAll(string, int) -> list(string)",
    (text: string, pattern: string, limit: bigint, meter: WorkCounter) => findAll(text, pattern, limit, meter),
    findCost,
  );
