import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { jsonResponse, streamResponse } from "../respond.ts";
import { JsonIndenter, prettyPrinted } from "./pretty_json.ts";

test("chunked JSON is indented as Go indents it", () => {
  const chunkLengths = fc.array(fc.nat(40), { minLength: 1 });
  fc.assert(
    fc.property(fc.jsonValue(), chunkLengths, (value, lengths) => {
      const bytes = new TextEncoder().encode(`${JSON.stringify(value)}\n`);
      const indenter = new JsonIndenter();
      const decoder = new TextDecoder();
      let text = "";
      for (let at = 0, index = 0; at < bytes.length; index += 1) {
        const end = at + 1 + (lengths[index % lengths.length] ?? 0);
        text += decoder.decode(indenter.indent(bytes.subarray(at, end)), { stream: true });
        at = end;
      }
      expect(text).toBe(JSON.stringify(value, null, 2));
    }),
  );
});

const render = async (query: string) => {
  const response = await prettyPrinted(new URL(`http://x/api${query}`), jsonResponse(200, { a: [1] }));
  const text = await response.text();
  expect(response.headers.get("content-length")).toBe(String(text.length));
  return text;
};

test("JSON is indented only if the client requests it", async () => {
  for (const query of ["", "?pretty=false", "?pretty", "?watch=1"]) expect(await render(query)).toBe('{"a":[1]}\n');
  for (const query of ["?pretty=true", "?limit=1&pretty=1"])
    expect(await render(query)).toBe('{\n  "a": [\n    1\n  ]\n}');
});

test("a response that is not application/json is unchanged, and a streamed JSON response is indented", async () => {
  const url = new URL("http://x/?pretty=true");
  const jwksResponse = jsonResponse(200, { a: 1 }, "application/jwk-set+json");
  expect(await prettyPrinted(url, jwksResponse)).toBe(jwksResponse);
  const stream = streamResponse(new Response('{"a":1}\n').body ?? new ReadableStream());
  expect(await (await prettyPrinted(url, stream)).text()).toBe('{\n  "a": 1\n}');
});
