import type { AnyKind, FieldGetter, KubeObject, Observed } from "../kind.ts";
import { maxRequirements, SelectorError, tooManyRequirementsError } from "./label_selector.ts";

export interface FieldRequirement {
  readonly field: string;
  readonly operator: "=" | "!=";
  readonly value: string;
}

/** Parses a field selector: comma-separated terms that use =, == or !=. A backslash escapes `\`, `,` and `=`. */
export function parseFieldSelector(text: string): readonly FieldRequirement[] {
  const terms = splitTerms(text);
  if (terms.length > maxRequirements) throw tooManyRequirementsError();
  return terms.map((term) => {
    const match = /^((?:\\.|[^\\=!])*?)(!=|==|=)(.*)$/s.exec(term);
    if (match === null) throw new SelectorError(`invalid selector: '${text}'; can't understand '${term}'`);
    const [, field = "", operator, value = ""] = match;
    return { field, operator: operator === "!=" ? "!=" : "=", value: unescapeValue(value) };
  });
}

function splitTerms(text: string): string[] {
  const terms: string[] = [];
  let term = "";
  for (let index = 0; index < text.length; index++) {
    const char = text[index] ?? "";
    if (char === "\\") {
      term += char + (text[index + 1] ?? "");
      index++;
    } else if (char === ",") {
      terms.push(term);
      term = "";
    } else term += char;
  }
  terms.push(term);
  return terms.filter((candidate) => candidate !== "");
}

function unescapeValue(value: string): string {
  let text = "";
  for (let index = 0; index < value.length; index++) {
    const char = value[index] ?? "";
    if (char === "=" || char === ",")
      throw new SelectorError(`invalid field selector: unescaped character in value: ${char}`);
    if (char !== "\\") {
      text += char;
      continue;
    }
    const escaped = value[++index] ?? "";
    if (!["\\", ",", "="].includes(escaped))
      throw new SelectorError(`invalid field selector: invalid escape sequence: \\${escaped}`);
    text += escaped;
  }
  return text;
}

const metadataGetters: Readonly<Record<string, FieldGetter<KubeObject>>> = {
  "metadata.name": (object) => object.metadata.name,
  "metadata.namespace": (object) => object.metadata.namespace ?? "",
};

/**
 * Returns a predicate for objects of the kind. Throws SelectorError (status 400) for a field that the kind does not
 * support.
 */
export function fieldMatcher(
  kind: AnyKind,
  requirements: readonly FieldRequirement[],
): (object: Observed<KubeObject>) => boolean {
  const getters = { ...metadataGetters, ...kind.selectableFields };
  const compiled = requirements.map(({ field, operator, value }) => {
    const get = Object.hasOwn(getters, field) ? getters[field] : undefined;
    if (get === undefined) throw new SelectorError(unknownFieldMessage(kind, field));
    return { get, value, mustEqual: operator === "=" };
  });
  // Use a plain loop for speed, because this runs twice per watcher for every change.
  return (object) => {
    for (const { get, value, mustEqual } of compiled) if ((get(object) === value) !== mustEqual) return false;
    return true;
  };
}

function unknownFieldMessage(kind: AnyKind, field: string): string {
  return kind.selectableFields === undefined
    ? `${JSON.stringify(field)} is not a known field selector: only "metadata.name", "metadata.namespace"`
    : `field label not supported: ${field}`;
}

/** The value that a selector requires for a field, such as "web" for `metadata.name=web`. */
export function requiredFieldValue(requirements: readonly FieldRequirement[], field: string): string | undefined {
  return requirements.find((requirement) => requirement.field === field && requirement.operator === "=")?.value;
}

/**
 * Returns the object name that a list or watch selects with `metadata.name`, if any. As in Kubernetes, RBAC permission
 * for that name is then sufficient.
 */
export function selectedName(fieldSelector: string): string | undefined {
  // Ignore selectors with escapes. Names never need escaping, and the pattern below would mistake an escaped comma for
  // a term separator.
  if (fieldSelector.includes("\\")) return undefined;
  return /(?:^|,)metadata\.name==?([^,=!]+)(?:,|$)/.exec(fieldSelector)?.[1];
}
