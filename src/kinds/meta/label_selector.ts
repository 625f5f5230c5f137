import { labelValueProblems, qualifiedNameProblems } from "../machinery/names.ts";
import type { DeepReadonly } from "../schema.ts";
import type { LabelSelector } from "./meta.ts";

type Labels = Readonly<Record<string, string>> | undefined;

/** One term of a selector. "in" with one value is equivalent to "=". */
export interface LabelRequirement {
  readonly key: string;
  readonly operator: "=" | "==" | "!=" | "in" | "notin" | "exists" | "!" | ">" | "<";
  readonly values: readonly string[];
}

/** A parsed selector. All terms must match, and an empty list matches everything. */
export type LabelRequirements = readonly LabelRequirement[];

/** The error for an invalid selector. Its message matches Kubernetes, and the API returns it with status 400. */
export class SelectorError extends Error {
  override readonly name = "SelectorError";
}

export function matchesLabels(requirements: LabelRequirements, labels: Labels): boolean {
  for (const requirement of requirements) if (!matchesRequirement(requirement, labels)) return false;
  return true;
}

/** Like `matchesLabels`, but faster for many objects, because the values are indexed once. */
export function labelMatcher(requirements: LabelRequirements): (labels: Labels) => boolean {
  const compiled = requirements.map((requirement) => ({ requirement, valueSet: new Set(requirement.values) }));
  // Use a plain loop for speed, because this runs twice per watcher for every change.
  return (labels) => {
    for (const { requirement, valueSet } of compiled)
      if (!matchesRequirement(requirement, labels, valueSet)) return false;
    return true;
  };
}

function matchesRequirement(
  { key, operator, values }: LabelRequirement,
  labels: Labels,
  valueSet?: ReadonlySet<string>,
): boolean {
  const value = labels !== undefined && Object.hasOwn(labels, key) ? labels[key] : undefined;
  const isListed = value !== undefined && (valueSet ? valueSet.has(value) : values.includes(value));
  switch (operator) {
    case "=":
    case "==":
    case "in":
      return isListed;
    case "!=":
    case "notin":
      return !isListed;
    case "exists":
      return value !== undefined;
    case "!":
      return value === undefined;
    case ">":
    case "<": {
      const bound = values[0] ?? "";
      if (value === undefined || !/^[+-]?\d+$/.test(value) || !/^[+-]?\d+$/.test(bound)) return false;
      const difference = BigInt(value.replace("+", "")) - BigInt(bound.replace("+", ""));
      return operator === ">" ? difference > 0n : difference < 0n;
    }
  }
}

/**
 * Whether `labels` contains every pair in a map selector, such as a Service's selector or matchLabels. An empty
 * selector matches everything.
 */
export function matchesMap(selector: Labels, labels: Labels): boolean {
  if (selector === undefined) return true;
  for (const [key, value] of Object.entries(selector)) {
    if (labels === undefined || !Object.hasOwn(labels, key) || labels[key] !== value) return false;
  }
  return true;
}

const operators = { In: "in", NotIn: "notin", Exists: "exists", DoesNotExist: "!" } as const;

/**
 * Returns the terms of a LabelSelector object, sorted by key. An absent selector yields undefined and matches nothing.
 * An empty selector yields [] and matches everything. Throws SelectorError for an unknown operator.
 */
export function requirementsOf(selector: DeepReadonly<LabelSelector> | undefined): LabelRequirements | undefined {
  if (selector === undefined) return undefined;
  const requirements: LabelRequirement[] = [];
  for (const [key, value] of Object.entries(selector.matchLabels ?? {}))
    requirements.push({ key, operator: "=", values: [value] });
  for (const { key, operator, values = [] } of selector.matchExpressions ?? []) {
    const labelOperator = Object.entries(operators).find(([name]) => name === operator)?.[1];
    if (labelOperator === undefined)
      throw new SelectorError(`${JSON.stringify(operator)} is not a valid label selector operator`);
    requirements.push({ key, operator: labelOperator, values });
  }
  return sortByKey(requirements);
}

/** Whether labels match a LabelSelector object. An absent selector matches nothing. */
export function matchesSelector(selector: DeepReadonly<LabelSelector> | undefined, labels: Labels): boolean {
  if (selector !== undefined && selector.matchExpressions === undefined)
    return matchesMap(selector.matchLabels, labels);
  const requirements = requirementsOf(selector);
  return requirements !== undefined && matchesLabels(requirements, labels);
}

function sortByKey(requirements: readonly LabelRequirement[]): LabelRequirement[] {
  return [...requirements].sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
}

export function requirementsString(requirements: LabelRequirements): string {
  return requirements
    .map(({ key, operator, values }) => {
      const list = [...values].sort().join(",");
      if (operator === "exists") return key;
      if (operator === "!") return `!${key}`;
      return operator === "in" || operator === "notin" ? `${key} ${operator} (${list})` : `${key}${operator}${list}`;
    })
    .join(",");
}

/**
 * Formats a LabelSelector object as a query string, such as "app=web,!canary,tier in (a,b)". Returns "" for an absent
 * or empty selector.
 */
export function selectorString(selector: DeepReadonly<LabelSelector> | undefined): string {
  return requirementsString(requirementsOf(selector) ?? []);
}

/** Formats a selector for display. An absent or empty selector is "<none>". */
export function displaySelector(selector: DeepReadonly<LabelSelector> | undefined): string {
  try {
    return selectorString(selector) || "<none>";
  } catch (error) {
    if (error instanceof SelectorError) return "<error>";
    throw error;
  }
}

/** Formats labels for display: "app=web,tier=a", or "<none>". */
export function displayLabels(labels: Labels): string {
  const pairs = Object.entries(labels ?? {}).map(([key, value]) => `${key}=${value}`);
  return pairs.length === 0 ? "<none>" : pairs.sort().join(",");
}

/** Parses the query language of `-l` and `labelSelector=`. Throws SelectorError. */
export function parseLabelSelector(text: string): LabelRequirements {
  return sortByKey(new Parser(text).parse());
}

/**
 * The maximum number of requirements in a selector. This limits the work per request, because every requirement is
 * evaluated for every object.
 */
export const maxRequirements = 1000;

const punctuationToken = /^(==|!=|[=!(),<>])$/;

class Parser {
  readonly #tokens: string[];
  #position = 0;

  constructor(text: string) {
    this.#tokens = text.match(/==|!=|[=!(),<>]|[^\s=!(),<>]+/g) ?? [];
  }

  /** Returns "" at the end of the input. */
  #peek(): string {
    return this.#tokens[this.#position] ?? "";
  }

  #take(): string {
    const token = this.#peek();
    this.#position++;
    return token;
  }

  #isIdentifier(token: string): boolean {
    return token !== "" && !punctuationToken.test(token);
  }

  parse(): LabelRequirement[] {
    const requirements: LabelRequirement[] = [];
    if (this.#peek() === "") return requirements;
    if (!this.#isIdentifier(this.#peek()) && this.#peek() !== "!")
      throw parseError(`found '${this.#peek()}', expected: !, identifier, or 'end of string'`);
    for (;;) {
      if (requirements.length === maxRequirements) throw tooManyRequirementsError();
      requirements.push(this.#parseRequirement());
      const separator = this.#take();
      if (separator === "") return requirements;
      if (separator !== ",") throw parseError(`found '${separator}', expected: ',' or 'end of string'`);
      const next = this.#peek();
      if (!this.#isIdentifier(next) && next !== "!")
        throw parseError(`found '${next}', expected: identifier after ','`);
    }
  }

  #parseRequirement(): LabelRequirement {
    const negated = this.#peek() === "!";
    if (negated) this.#take();
    const key = this.#take();
    if (!this.#isIdentifier(key)) throw parseError(`found '${key}', expected: identifier`);
    const problem = qualifiedNameProblems(key)[0];
    if (problem !== undefined) throw parseError(`key: Invalid value: ${JSON.stringify(key)}: ${problem}`);
    if (negated) return { key, operator: "!", values: [] };
    if (this.#peek() === "" || this.#peek() === ",") return { key, operator: "exists", values: [] };

    const operator = this.#take();
    switch (operator) {
      case "=":
      case "==":
      case "!=":
        return validateValues({ key, operator, values: [this.#parseSingleValue()] });
      case ">":
      case "<": {
        const value = this.#parseSingleValue();
        if (!/^[+-]?\d+$/.test(value))
          throw parseError(
            `values[0]: Invalid value: ${JSON.stringify(value)}: for 'Gt', 'Lt' operators, the value must be an integer`,
          );
        return { key, operator, values: [value] };
      }
      case "in":
      case "notin":
        return validateValues({ key, operator, values: this.#parseValueSet() });
      default:
        throw parseError(`found '${operator}', expected: in, notin, =, ==, !=, gt, lt`);
    }
  }

  #parseSingleValue(): string {
    if (this.#peek() === "" || this.#peek() === ",") return "";
    const value = this.#take();
    if (!this.#isIdentifier(value)) throw parseError(`found '${value}', expected: identifier`);
    return value;
  }

  #parseValueSet(): string[] {
    const open = this.#take();
    if (open !== "(") throw parseError(`found '${open}' expected: '('`);
    const values = new Set<string>();
    for (;;) {
      const token = this.#peek();
      if (this.#isIdentifier(token)) values.add(this.#take());
      else if (token === "," || token === ")") values.add("");
      else throw parseError(`found '${token}', expected: ',', ')' or identifier`);
      const separator = this.#take();
      if (separator === ")") return [...values];
      if (separator !== ",") throw parseError(`found '${separator}', expected: ',' or ')'`);
    }
  }
}

function validateValues(requirement: LabelRequirement): LabelRequirement {
  for (const [index, value] of requirement.values.entries()) {
    const problem = labelValueProblems(value)[0];
    if (problem !== undefined)
      throw parseError(`values[${index}][${requirement.key}]: Invalid value: ${JSON.stringify(value)}: ${problem}`);
  }
  return requirement;
}

export function tooManyRequirementsError(): SelectorError {
  return new SelectorError(`the selector has more than ${maxRequirements} requirements`);
}

function parseError(detail: string): SelectorError {
  return new SelectorError(`unable to parse requirement: ${detail}`);
}
