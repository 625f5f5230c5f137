/**
 * Implements Go's text/template, as used by `kubectl -o go-template`. Supports paths (.a.b, $.a, $item.a), variables,
 * pipelines, if, else if, with, range (also with $index, $item), break, continue, comments, trimming with {{- -}}, and
 * the functions in `go_template_functions.ts`. A missing key prints "<no value>". A syntax error throws a UsageError
 * that quotes the offending {{...}} action.
 */

import { isRecord } from "../../lib/record.ts";
import { UsageError } from "../errors.ts";
import { callFunction, isTemplateFunction, isTruthy } from "./go_template_functions.ts";
import { formatGoValue } from "./go_value.ts";

type Operand =
  | { readonly type: "value"; readonly value: unknown }
  /**
   * `variable` is where the path starts. It is undefined for the current value (.a.b), "" for the root object ($.a),
   * and otherwise a variable's name ($item.a).
   */
  | { readonly type: "path"; readonly variable: string | undefined; readonly path: readonly string[] }
  | { readonly type: "function"; readonly name: string }
  | { readonly type: "group"; readonly pipeline: Pipeline; readonly path: readonly string[] };

type Pipeline = readonly (readonly Operand[])[];

interface Binding {
  readonly names: readonly string[];
  readonly pipeline: Pipeline;
  /** True for "=", which assigns to existing variables. False for ":=", which declares new ones. */
  readonly isAssignment: boolean;
}

type Node =
  | { readonly type: "text"; readonly text: string }
  | { readonly type: "print"; readonly binding: Binding }
  | { readonly type: "if" | "with" | "range"; readonly binding: Binding; readonly body: Node[]; otherwise: Node[] }
  | { readonly type: "break" }
  | { readonly type: "continue" };

interface Scope {
  readonly dot: unknown;
  readonly variables: ReadonlyMap<string, { value: unknown }>;
}

export function compileGoTemplate(template: string): (value: unknown) => string {
  const nodes = parse(template);
  return (value) => {
    let text = "";
    const write = (piece: string) => {
      text += piece;
    };
    render(nodes, { dot: value, variables: new Map([["", { value }]]) }, write);
    return text;
  };
}

function parse(template: string): Node[] {
  const root: Node[] = [];
  /** The list that receives new nodes. */
  let target = root;
  /** The stack of enclosing blocks. */
  const openBlocks: {
    readonly node: Extract<Node, { otherwise: Node[] }>;
    readonly parentNodes: Node[];
    /** True for an "else if" or "else with" block, which shares the {{end}} of the block before it. */
    readonly chained: boolean;
  }[] = [];
  let offset = 0;
  let trimNext = false;
  // A quoted }} does not end an action.
  const actions = /\{\{(-(?=\s))?((?:"(?:[^"\\]|\\.)*"|`[^`]*`|\/\*[\s\S]*?\*\/|(?!\}\})[^"`])*?)((?<=\s)-)?\}\}/g;
  const addText = (text: string, trimEnd: boolean) => {
    let trimmed = trimNext ? text.trimStart() : text;
    if (trimEnd) trimmed = trimmed.trimEnd();
    if (trimmed !== "") target.push({ type: "text", text: trimmed });
  };
  const openBlock = (type: "if" | "with" | "range", action: string, chained: boolean) => {
    const node = { type, binding: parseBinding(action), body: [], otherwise: [] };
    target.push(node);
    openBlocks.push({ node, parentNodes: target, chained });
    target = node.body;
  };
  for (const match of template.matchAll(actions)) {
    addText(template.slice(offset, match.index), match[1] !== undefined);
    trimNext = match[3] !== undefined;
    offset = match.index + match[0].length;
    const action = (match[2] ?? "").trim();
    if (action.startsWith("/*")) continue;
    const [keyword = "", remaining = ""] =
      /^(if|with|range|else|end|break|continue)\b\s*([\s\S]*)$/.exec(action)?.slice(1) ?? [];
    if (keyword === "if" || keyword === "with" || keyword === "range") openBlock(keyword, remaining, false);
    else if (keyword === "else") {
      const block = openBlocks.at(-1);
      if (block === undefined) throw syntaxError(action, "there is no matching if, with or range");
      target = block.node.otherwise;
      const next = /^(if|with)\b\s*([\s\S]*)$/.exec(remaining);
      if (next !== null) openBlock(next[1] === "with" ? "with" : "if", next[2] ?? "", true);
    } else if (keyword === "end") {
      let block = openBlocks.pop();
      if (block === undefined) throw syntaxError(action, "there is no block to end");
      while (block?.chained === true) block = openBlocks.pop();
      if (block !== undefined) target = block.parentNodes;
    } else if (keyword === "break" || keyword === "continue") {
      if (!openBlocks.some(({ node }) => node.type === "range"))
        throw syntaxError(action, "it is only valid inside a range");
      target.push({ type: keyword });
    } else target.push({ type: "print", binding: parseBinding(action) });
  }
  const remaining = template.slice(offset);
  if (remaining.includes("{{"))
    throw new UsageError(`the template has an unclosed {{ at "${remaining.slice(remaining.indexOf("{{"))}"`);
  addText(remaining, false);
  const unclosed = openBlocks[0];
  if (unclosed !== undefined) throw new UsageError(`the template has a {{${unclosed.node.type}}} without {{end}}`);
  return root;
}

function syntaxError(action: string, cause: string): UsageError {
  return new UsageError(`cannot parse {{${action}}} in the template: ${cause}`);
}

const tokenPattern =
  /\s+|"(?:[^"\\]|\\.)*"|`[^`]*`|'(?:[^'\\]|\\.)'|:=|[|(),=]|\$\w*(?:\.\w+)*|(?:\.\w+)+|\.|-?\d+(?:\.\d+)?|\w+/y;

function tokenize(action: string): string[] {
  const tokens: string[] = [];
  tokenPattern.lastIndex = 0;
  while (tokenPattern.lastIndex < action.length) {
    const from = tokenPattern.lastIndex;
    const [token] = tokenPattern.exec(action) ?? [];
    if (token === undefined) throw syntaxError(action, `"${action.slice(from)}" is not valid Go template syntax`);
    tokens.push(/^\s/.test(token) ? " " : token);
  }
  return tokens;
}

/** Parses "$a := pipeline", "$a = pipeline", "$i, $a := pipeline", or a bare pipeline. */
function parseBinding(action: string): Binding {
  const tokens = tokenize(action);
  const operatorIndex = tokens.findIndex((token) => token === ":=" || token === "=");
  const names =
    operatorIndex < 0 ? [] : tokens.slice(0, operatorIndex).filter((token) => token !== " " && token !== ",");
  if (names.length > 2 || names.some((name) => !/^\$\w+$/.test(name)))
    throw syntaxError(action, `expected one or two variables, such as $item, before "${tokens[operatorIndex]}"`);
  const remaining = tokens.slice(operatorIndex + 1);
  const pipeline = readPipeline(remaining, action);
  if (remaining.length > 0) throw syntaxError(action, `unexpected "${remaining.join("")}"`);
  return { names: names.map((name) => name.slice(1)), pipeline, isAssignment: tokens[operatorIndex] === "=" };
}

/** Parses a pipeline. Consumes tokens from the front of `remaining`, up to a ")" or the end. */
function readPipeline(remaining: string[], action: string): Pipeline {
  const commands: Operand[][] = [[]];
  while (remaining.length > 0 && remaining[0] !== ")") {
    const token = remaining.shift() ?? "";
    if (token === "|") commands.push([]);
    else if (token !== " ") commands.at(-1)?.push(readOperand(token, remaining, action));
  }
  if (commands.some((command) => command.length === 0)) throw syntaxError(action, "a command is missing");
  return commands;
}

function readOperand(token: string, remaining: string[], action: string): Operand {
  const fieldNames = (path: string) => path.split(".").filter((name) => name !== "");
  if (token === "(") {
    const pipeline = readPipeline(remaining, action);
    if (remaining.shift() !== ")") throw syntaxError(action, "a ) is missing");
    const path = remaining[0]?.startsWith(".") === true ? fieldNames(remaining.shift() ?? "") : [];
    return { type: "group", pipeline, path };
  }
  if (token.startsWith(".")) return { type: "path", variable: undefined, path: fieldNames(token) };
  if (token.startsWith("$")) {
    const [variable = "", ...path] = token.slice(1).split(".");
    return { type: "path", variable, path };
  }
  if (token.startsWith('"')) return { type: "value", value: parseQuoted(token, action) };
  if (token.startsWith("`")) return { type: "value", value: token.slice(1, -1) };
  if (/^-?\d/.test(token)) return { type: "value", value: Number(token) };
  if (token === "true" || token === "false") return { type: "value", value: token === "true" };
  if (token === "nil") return { type: "value", value: undefined };
  if (isTemplateFunction(token)) return { type: "function", name: token };
  throw syntaxError(action, /^\w+$/.test(token) ? `function "${token}" not defined` : `unexpected "${token}"`);
}

function parseQuoted(token: string, action: string): unknown {
  try {
    return JSON.parse(token);
  } catch {
    throw syntaxError(action, `${token} has an escape that is not one of \\n, \\t, \\", \\\\ or \\uXXXX`);
  }
}

/** Renders the nodes. Returns "break" or "continue" if that action ended the body early. */
function render(nodes: readonly Node[], scope: Scope, write: (text: string) => void): "break" | "continue" | undefined {
  const variables = new Map(scope.variables);
  const current: Scope = { dot: scope.dot, variables };
  /** "=" assigns to an existing variable, possibly of an outer scope, and ":=" declares a new one. */
  const bind = (
    target: Map<string, { value: unknown }>,
    { names, isAssignment }: Binding,
    values: readonly unknown[],
  ) => {
    for (const [index, name] of names.entries()) {
      const variableSlot = target.get(name);
      if (!isAssignment) target.set(name, { value: values[index] });
      else if (variableSlot === undefined) throw new UsageError(`undefined variable "$${name}" in the template`);
      else variableSlot.value = values[index];
    }
  };
  for (const node of nodes) {
    if (node.type === "text") write(node.text);
    else if (node.type === "break" || node.type === "continue") return node.type;
    else if (node.type === "print") {
      const value = evaluate(node.binding.pipeline, current);
      if (node.binding.names.length > 0) bind(variables, node.binding, [value]);
      else write(formatGoValue(value, "<no value>"));
    } else {
      const value = evaluate(node.binding.pipeline, current);
      let loopControl: "break" | "continue" | undefined;
      if (node.type === "range") {
        const items = entriesOf(value);
        for (const [key, item] of items) {
          const inner = new Map(variables);
          bind(inner, node.binding, node.binding.names.length > 1 ? [key, item] : [item]);
          if (render(node.body, { dot: item, variables: inner }, write) === "break") break;
        }
        if (items.length === 0) loopControl = render(node.otherwise, current, write);
      } else {
        const inner = new Map(variables);
        bind(inner, node.binding, [value]);
        loopControl = isTruthy(value)
          ? render(node.body, { dot: node.type === "with" ? value : current.dot, variables: inner }, write)
          : render(node.otherwise, { dot: current.dot, variables: inner }, write);
      }
      if (loopControl !== undefined) return loopControl;
    }
  }
  return undefined;
}

function entriesOf(value: unknown): [unknown, unknown][] {
  if (value === undefined || value === null) return [];
  if (Array.isArray(value)) return value.map((item, index) => [index, item]);
  if (typeof value === "number") return Array.from({ length: value }, (_, index) => [index, index]);
  if (isRecord(value))
    return Object.keys(value)
      .sort()
      .map((key) => [key, value[key]]);
  throw new Error(`error executing template: range can't iterate over ${formatGoValue(value)}`);
}

function evaluate(pipeline: Pipeline, scope: Scope): unknown {
  let piped: unknown[] = [];
  for (const [first, ...operands] of pipeline) {
    if (first?.type === "function")
      piped = [
        callFunction(first.name, [
          ...operands.map((other) => () => resolve(other, scope)),
          ...piped.map((p) => () => p),
        ]),
      ];
    else if (first === undefined || operands.length > 0 || piped.length > 0)
      throw new UsageError("the template passes arguments to a value that is not a function");
    else piped = [resolve(first, scope)];
  }
  return piped[0];
}

function resolve(operand: Operand, scope: Scope): unknown {
  switch (operand.type) {
    case "value":
      return operand.value;
    case "function":
      return callFunction(operand.name, []);
    case "group":
      return followPath(evaluate(operand.pipeline, scope), operand.path);
    case "path": {
      if (operand.variable === undefined) return followPath(scope.dot, operand.path);
      const variable = scope.variables.get(operand.variable);
      if (variable === undefined) throw new UsageError(`undefined variable "$${operand.variable}" in the template`);
      return followPath(variable.value, operand.path);
    }
  }
}

function followPath(value: unknown, path: readonly string[]): unknown {
  let found = value;
  for (const name of path) {
    if (found !== undefined && found !== null && !isRecord(found))
      throw new Error(`error executing template: can't evaluate field ${name} in ${formatGoValue(found)}`);
    found = isRecord(found) && Object.hasOwn(found, name) ? found[name] : undefined;
  }
  return found;
}
