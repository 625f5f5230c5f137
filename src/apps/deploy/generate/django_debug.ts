/** Works out Django's DEBUG from the text of the settings. Whatever is not certainly off gets a warning. */
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";

type Variables = Readonly<Record<string, string>>;

/** A call that reads a variable, such as os.getenv("DEBUG", "0"), and what surrounds it. */
const lookupPattern =
  /^(?<before>(?:not |[\w.]*(?:bool|int|str|eval)\w*\(|\()*)(?<reader>[\w.]+)[([]"(?<name>\w+)"(?<options>[^)\]]*)[)\]](?<after>.*)$/;

/** `code` is the file that assigns DEBUG, and `text` is all of the settings. */
export function debugNote(file: string, code: string, text: string, variables: Variables): Note | false {
  const lines = code
    .replaceAll("'", '"')
    .replace(/\s+#.*/g, "")
    .replace(/\(\s+/g, "(")
    .replace(/,\s+/g, ", ")
    .replace(/,?\s+\)/g, ")");
  const assignments = [...lines.matchAll(/^([ \t]*)DEBUG(?: *: *bool)? *=(?!=) *(.{0,200}\S)/gm)];
  // An indented assignment depends on a condition, so it may or may not replace the one before it.
  const possible = assignments.slice(
    Math.max(
      0,
      assignments.findLastIndex(([, indent]) => indent === ""),
    ),
  );
  const isOnWith = (expression: string, values: Variables) => evaluate(expression, values, text);
  const [, indent, expression] = possible.find(([, , one = ""]) => isOnWith(one, variables) !== false) ?? [];
  if (expression === undefined) return false;
  const name = lookupPattern.exec(expression)?.groups?.name ?? "";
  const literals = [...expression.matchAll(/"(\w+)"/g)].flatMap(([, word = ""]) => (word === name ? [] : word));
  const offValue = ["False", "0", ...literals].find((value) => isOnWith(expression, { [name]: value }) === false);
  const advice =
    name !== "" && offValue !== undefined
      ? `Turn it off with -e ${name}=${offValue}`
      : 'Use DEBUG = os.environ.get("DEBUG") == "1"';
  const isCertain = indent === "" && isOnWith(expression, variables) === true;
  const effect = isCertain ? ", so" : ". If that turns it on,";
  return noteOf`DjangoDebug: ${file} has DEBUG = ${expression.slice(0, 100)}${effect} an error shows your code and settings to visitors. ${advice}`;
}

/** Returns whether a Python expression is true, or undefined if its form is unknown. */
function evaluate(given: string, variables: Variables, text: string): boolean | undefined {
  const expression = given.replace(/^True if (.*) else False$/, "$1");
  if (/^(True|1|False|0)$/.test(expression)) return /^[T1]/.test(expression);
  const [, tested, negation] = /^"(\w+)" (not )?in (?:os\.)?environ$/.exec(expression) ?? [];
  if (tested !== undefined) return Object.hasOwn(variables, tested) === (negation === undefined);
  const { before = "", reader = "", name, options = "", after = "" } = lookupPattern.exec(expression)?.groups ?? {};
  if (name === undefined) return undefined;
  // django-environ declares a type and a default elsewhere, as in Env(DEBUG=(bool, False)).
  const declared = reader === "env" ? new RegExp(`\\b${name} *= *\\(bool, *(\\w+)`).exec(text)?.[1] : undefined;
  const [, quote, fallback = declared] = /(?:^, *|default *= *)(?:(")|(?=\w+ *(?:,|$)))(\w*)/.exec(options) ?? [];
  if (!quote && !/^(True|False|None|\d|)$/.test(fallback ?? "")) return undefined;
  const isText = Object.hasOwn(variables, name) || quote !== undefined;
  const raw = variables[name] ?? fallback ?? "";
  const value = after.includes(".lower()") ? raw.toLowerCase() : after.includes(".upper()") ? raw.toUpperCase() : raw;
  const rest = after.replace(/^(\)|\.(lower|upper|strip)\(\))*/, "");
  const [, operator, operands = ""] =
    /^ *(==|!=|in|not in) *([[({]?(?:(?:"\w*"|\d|True)[, ]*)+)[\])}]*$/.exec(rest) ?? [];
  if (rest !== "" && operator === undefined) return undefined;
  // Without a conversion, any text is true, even "False".
  const isConverted =
    declared !== undefined || /\w+bool|_bool|int|eval/.test(before) || /bool|int/i.test(reader + options);
  const isTrue = operator
    ? (operands.match(/\w+|""/g) ?? []).some((one) => one === (value || '""')) === /^(==|in)$/.test(operator)
    : isConverted || !isText
      ? /^(true|t|[1-9]|on|yes|y)$/i.test(value)
      : value !== "";
  return isTrue !== before.startsWith("not ");
}
