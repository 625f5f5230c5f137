export const maxYamlDepth = 100;

export const tooDeepText = `it is nested more than ${maxYamlDepth} levels deep`;

/** Stops at the first level that is too deep. Building the values of thousands of levels takes gigabytes. */
export async function isNestedTooDeeply(text: string): Promise<boolean> {
  const { Lexer, Parser } = await import("yaml");
  const parser = new Parser();
  for (const lexeme of new Lexer().lex(text)) {
    Array.from(parser.next(lexeme));
    // The stack also has the document and the current scalar.
    if (parser.stack.length > maxYamlDepth + 2) return true;
  }
  return false;
}
