/** What an app's own code says about its debugging, in a form that the record can keep. See DESIGN.md. */
import * as z from "zod/mini";

export const DebugRule = z.object({
  /** The container's variable that decides, if it is set. */
  variable: z.optional(z.string()),
  /** The variable's values that turn debugging on. "any" stands for every text but the empty one. */
  onValues: z.optional(z.union([z.literal("any"), z.array(z.string())])),
  /** The place in the project that turns debugging on if that variable is not set. */
  source: z.optional(z.string()),
  remedy: z.string(),
});
export type DebugRule = z.infer<typeof DebugRule>;

/** By container. A service with a generated image has no entry. */
export const DebugRules = z.record(z.string(), z.array(DebugRule));
export type DebugRules = z.infer<typeof DebugRules>;

export const turnsOn = (onValues: DebugRule["onValues"], value: string): boolean =>
  onValues === "any" ? value !== "" : onValues?.includes(value) === true;

/** Returns what turns debugging on in a container with these variables, or undefined if it may be off. */
export function causeOf(rule: DebugRule, variables: ReadonlyMap<string, string | undefined>): string | undefined {
  const { variable, onValues, source } = rule;
  if (variable === undefined || !variables.has(variable)) return source;
  return turnsOn(onValues, variables.get(variable) ?? "") ? variable : undefined;
}
