import { maxTextBytes, tooLargeText } from "../../../lib/user_files/limit.ts";
import { maxYamlDepth, tooDeepText } from "../../../lib/yaml/depth.ts";
import { ComposeError } from "./compose_error.ts";
import { YamlNumber } from "./yaml_scalars.ts";

/**
 * How a variable reference was resolved: to the variable's value, to a default from the file, or to an empty string.
 */
export type Resolution = "value" | "default" | "blank";
const worstFirst: readonly Resolution[] = ["blank", "default", "value"];

/**
 * Records how each variable was resolved. If a variable is referenced several times, the worst result is kept: "blank"
 * is worse than "default", which is worse than "value".
 */
export class VariableResolutions extends Map<string, Resolution> {
  readonly add = (name: string, resolution: Resolution): void => {
    if (worstFirst.indexOf(resolution) <= worstFirst.indexOf(this.get(name) ?? "value")) this.set(name, resolution);
  };

  addAll(other: ReadonlyMap<string, Resolution> | undefined): void {
    for (const [name, resolution] of other ?? []) this.add(name, resolution);
  }
}

export interface InterpolationContext {
  readonly values: Readonly<Record<string, string | undefined>>;
  /** What a reference without a default of its own gives, if its variable has no value. Only templates have these. */
  readonly sharedDefaults?: ReadonlyMap<string, string> | undefined;
  /** Called for each default that is used. */
  readonly onDefault?: (name: string, value: string) => void;
  /** Called for each variable that is not set and has no default. Its value is then the empty string. */
  readonly onUnset: (name: string) => void;
  /** Called for each reference that is evaluated. */
  readonly onReference?: ((name: string, resolution: Resolution) => void) | undefined;
  /** Called after variables have been substituted into a string, with the resulting text and the variables' names. */
  readonly onSubstituted?: (text: string, names: readonly string[]) => void;
  /**
   * Called if YAML changes how an unquoted number is written, such as 1.10 to 1.1. Applies only to settings that the
   * container receives as text.
   */
  readonly onNumberRewritten?: (where: string, number: YamlNumber) => void;
}

/**
 * Returns a variable's value. Reads only own properties, so that `$constructor` does not resolve to Object's
 * constructor.
 */
export const lookUp = (values: InterpolationContext["values"], name: string) =>
  Object.hasOwn(values, name) ? values[name] : undefined;

const namePattern = /^[A-Za-z_][A-Za-z0-9_]*/;

/** Expands $NAME, ${NAME}, ${NAME:-default}, ${NAME:?message} and ${NAME:+other} (":" is optional). "$$" is "$". */
export function interpolate(text: string, context: InterpolationContext, where: string): string {
  let out = "";
  for (let offset = 0; offset < text.length;) {
    const dollarIndex = text.indexOf("$", offset);
    if (dollarIndex < 0) return out + text.slice(offset);
    out += text.slice(offset, dollarIndex);
    const rest = text.slice(dollarIndex + 1);
    const bareName = namePattern.exec(rest)?.[0];
    if (rest.startsWith("$")) {
      out += "$";
      offset = dollarIndex + 2;
    } else if (bareName !== undefined) {
      out += variableValue(bareName, context);
      offset = dollarIndex + 1 + bareName.length;
    } else if (rest.startsWith("{")) {
      const end = closingBraceIndex(text, dollarIndex + 2);
      if (end < 0) throw ComposeError.at(where, `: "${text}" has an unclosed "\${"`);
      out += expandBraced(text.slice(dollarIndex + 2, end), context, where);
      offset = end + 1;
    } else {
      // A "$" that does not start a variable is literal, as in a password or at the end of a regular expression.
      out += "$";
      offset = dollarIndex + 1;
    }
    if (out.length > maxTextBytes)
      throw ComposeError.at(
        where,
        `: ${tooLargeText("a value")} after its variables are expanded. Shorten those variables`,
      );
  }
  return out;
}

/**
 * Returns the index of the brace that closes a `${...}` expression. Nested braces, as in a default value, are skipped.
 * If the braces are unbalanced, returns the index of the last closing brace, or -1 if there is none.
 */
function closingBraceIndex(text: string, from: number): number {
  let depth = 1;
  for (let at = from; at < text.length; at++) {
    if (text[at] === "{") depth++;
    if (text[at] === "}" && --depth === 0) return at;
  }
  const last = text.lastIndexOf("}");
  return last < from ? -1 : last;
}

function variableValue(variable: string, context: InterpolationContext): string {
  const { values, sharedDefaults, onUnset, onReference } = context;
  const own = lookUp(values, variable);
  const value = own || (sharedDefaults?.get(variable) ?? own);
  onReference?.(variable, own ? "value" : value ? "default" : "blank");
  if (value === undefined) onUnset(variable);
  return value ?? "";
}

function expandBraced(expression: string, context: InterpolationContext, where: string): string {
  const variable = namePattern.exec(expression)?.[0];
  const [, colon, operator, operand = ""] =
    /^(:?)([-?+])([\s\S]*)$/.exec(expression.slice(variable?.length)) ?? ([undefined, "", "", ""] as const);
  if (variable === undefined || (expression.length > variable.length && operator === ""))
    throw ComposeError.at(
      where,
      `: "\${${expression}}" is not a valid variable: expected \${NAME}, \${NAME:-default} or \${NAME:?message}`,
    );
  const value = lookUp(context.values, variable);
  const isSet = value !== undefined && !(colon === ":" && value === "");
  switch (operator) {
    case "-": {
      if (isSet) return variableValue(variable, context);
      const fallback = interpolate(operand, context, where);
      context.onReference?.(variable, fallback === "" ? "blank" : "default");
      context.onDefault?.(variable, fallback);
      return fallback;
    }
    case "+":
      context.onReference?.(variable, value ? "value" : "default");
      return isSet ? interpolate(operand, context, where) : "";
    case "?":
      if (isSet) return variableValue(variable, context);
      throw ComposeError.at(where, `: the variable ${variable} is not set${operand === "" ? "" : `: ${operand}`}`);
    default:
      return variableValue(variable, context);
  }
}

/** Settings whose values reach the container as text. */
const textSettingPattern = /^services\..*\.(?:environment|labels|annotations|sysctls|args|command|entrypoint|test)[.[]/;

function resolveNumber(
  where: string,
  number: YamlNumber,
  { onNumberRewritten }: InterpolationContext,
): number | string {
  if (!textSettingPattern.test(where)) return /^-?\d{16,}$/.test(number.text) ? number.text : Number(number.text);
  if (number.text !== number.source) onNumberRewritten?.(where, number);
  return number.text;
}

/** Coolify writes a mount's content as it is. Generated variables get values, since every container has them there. */
export const escapeContent = (text: string): string =>
  text.replaceAll(/\$(?!\{?SERVICE_(PASSWORD|(LOWERCASE)?USER_|(REAL)?BASE64_|HEX_|URL_|FQDN_))/g, () => "$$");

/** Substitutes variables in every string of a YAML tree, and resolves its numbers. Keys stay as they are. */
export function interpolateAll(value: unknown, context: InterpolationContext, where: string, depth = 0): unknown {
  // Aliases can nest what is flat in the file.
  if (depth > maxYamlDepth) throw ComposeError.at(where.replace(/[.[].*/s, ""), `: ${tooDeepText}`);
  if (typeof value === "string") {
    const source = /(^|\.)volumes\[\d+\]\.content$/.test(where) ? escapeContent(value) : value;
    const text = interpolate(source, context, where);
    const referencedNames = [...source.matchAll(/\$\$|\$\{?([A-Za-z_]\w*)/g)].flatMap(([, variable]) => variable ?? []);
    const substitutedNames = referencedNames.filter(
      (variable) => variable !== "COMPOSE_PROJECT_NAME" && lookUp(context.values, variable),
    );
    if (substitutedNames.length > 0) context.onSubstituted?.(text, substitutedNames);
    return text;
  }
  if (value instanceof YamlNumber) return resolveNumber(where, value, context);
  if (Array.isArray(value)) return value.map((item, at) => interpolateAll(item, context, `${where}[${at}]`, depth + 1));
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, inner]) => [
      key,
      interpolateAll(inner, context, where === "" ? key : `${where}.${key}`, depth + 1),
    ]),
  );
}
