import { goJson } from "./json/go_json.ts";
import { compareScalars, narrowInteger } from "./json/text.ts";
import { isRecord } from "./record.ts";

/**
 * kubectl's JSONPath templates: text with {expressions}. Supports paths (.a.b, ["a.b"], [0], [-1], [1:3], [::2], [0,2],
 * ["a","b"], [*], .*, ..a), filters ([?(@.a=="x")]), {range}...{end}, quoted text, @ and $. A syntax error is a
 * JsonPathError that gives the position.
 */
export class JsonPathError extends Error {
  override readonly name = "JsonPathError";
}

type Step =
  | { readonly type: "field"; readonly names: readonly string[] }
  | { readonly type: "index"; readonly indices: readonly number[] }
  | {
      readonly type: "slice";
      readonly from: number | undefined;
      readonly to: number | undefined;
      readonly step: number;
    }
  | { readonly type: "all" }
  | { readonly type: "descend" }
  | { readonly type: "filter"; readonly left: Operand; readonly operator: string; readonly right: Operand | undefined };

type Operand =
  | { readonly type: "path"; readonly root: "@" | "$"; readonly steps: readonly Step[] }
  | { readonly type: "value"; readonly value: unknown };

/**
 * A part of a parsed template. A path node does not record whether it started with "@" or "$", because outside a filter
 * the two mean the same, as in kubectl: the current item inside a {range}, and the whole document elsewhere.
 */
type TemplateNode =
  | { readonly type: "text"; readonly text: string }
  | { readonly type: "path"; readonly steps: readonly Step[] }
  | { readonly type: "range"; readonly steps: readonly Step[]; readonly body: readonly TemplateNode[] };

export interface JsonPathOptions {
  /** If true, a missing key prints nothing, as in kubectl get. Otherwise it is an error. */
  readonly allowMissingKeys?: boolean;
}

/** Compiles a template into a function that renders it for a value. */
export function jsonPath(
  template: string,
  { allowMissingKeys = true }: JsonPathOptions = {},
): (value: unknown) => string {
  const parser = new Parser(normalizeTemplate(template));
  const nodes = parser.parseTemplate(false);
  return (value) => render(nodes, value, value, allowMissingKeys);
}

/**
 * Compiles a template into a function that returns the matched values and ignores literal text (-o jsonpath-as-json).
 */
export function jsonPathList(template: string): (value: unknown) => unknown[] {
  const nodes = new Parser(normalizeTemplate(template)).parseTemplate(false);
  const list = (templateNodes: readonly TemplateNode[], value: unknown, root: unknown): unknown[] =>
    templateNodes.flatMap((node) => {
      if (node.type === "text") return [];
      const found = walk(node.steps, [value], root, true);
      return node.type === "path" ? found : rangeItems(found).flatMap((item) => list(node.body, item, root));
    });
  return (value) => list(nodes, value, value);
}

/** Compiles one path ("{.status.phase}", ".status.phase" or "status.phase") into a function that lists matches. */
export function jsonPathFinder(path: string): (value: unknown) => unknown[] {
  const nodes = new Parser(normalizeTemplate(path)).parseTemplate(false);
  const pathNode = nodes.find((node) => node.type === "path");
  return pathNode?.type === "path" ? (value) => walk(pathNode.steps, [value], value, true) : () => [];
}

export function jsonPathValues(path: string, value: unknown): unknown[] {
  return jsonPathFinder(path)(value);
}

/** Adds the braces and the leading dot if they were omitted: "status.phase" becomes "{.status.phase}". */
function normalizeTemplate(template: string): string {
  if (template.includes("{")) return template;
  if (template === "") throw new JsonPathError("the template is empty: write a path such as {.metadata.name}");
  return /^[.[$@]/.test(template) ? `{${template}}` : `{.${template}}`;
}

class Parser {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  #fail(problem: string): never {
    throw new JsonPathError(`the JSONPath template "${this.#text}" ${problem} at character ${this.#at + 1}`);
  }

  #skipSpaces(): void {
    while (/\s/.test(this.#text[this.#at] ?? "")) this.#at++;
  }

  #consumeIf(token: string): boolean {
    if (!this.#text.startsWith(token, this.#at)) return false;
    this.#at += token.length;
    return true;
  }

  /** Parses to the end of the text, or to {end} inside a range. */
  parseTemplate(inRange: boolean): TemplateNode[] {
    const nodes: TemplateNode[] = [];
    while (this.#at < this.#text.length) {
      const open = this.#text.indexOf("{", this.#at);
      const end = open < 0 ? this.#text.length : open;
      if (end > this.#at) nodes.push({ type: "text", text: this.#text.slice(this.#at, end) });
      this.#at = end;
      if (open < 0) break;
      this.#at++;
      this.#skipSpaces();
      if (/^end\s*\}/.test(this.#text.slice(this.#at))) {
        if (!inRange) this.#fail("has an {end} without {range}");
        this.#at = this.#text.indexOf("}", this.#at) + 1;
        return nodes;
      }
      if (/^range\s/.test(this.#text.slice(this.#at))) {
        this.#at += "range".length;
        this.#skipSpaces();
        const { steps } = this.#path();
        this.#closeBrace();
        nodes.push({ type: "range", steps, body: this.parseTemplate(true) });
        continue;
      }
      while (!this.#consumeIf("}")) {
        if (this.#at >= this.#text.length) this.#fail("has an unclosed {");
        const quote = this.#text[this.#at];
        const start = this.#at;
        if (quote === '"' || quote === "'") nodes.push({ type: "text", text: this.#quoted() });
        else nodes.push({ type: "path", steps: this.#path().steps });
        // Fail if nothing was consumed. This happens at a stray character such as ")", which ends a path but cannot
        // start a new path.
        if (this.#at === start) this.#fail("needs a path");
        this.#skipSpaces();
      }
    }
    if (inRange) this.#fail("has a {range} without {end}");
    return nodes;
  }

  #closeBrace(): void {
    this.#skipSpaces();
    if (!this.#consumeIf("}")) this.#fail("needs a }");
  }

  #quoted(): string {
    const quote = this.#text[this.#at++];
    let value = "";
    for (;;) {
      const char = this.#text[this.#at++];
      if (char === undefined) this.#fail("has an unclosed quotation mark");
      if (char === quote) return value;
      if (char !== "\\") value += char;
      else {
        const escaped = this.#text[this.#at++] ?? "";
        const escapeChars: Readonly<Record<string, string>> = { n: "\n", t: "\t", r: "\r" };
        value += escapeChars[escaped] ?? escaped;
      }
    }
  }

  #path(): { root: "@" | "$"; steps: Step[] } {
    const root = this.#consumeIf("@") ? "@" : "$";
    if (root === "$") this.#consumeIf("$");
    const steps: Step[] = [];
    // The first field name may omit its dot, as in {metadata.name}.
    if (/[\w-]/.test(this.#text[this.#at] ?? "")) steps.push({ type: "field", names: [this.#name()] });
    for (;;) {
      if (this.#consumeIf("..")) {
        steps.push({ type: "descend" });
        if (this.#consumeIf("*")) steps.push({ type: "all" });
        else if (this.#text[this.#at] !== "[") steps.push({ type: "field", names: [this.#name()] });
      } else if (this.#consumeIf(".")) {
        if (this.#consumeIf("*")) steps.push({ type: "all" });
        else if (this.#text[this.#at] !== "[" && !this.#isAtPathEnd())
          steps.push({ type: "field", names: [this.#name()] });
      } else if (this.#consumeIf("[")) steps.push(this.#bracket());
      else break;
    }
    if (steps.length === 0 && this.#text[this.#at] !== "}" && !this.#isAtPathEnd()) this.#fail("needs a path");
    return { root, steps };
  }

  #isAtPathEnd(): boolean {
    return /^[\s})\]=<>!]|^$/.test(this.#text.slice(this.#at));
  }

  #name(): string {
    let name = "";
    for (;;) {
      const char = this.#text[this.#at];
      if (char === "\\") {
        name += this.#text[this.#at + 1] ?? "";
        this.#at += 2;
      } else if (char === undefined || /[\s.[\]{}()=<>!,"'|&]/.test(char)) break;
      else {
        name += char;
        this.#at++;
      }
    }
    if (name === "") this.#fail("needs a field name");
    return name;
  }

  #bracket(): Step {
    this.#skipSpaces();
    if (this.#consumeIf("?(")) {
      const filter = this.#filter();
      this.#skipSpaces();
      if (!this.#consumeIf(")")) this.#fail("needs a ) after the filter");
      this.#closeBracket();
      return filter;
    }
    if (this.#consumeIf("*")) {
      this.#closeBracket();
      return { type: "all" };
    }
    const quote = this.#text[this.#at];
    if (quote === '"' || quote === "'") {
      const names = [this.#quoted()];
      this.#skipSpaces();
      while (this.#consumeIf(",")) {
        this.#skipSpaces();
        names.push(this.#quoted());
        this.#skipSpaces();
      }
      this.#closeBracket();
      return { type: "field", names };
    }
    const close = this.#text.indexOf("]", this.#at);
    if (close < 0) this.#fail("has an unclosed [");
    const bracketText = this.#text.slice(this.#at, close).trim();
    const slice = /^(-?\d*)\s*:\s*(-?\d*)(?:\s*:\s*(-?\d*))?$/.exec(bracketText);
    const list = /^-?\d+(\s*,\s*-?\d+)*$/.exec(bracketText);
    if (slice === null && list === null) this.#fail(`has [${bracketText}], which is neither an index nor a slice,`);
    this.#at = close + 1;
    if (list !== null) return { type: "index", indices: bracketText.split(",").map(Number) };
    const bound = (text: string | undefined) => (text === undefined || text === "" ? undefined : Number(text));
    return { type: "slice", from: bound(slice?.[1]), to: bound(slice?.[2]), step: bound(slice?.[3]) ?? 1 };
  }

  #closeBracket(): void {
    this.#skipSpaces();
    if (!this.#consumeIf("]")) this.#fail("needs a ]");
  }

  #filter(): Step {
    const left = this.#operand();
    this.#skipSpaces();
    const operator = ["==", "!=", "<=", ">=", "<", ">"].find((token) => this.#consumeIf(token));
    if (operator === undefined) return { type: "filter", left, operator: "exists", right: undefined };
    return { type: "filter", left, operator, right: this.#operand() };
  }

  #operand(): Operand {
    this.#skipSpaces();
    const char = this.#text[this.#at] ?? "";
    if (char === '"' || char === "'") return { type: "value", value: this.#quoted() };
    if (char === "@" || char === "$" || char === ".") return { type: "path", ...this.#path() };
    const literal = /^[-\w.]+/.exec(this.#text.slice(this.#at))?.[0];
    if (literal === undefined) this.#fail("needs a value or a path");
    this.#at += literal.length;
    if (literal === "true" || literal === "false") return { type: "value", value: literal === "true" };
    if (/^-?\d+$/.test(literal)) return { type: "value", value: narrowInteger(BigInt(literal)) };
    if (!Number.isNaN(Number(literal))) return { type: "value", value: Number(literal) };
    return this.#fail(`has ${literal}, which is not a number: quote it`);
  }
}

function render(nodes: readonly TemplateNode[], value: unknown, root: unknown, allowMissing: boolean): string {
  let text = "";
  for (const node of nodes) {
    if (node.type === "text") text += node.text;
    else {
      const found = walk(node.steps, [value], root, allowMissing);
      if (node.type === "path") text += found.map(textOf).join(" ");
      else {
        for (const item of rangeItems(found)) text += render(node.body, item, root, allowMissing);
      }
    }
  }
  return text;
}

/**
 * Returns the values that a {range} iterates over. If the path matched a single array, these are the array's items.
 * Otherwise they are the matches themselves.
 */
function rangeItems(found: readonly unknown[]): readonly unknown[] {
  const [only] = found;
  return found.length === 1 && Array.isArray(only) ? only : found;
}

function textOf(value: unknown): string {
  if (value === null || value === undefined) return "";
  return typeof value === "object" ? goJson(value) : String(value);
}

function childrenOf(value: unknown): unknown[] {
  if (Array.isArray(value)) return value;
  if (!isRecord(value)) return [];
  return Object.keys(value)
    .sort()
    .map((key) => value[key]);
}

/**
 * The maximum number of values that a path may match. A path such as "..*..*..*" matches each value many times, and
 * would block the server if it were used in a printer column.
 */
const maxMatches = 1_000_000;

function walk(steps: readonly Step[], values: readonly unknown[], root: unknown, allowMissing: boolean): unknown[] {
  let found = [...values];
  let afterDescend = false;
  for (const step of steps) {
    const next: unknown[] = [];
    for (const value of found) {
      for (const each of applyStep(step, value, root, allowMissing || afterDescend)) next.push(each);
      if (next.length > maxMatches) throw new JsonPathError(`the path finds more than ${maxMatches} values`);
    }
    found = next;
    afterDescend = step.type === "descend";
  }
  return found;
}

function applyStep(step: Step, value: unknown, root: unknown, allowMissing: boolean): unknown[] {
  switch (step.type) {
    case "field":
      return step.names.flatMap((name) => {
        if (isRecord(value) && Object.hasOwn(value, name)) return [value[name]];
        if (allowMissing) return [];
        throw new JsonPathError(`${name} is not found`);
      });
    case "all":
      return childrenOf(value);
    case "descend": {
      const all: unknown[] = [];
      const visit = (node: unknown) => {
        all.push(node);
        for (const child of childrenOf(node)) if (typeof child === "object") visit(child);
      };
      visit(value);
      return all;
    }
    case "index": {
      if (!Array.isArray(value)) return [];
      return step.indices.flatMap((index) => {
        const at = index < 0 ? value.length + index : index;
        if (at >= 0 && at < value.length) return [value[at]];
        throw new JsonPathError(`array index out of bounds: index ${index}, length ${value.length}`);
      });
    }
    case "slice": {
      if (!Array.isArray(value)) return [];
      const bound = (index: number | undefined, fallback: number) =>
        index === undefined ? fallback : Math.min(Math.max(0, index < 0 ? value.length + index : index), value.length);
      if (step.step <= 0) throw new JsonPathError("a slice's step must be greater than 0");
      const items: unknown[] = [];
      for (let at = bound(step.from, 0); at < bound(step.to, value.length); at += step.step) items.push(value[at]);
      return items;
    }
    case "filter":
      return childrenOf(value).filter((item) => matchesFilter(step, item, root));
  }
}

function matchesFilter(filter: Extract<Step, { type: "filter" }>, item: unknown, root: unknown): boolean {
  const evaluate = (operand: Operand): unknown[] =>
    operand.type === "value" ? [operand.value] : walk(operand.steps, [operand.root === "@" ? item : root], root, true);
  const left = evaluate(filter.left);
  if (filter.right === undefined) return left.length > 0;
  const right = evaluate(filter.right);
  if (left.length === 0 || right.length === 0) return false;
  const [a] = left;
  const [b] = right;
  switch (filter.operator) {
    case "==":
      return a === b;
    case "!=":
      return a !== b;
    default: {
      const order = compareScalars(a, b);
      if (order === undefined) return false;
      if (filter.operator === "<") return order < 0;
      if (filter.operator === "<=") return order <= 0;
      return filter.operator === ">" ? order > 0 : order >= 0;
    }
  }
}
