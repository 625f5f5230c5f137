/** An HTTP/1.1 parser that shares no code with the proxy, and throws on anything that is not in canonical form. */

export interface StrictMessage {
  readonly startLine: string;
  /** The header fields, with names in lower case. */
  readonly fields: readonly (readonly [name: string, value: string])[];
  readonly body: string;
  readonly isComplete: boolean;
}

const token = "[!#$%&'*+.^_`|~0-9A-Za-z-]+";
const startLinePatterns = {
  request: new RegExp(`^${token} (/[^\\x00-\\x20#\\x7f]*|\\*) HTTP/1\\.1$`),
  response: /^HTTP\/1\.1 [1-9]\d\d [ -~]*$/,
};
const fieldLine = new RegExp(`^(${token}): ([\\t\\x20-\\x7e\\x80-\\xff]*)$`);

export const headerValuesOf = ({ fields }: Pick<StrictMessage, "fields">, wanted: string): string[] =>
  fields.filter(([name]) => name === wanted).map(([, value]) => value);

function readFields(lines: readonly string[]): StrictMessage["fields"] {
  return lines.map((line) => {
    const [, name, value] = fieldLine.exec(line) ?? [];
    if (name === undefined || value === undefined) throw new Error(`invalid field ${JSON.stringify(line)}`);
    return [name.toLowerCase(), value];
  });
}

/** Parses a sequence of messages, the last of which may be incomplete. Responses to HEAD requests are not supported. */
export function readStrictly(text: string, kind: "request" | "response"): StrictMessage[] {
  const headEnd = text.indexOf("\r\n\r\n");
  if (text === "") return [];
  if (headEnd < 0) throw new Error(`part of a head: ${JSON.stringify(text)}`);
  const [line = "", ...lines] = text.slice(0, headEnd).split("\r\n");
  if (!startLinePatterns[kind].test(line)) throw new Error(`invalid first line ${JSON.stringify(line)}`);
  const fields = readFields(lines);
  const lengths = headerValuesOf({ fields }, "content-length");
  const codings = headerValuesOf({ fields }, "transfer-encoding");
  const hasValidFraming =
    lengths.every((length) => /^\d+$/.test(length)) && codings.every((coding) => coding === "chunked");
  if (!hasValidFraming || lengths.length + codings.length > 1) throw new Error(`ambiguous framing in ${line}`);
  if (kind === "request" && headerValuesOf({ fields }, "host").length !== 1) throw new Error(`not one Host in ${line}`);
  const rest = text.slice(headEnd + 4);
  const length = /^HTTP\/1\.1 (1..|204|304)/.test(line) ? 0 : Number(lengths[0] ?? 0);
  const { body, after } =
    codings.length > 0
      ? readChunks(rest)
      : { body: rest.slice(0, length), after: rest.length < length ? undefined : rest.slice(length) };
  return [{ startLine: line, fields, body, isComplete: after !== undefined }, ...readStrictly(after ?? "", kind)];
}

/** Decodes a chunked body. `after` is the text that follows the body, or undefined if the body is incomplete. */
function readChunks(text: string): { body: string; after: string | undefined } {
  let body = "";
  let rest = text;
  while (rest !== "") {
    const [line, digits = ""] = /^([0-9a-f]+)\r\n/.exec(rest) ?? [];
    if (line === undefined) throw new Error(`invalid chunk ${JSON.stringify(rest)}`);
    const end = line.length + Number.parseInt(digits, 16);
    if (digits === "0") {
      const trailersEnd = rest.indexOf("\r\n\r\n");
      readFields(rest.slice(0, trailersEnd).split("\r\n").slice(1));
      return { body, after: rest.slice(trailersEnd + 4) };
    }
    if (rest.slice(end, end + 2) !== "\r\n") throw new Error("a chunk does not match its size");
    body += rest.slice(line.length, end);
    rest = rest.slice(end + 2);
  }
  return { body, after: undefined };
}
