import { parseJson, stringifyJson } from "../json/text.ts";
import { tryParseJson } from "../json/try_parse.ts";
import { isNestedTooDeeply, tooDeepText } from "./depth.ts";
import { duplicateKeyProblem } from "./duplicate_keys.ts";
import { yamlErrorMessage } from "./error_message.ts";
import { kubernetesTags } from "./numbers.ts";
import { normalizeLineEndings } from "./text.ts";

export type YamlDocument = { readonly value: unknown } | { readonly problem: string };

/** Parses the documents of a YAML or JSON text, as kubectl does. Parsing stops at the first invalid document. */
export async function parseYamlDocuments(text: string): Promise<YamlDocument[]> {
  if (await isNestedTooDeeply(text)) return [{ problem: tooDeepText }];
  const { LineCounter, parseAllDocuments, visit } = await import("yaml");
  const lines = new LineCounter();
  const documents: YamlDocument[] = [];
  // Use YAML 1.1 scalars (yes, on, 0755) and merge keys, as kubectl does.
  const options = {
    version: "1.1",
    merge: true,
    customTags: kubernetesTags,
    lineCounter: lines,
    uniqueKeys: false,
  } as const;
  for (const document of parseAllDocuments(normalizeLineEndings(text), options)) {
    let noBreakSpaceMessage: string | undefined;
    visit(document, {
      Scalar: (_, { type, source = "", range }) => {
        if (type === "PLAIN") noBreakSpaceMessage ??= noBreakSpaceProblem(source, lines.linePos(range?.[0] ?? 0).line);
      },
    });
    const [problem] = document.errors;
    const syntaxProblem = problem ? yamlErrorMessage(problem.message) : await duplicateKeyProblem(document, lines);
    const cause = fenceProblem(text) ?? noBreakSpaceMessage ?? syntaxProblem;
    if (cause !== undefined) return [...documents, { problem: cause }];
    const parsed: unknown = document.toJS({ maxAliasCount: 100 });
    documents.push({ value: parseJson(stringifyJson(parsed) ?? "null") });
  }
  return documents;
}

/**
 * Inserts "---" between concatenated JSON objects, such as the output of jq. Any other text is returned unchanged.
 */
export function separateJsonObjects(text: string): string {
  if (!/^\s*\{/.test(text)) return text;
  const objects: string[] = [];
  let start = 0;
  let depth = 0;
  let isInString = false;
  for (let at = 0; at < text.length; at++) {
    const char = text[at];
    if (isInString && char === "\\") at++;
    else if (char === '"') isInString = !isInString;
    else if (!isInString && char === "{") depth++;
    else if (!isInString && char === "}" && --depth === 0) {
      objects.push(text.slice(start, at + 1));
      start = at + 1;
    }
  }
  if (objects.length < 2 || !objects.every(isJson)) return text;
  return objects.join("\n---\n") + text.slice(start);
}

function isJson(text: string): boolean {
  return tryParseJson(text) !== undefined;
}

/** Detects a Markdown code fence that was copied along with the YAML. */
function fenceProblem(text: string): string | undefined {
  const match = /^\s*(```|~~~).*$/m.exec(text);
  if (match === null || text.slice(0, match.index).trim() !== "") return undefined;
  return `line 1 is a Markdown fence (${match[1]}), not YAML: remove it and the closing fence`;
}

/** Detects a key whose colon is followed by a no-break space. YAML would read the whole line as one string. */
function noBreakSpaceProblem(source: string, line: number): string | undefined {
  const key = /^([\w./-]+):[\u00a0\u2007\u202f\u3000]/.exec(source)?.[1];
  return (
    key &&
    `line ${line}: "${key}:" is followed by a no-break space, which YAML does not treat as a space: replace it with a normal space`
  );
}
