import type { Document, LineCounter } from "yaml";

/**
 * Describes the first key that a map has twice. It replaces the parser's `uniqueKeys`, which compares each key with
 * all earlier ones, and so takes minutes for a large map.
 */
export async function duplicateKeyProblem(document: Document, lines: LineCounter): Promise<string | undefined> {
  const { isScalar, visit } = await import("yaml");
  let problem: string | undefined;
  visit(document, {
    Map: (_, { items }) => {
      const seen = new Set<unknown>();
      for (const { key } of items) {
        if (!isScalar(key)) continue;
        if (seen.has(key.value)) {
          const { line, col } = lines.linePos(key.range?.[0] ?? 0);
          problem = `Map keys must be unique at line ${line}, column ${col}: ${JSON.stringify(key.source)} is repeated`;
          return visit.BREAK;
        }
        seen.add(key.value);
      }
      return undefined;
    },
  });
  return problem;
}
