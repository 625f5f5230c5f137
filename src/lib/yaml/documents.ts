import { parseJson, stringifyJson } from "../json/text.ts";
import { yamlErrorMessage } from "./error_message.ts";
import { kubernetesTags } from "./numbers.ts";
import { withLineFeeds } from "./text.ts";

export type YamlDocument = { readonly value: unknown } | { readonly problem: string };

/** Parses the documents of a YAML or JSON text, as kubectl does. Parsing stops at the first invalid document. */
export async function yamlDocuments(text: string): Promise<YamlDocument[]> {
  const { LineCounter, parseAllDocuments, visit } = await import("yaml");
  const lines = new LineCounter();
  // Use YAML 1.1 scalars (yes, on, 0755) and merge keys, as kubectl does.
  const documents: YamlDocument[] = [];
  const options = { version: "1.1", merge: true, customTags: kubernetesTags, lineCounter: lines } as const;
  for (const document of parseAllDocuments(withLineFeeds(text), options)) {
    let odd: string | undefined;
    visit(document, {
      Scalar: (_, { type, source = "", range }) => {
        if (type === "PLAIN") odd ??= oddSpace(source, lines.linePos(range?.[0] ?? 0).line);
      },
    });
    const [problem] = document.errors;
    const cause = fence(text) ?? odd ?? (problem && yamlErrorMessage(problem.message));
    if (cause !== undefined) return [...documents, { problem: cause }];
    const read: unknown = document.toJS({ maxAliasCount: 100 });
    documents.push({ value: parseJson(stringifyJson(read) ?? "null") });
  }
  return documents;
}

/** Explains a likely copy-and-paste error in invalid YAML: a Markdown fence or a no-break space from a web page. */
export function pasteMistake(text: string): string | undefined {
  const lines = withLineFeeds(text).split("\n");
  return fence(text) ?? lines.map((line, at) => oddSpace(line.trimStart(), at + 1)).find(Boolean);
}

/** Detects a Markdown code fence that was copied along with the YAML. */
function fence(text: string): string | undefined {
  const before = /^\s*(```|~~~).*$/m.exec(text);
  if (before === null || text.slice(0, before.index).trim() !== "") return undefined;
  return `line 1 is a Markdown fence (${before[1]}), not YAML: remove it and the closing fence`;
}

/** Detects a key whose colon is followed by a no-break space. YAML would read the whole line as one string. */
function oddSpace(source: string, line: number): string | undefined {
  const key = /^([\w./-]+):[\u00a0\u2007\u202f\u3000]/.exec(source)?.[1];
  return (
    key &&
    `line ${line}: "${key}:" is followed by a no-break space, which YAML does not treat as a space: replace it with a normal space`
  );
}
