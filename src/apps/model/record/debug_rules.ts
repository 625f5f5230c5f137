/**
 * What an app's own code says about its debugging, in a form that the record can keep. See
 * apps/load/debugging/DESIGN.md.
 */
import * as z from "zod/mini";

export const DebugRule = z.object({
  /** The container's variable that decides, if it is set. */
  variable: z.optional(z.string()),
  /** The variable's values that turn debugging on: these, or all except these. */
  onValues: z.optional(z.union([z.array(z.string()), z.object({ except: z.array(z.string()) })])),
  /** The rule does not apply to a container that has this variable. */
  overriddenBy: z.optional(z.string()),
  /** The place in the project that turns debugging on if that variable is not set. */
  source: z.optional(z.string()),
  remedy: z.string(),
});
export type DebugRule = z.infer<typeof DebugRule>;

const Upstream = z.object({ host: z.string(), port: z.number() });
export type Upstream = z.infer<typeof Upstream>;

/** Where a container's web server passes requests. Its visitors, and its domains' protections, reach those too. */
const ProxyRule = z.object({ upstreams: z.array(Upstream) });

/** The paths in a container of the mounted `.env` and `.git` that its web server sends to visitors. */
const ServedRule = z.object({ servedSecrets: z.array(z.string()) });

/** By container. A service with a generated image has no entry. */
export const DebugRules = z.record(z.string(), z.array(z.union([DebugRule, ProxyRule, ServedRule])));
export type DebugRules = z.infer<typeof DebugRules>;

const allRulesOf = (rules: DebugRules | undefined, container: string) =>
  (rules && Object.hasOwn(rules, container) ? rules[container] : undefined) ?? [];

export const debugRulesFor = (rules: DebugRules | undefined, container: string): DebugRule[] =>
  allRulesOf(rules, container).filter((rule) => "remedy" in rule);

export const upstreamsFor = (rules: DebugRules | undefined, container: string): Upstream[] =>
  allRulesOf(rules, container).flatMap((rule) => ("upstreams" in rule ? rule.upstreams : []));

export const servedSecretsFor = (rules: DebugRules | undefined, container: string): string[] =>
  allRulesOf(rules, container).flatMap((rule) => ("servedSecrets" in rule ? rule.servedSecrets : []));

/** A value that is not known turns nothing on. */
export function turnsOn(onValues: DebugRule["onValues"], value: string | undefined): boolean {
  if (onValues === undefined || value === undefined) return false;
  return Array.isArray(onValues) ? onValues.includes(value) : !onValues.except.includes(value);
}

/** Returns what turns debugging on in a container with these variables, or undefined if it may be off. */
export function causeOf(rule: DebugRule, variables: ReadonlyMap<string, string | undefined>): string | undefined {
  const { variable, onValues, overriddenBy, source } = rule;
  if (overriddenBy !== undefined && variables.has(overriddenBy)) return undefined;
  if (variable === undefined || !variables.has(variable)) return source;
  return turnsOn(onValues, variables.get(variable)) ? variable : undefined;
}
