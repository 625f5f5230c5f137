/**
 * Compiles the regular expressions in a Corefile with RE2. CoreDNS uses the same syntax, and matching takes linear
 * time.
 */
import { RE2JS, RE2JSException } from "re2js";
import { DirectiveError } from "./directives.ts";

const maxPatternLength = 1000;
/**
 * The maximum total number of RE2 instructions across all patterns, which bounds the work per query. A typical pattern
 * has 20 to 50.
 */
const maxInstructions = 10_000;

export interface NamePattern {
  readonly source: string;
  readonly groupCount: number;
  readonly namedGroups: ReadonlyMap<string, number>;
  /** Returns the full match followed by the capture groups. As in CoreDNS, the pattern is not anchored. */
  match(text: string): string[] | undefined;
}

/** Compiles the patterns of one configuration, and enforces `maxInstructions` across them. */
export class PatternCompiler {
  #instructions = 0;

  /** Throws DirectiveError if the pattern is invalid or too large. */
  compile(source: string): NamePattern {
    if (source.length > maxPatternLength)
      throw new DirectiveError(`a regular expression is longer than ${maxPatternLength} characters`);
    let program: RE2JS;
    try {
      program = RE2JS.compile(source);
    } catch (error) {
      if (error instanceof RE2JSException) throw new DirectiveError(error.message, { cause: error });
      throw error;
    }
    if (this.#instructions + program.programSize() > maxInstructions)
      throw new DirectiveError("the regular expressions are too large in total; use fewer or smaller repeat counts");
    this.#instructions += program.programSize();
    const groupCount = program.groupCount();
    return {
      source,
      groupCount,
      namedGroups: new Map(Object.entries(program.namedGroups())),
      match(text) {
        const matcher = program.matcher(text);
        if (!matcher.find()) return undefined;
        return Array.from({ length: groupCount + 1 }, (_, group) => matcher.group(group) ?? "");
      },
    };
  }
}
