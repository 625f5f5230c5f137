import { minIntMagnitude, type Token, tokenize } from "./lexer.ts";
import { expandMacro } from "./macros.ts";
import { children, type Expr, type MapEntry, type Struct, SyntaxProblem } from "./syntax.ts";

/** The maximum length in code points, as in cel-go. */
const maxLength = 100_000;
/** The maximum nesting depth of the source text, as in cel-go. */
const maxDepth = 250;

/** Reserved words. They cannot be variable names, but may be field names. */
const reservedWords: ReadonlySet<string> = new Set(
  "as break const continue else for function if import let loop package namespace return var void while".split(" "),
);

/**
 * Parses an expression. Throws SyntaxProblem. Parsing time and recursion depth are bounded by the length of the source.
 */
export function parse(source: string): Expr {
  if (source.length > maxLength && [...source].length > maxLength)
    throw new SyntaxProblem(
      `expression code point size exceeds limit: size: ${[...source].length}, limit ${maxLength}`,
      0,
    );
  const parser = new Parser(tokenize(source));
  const expr = parser.expression();
  parser.expectEnd();
  checkDepth(expr);
  return expr;
}

/**
 * The maximum depth of the syntax tree after macros are expanded. The limit is needed because the checker and the
 * evaluator are recursive.
 */
const maxTreeDepth = 1_000;

function checkDepth(root: Expr): void {
  const stack: [Expr, number][] = [[root, 1]];
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    const [expr, depth] = next;
    if (depth > maxTreeDepth) throw new SyntaxProblem(`expression recursion limit exceeded: ${maxDepth}`, expr.at);
    for (const child of children(expr)) stack.push([child, depth + 1]);
  }
}

const relationalOperators: ReadonlySet<string> = new Set(["==", "!=", "<", "<=", ">", ">=", "in"]);
/** The binary operators, grouped by precedence from lowest to highest. */
const binaryOperators: readonly ReadonlySet<string>[] = [
  relationalOperators,
  new Set(["+", "-"]),
  new Set(["*", "/", "%"]),
];

class Parser {
  readonly #tokens: readonly Token[];
  #position = 0;
  #depth = 0;

  constructor(tokens: readonly Token[]) {
    this.#tokens = tokens;
  }

  get #token(): Token {
    const token = this.#tokens[this.#position] ?? this.#tokens[this.#tokens.length - 1];
    if (token === undefined) throw new SyntaxProblem("Syntax error: mismatched input '<EOF>'", 0);
    return token;
  }

  #accept(text: string): boolean {
    if (this.#token.text !== text || this.#token.type === "literal") return false;
    this.#position++;
    return true;
  }

  #expect(text: string): void {
    if (!this.#accept(text)) this.#fail(`expecting '${text}'`);
  }

  #fail(expected: string): never {
    const { text, at } = this.#token;
    throw new SyntaxProblem(`Syntax error: mismatched input '${text}' ${expected}`, at);
  }

  expectEnd(): void {
    if (this.#token.type !== "end") this.#fail("expecting <EOF>");
  }

  expression(): Expr {
    return this.#withDepthLimit(() => {
      const condition = this.#logicalChain("||", () => this.#logicalChain("&&", () => this.#binaryOperation(0)));
      const { at } = this.#token;
      if (!this.#accept("?")) return condition;
      const whenTrue = this.#logicalChain("||", () => this.#logicalChain("&&", () => this.#binaryOperation(0)));
      this.#expect(":");
      return { op: "call", at, name: "_?_:_", target: undefined, args: [condition, whenTrue, this.expression()] };
    });
  }

  #withDepthLimit<T>(parse: () => T): T {
    if (++this.#depth > maxDepth)
      throw new SyntaxProblem(`expression recursion limit exceeded: ${maxDepth}`, this.#token.at);
    const result = parse();
    this.#depth--;
    return result;
  }

  /**
   * Parses a chain of `&&` or `||` into a balanced tree, so that a long chain does not overflow the stack in the
   * checker or the evaluator.
   */
  #logicalChain(operator: "&&" | "||", parseOperand: () => Expr): Expr {
    const terms = [parseOperand()];
    const offsets: number[] = [];
    for (let at = this.#token.at; this.#accept(operator); at = this.#token.at) {
      offsets.push(at);
      terms.push(parseOperand());
    }
    const balance = (from: number, to: number): Expr => {
      const firstTerm = terms[from];
      if (from === to && firstTerm) return firstTerm;
      const middle = Math.floor((from + to) / 2);
      const args = [balance(from, middle), balance(middle + 1, to)];
      return { op: "call", at: offsets[middle] ?? 0, name: `_${operator}_`, target: undefined, args };
    };
    return balance(0, terms.length - 1);
  }

  #binaryOperation(precedence: number): Expr {
    const operators = binaryOperators[precedence];
    if (operators === undefined) return this.#unary();
    let left = this.#binaryOperation(precedence + 1);
    for (let chainLength = 0; operators.has(this.#token.text) && this.#token.type !== "literal"; chainLength++) {
      if (chainLength >= maxDepth)
        throw new SyntaxProblem(`expression recursion limit exceeded: ${maxDepth}`, this.#token.at);
      const { text, at } = this.#token;
      this.#position++;
      const name = text === "in" ? "@in" : `_${text}_`;
      left = { op: "call", at, name, target: undefined, args: [left, this.#binaryOperation(precedence + 1)] };
    }
    return left;
  }

  #unary(): Expr {
    const { text, at } = this.#token;
    if (!this.#accept("!") && !this.#accept("-")) return this.#member();
    let count = 1;
    while (this.#accept(text)) count++;
    const token = this.#token;
    if (
      text === "-" &&
      token.type === "literal" &&
      (typeof token.value === "bigint" || typeof token.value === "number")
    ) {
      // Fold the minus sign into the literal. Otherwise the smallest int, -2^63, could not be written, because 2^63 is
      // out of range.
      const { value } = token;
      this.#position++;
      const operand = this.#suffixes({ op: "literal", at, value: -value });
      return count % 2 === 1 ? operand : { op: "call", at, name: "-_", target: undefined, args: [operand] };
    }
    const operand = this.#member();
    return count % 2 === 0 ? operand : { op: "call", at, name: `${text}_`, target: undefined, args: [operand] };
  }

  #member(): Expr {
    return this.#suffixes(this.#primary());
  }

  #suffixes(start: Expr): Expr {
    let operand = start;
    for (let chainLength = 0; ; chainLength++) {
      if (chainLength >= maxDepth)
        throw new SyntaxProblem(`expression recursion limit exceeded: ${maxDepth}`, this.#token.at);
      const { at } = this.#token;
      if (this.#accept(".")) {
        const optional = this.#accept("?");
        const field = this.#name();
        const parenOffset = this.#token.at;
        if (!optional && this.#accept("("))
          operand = expandMacro({
            op: "call",
            at: parenOffset,
            name: field,
            target: operand,
            args: this.#items(")").items,
          });
        else operand = { op: "select", at, operand, field, mode: optional ? "optional" : "value" };
      } else if (this.#accept("[")) {
        const name = this.#accept("?") ? "_[?_]" : "_[_]";
        const index = this.expression();
        this.#expect("]");
        operand = { op: "call", at, name, target: undefined, args: [operand, index] };
      } else if (this.#token.text === "{" && this.#token.type === "symbol") {
        const type = qualifiedName(operand);
        if (type === undefined) return operand;
        this.#position++;
        operand = { op: "struct", at: operand.at, type, fields: this.#fields() };
      } else return operand;
    }
  }

  #name(): string {
    const { type, text } = this.#token;
    if (type !== "name" || text === "in") this.#fail("expecting IDENTIFIER");
    this.#position++;
    return text;
  }

  #primary(): Expr {
    const token = this.#token;
    const { at } = token;
    if (token.type === "literal") {
      if (token.value === minIntMagnitude) throw new SyntaxProblem("invalid int literal", at);
      this.#position++;
      return { op: "literal", at, value: token.value };
    }
    if (this.#accept("(")) {
      const inner = this.expression();
      this.#expect(")");
      return inner;
    }
    if (this.#accept("[")) return { op: "list", at, ...this.#items("]") };
    if (this.#accept("{")) return { op: "map", at, entries: this.#entries() };
    // Skip a leading dot. In CEL, it means that the name is resolved in the root namespace, which is the only namespace
    // here.
    if (token.text === "." && token.type === "symbol") this.#position++;
    if (this.#token.type !== "name" || this.#token.text === "in")
      this.#fail(
        "expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}",
      );
    const name = this.#name();
    if (reservedWords.has(name)) throw new SyntaxProblem(`reserved identifier: ${name}`, at);
    const parenOffset = this.#token.at;
    if (this.#accept("("))
      return expandMacro({ op: "call", at: parenOffset, name, target: undefined, args: this.#items(")").items });
    return { op: "name", at, name };
  }

  /**
   * Parses comma-separated expressions up to `close`. A trailing comma is allowed in a list, but not in a call. In the
   * result, `optional` holds the indexes of the items that start with "?".
   */
  #items(close: ")" | "]"): { items: Expr[]; optional: Set<number> } {
    const items: Expr[] = [];
    const optional = new Set<number>();
    while (!this.#accept(close)) {
      if (close === "]" && this.#accept("?")) optional.add(items.length);
      items.push(this.expression());
      if (this.#accept(",")) {
        if (close === ")" && this.#token.text === ")") this.#fail("expecting an argument");
      } else if (this.#token.text !== close) this.#fail(`expecting {'${close}', ','}`);
    }
    return { items, optional };
  }

  #entries(): MapEntry[] {
    const entries: MapEntry[] = [];
    while (!this.#accept("}")) {
      const optional = this.#accept("?");
      const key = this.expression();
      this.#expect(":");
      entries.push({ key, value: this.expression(), optional });
      if (!this.#accept(",") && this.#token.text !== "}") this.#fail("expecting {'}', ','}");
    }
    return entries;
  }

  #fields(): Struct["fields"] {
    const fields: Struct["fields"][number][] = [];
    while (!this.#accept("}")) {
      const optional = this.#accept("?");
      const name = this.#name();
      this.#expect(":");
      fields.push({ name, value: this.expression(), optional });
      if (!this.#accept(",") && this.#token.text !== "}") this.#fail("expecting {'}', ','}");
    }
    return fields;
  }
}

/** Returns "a.b.c" for the expression a.b.c, or undefined if the expression is not a plain qualified name. */
export function qualifiedName(expr: Expr): string | undefined {
  const parts: string[] = [];
  let rest = expr;
  while (rest.op === "select") {
    if (rest.mode !== "value") return undefined;
    parts.push(rest.field);
    rest = rest.operand;
  }
  if (rest.op !== "name") return undefined;
  return [rest.name, ...parts.reverse()].join(".");
}
