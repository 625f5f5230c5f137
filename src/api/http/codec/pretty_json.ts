/**
 * Indents JSON for `?pretty=true`. Kubernetes also indents if the User-Agent is curl, wget or a browser. Wherry does
 * not, because that would break scripts that expect curl's output on a single line.
 */
const truthyPattern = /^(1|t|true)$/i;

function wantsPretty(url: URL): boolean {
  return url.search.includes("pretty") && truthyPattern.test(url.searchParams.get("pretty") ?? "");
}

/** Indents a JSON response if the client requested it. Other responses are returned unchanged. */
export async function prettyPrinted(url: URL, pendingResponse: Response | Promise<Response>): Promise<Response> {
  const response = await pendingResponse;
  // Return before touching `response.body` if the client did not ask for indentation. Merely reading that property
  // converts a buffered response into a stream.
  if (!wantsPretty(url)) return response;
  if (response.headers.get("content-type") !== "application/json" || response.body === null) return response;
  const headers = new Headers(response.headers);
  const { status } = response;
  const indenter = new JsonIndenter();
  if (headers.has("content-length")) {
    const bytes = indenter.indent(new Uint8Array(await response.arrayBuffer()));
    headers.set("content-length", String(bytes.length));
    return new Response(bytes, { status, headers });
  }
  const indent = new TransformStream<Uint8Array, Uint8Array>({
    transform: (chunk, controller) => controller.enqueue(indenter.indent(chunk)),
  });
  return new Response(response.body.pipeThrough(indent), { status, headers });
}

const code = (char: string) => char.charCodeAt(0);
const quote = code('"');
const backslash = code("\\");
const comma = code(",");
const colon = code(":");
const newline = 10;
const space = 32;
const openObject = code("{");
const closeObject = code("}");
const openList = code("[");
const closeList = code("]");

/** Indents valid JSON by two spaces, like Go's json.MarshalIndent. The input may arrive in chunks. */
export class JsonIndenter {
  #depth = 0;
  /** True if the previous token was an opening bracket. */
  #isAfterOpeningBracket = false;
  #isInString = false;
  #isEscaped = false;

  indent(chunk: Uint8Array): Uint8Array<ArrayBuffer> {
    // Apart from line breaks and indentation, each input byte produces at most two output bytes (":" becomes ": "). So
    // only `startNewLine` has to check the buffer's capacity and grow it.
    let output = new Uint8Array(chunk.length * 3);
    let outputOffset = 0;
    let inputOffset = 0;
    const startNewLine = () => {
      const end = outputOffset + 1 + 2 * this.#depth;
      const needed = end + 2 * (chunk.length - inputOffset);
      if (needed > output.length) {
        const larger = new Uint8Array(needed * 2);
        larger.set(output.subarray(0, outputOffset));
        output = larger;
      }
      output[outputOffset] = newline;
      output.fill(space, outputOffset + 1, end);
      outputOffset = end;
    };
    for (; inputOffset < chunk.length; inputOffset += 1) {
      const byte = chunk[inputOffset] ?? 0;
      if (this.#isInString) {
        output[outputOffset++] = byte;
        if (this.#isEscaped) this.#isEscaped = false;
        else if (byte === backslash) this.#isEscaped = true;
        else if (byte === quote) this.#isInString = false;
      } else if (byte === closeObject || byte === closeList) {
        this.#depth -= 1;
        if (!this.#isAfterOpeningBracket) startNewLine();
        this.#isAfterOpeningBracket = false;
        output[outputOffset++] = byte;
      } else if (byte > space) {
        if (this.#isAfterOpeningBracket) startNewLine();
        this.#isAfterOpeningBracket = byte === openObject || byte === openList;
        output[outputOffset++] = byte;
        if (this.#isAfterOpeningBracket) this.#depth += 1;
        else if (byte === comma) startNewLine();
        else if (byte === colon) output[outputOffset++] = space;
        else if (byte === quote) this.#isInString = true;
      }
    }
    return output.subarray(0, outputOffset);
  }
}
