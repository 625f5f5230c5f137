import { expect, test } from "bun:test";
import { jsonResponse, streamResponse } from "../respond.ts";
import { compressResponse } from "./compression.ts";

const requestAccepting = (encoding: string) => new Request("http://x/", { headers: { "accept-encoding": encoding } });
const longBody = { text: "abc ".repeat(50_000) };

test("a long response, buffered or streamed, is compressed if the client accepts gzip", async () => {
  const stream = streamResponse(new Response(JSON.stringify(longBody)).body ?? new ReadableStream());
  for (const response of [jsonResponse(200, longBody), stream]) {
    const compressedResponse = compressResponse(requestAccepting("deflate, gzip;q=0.5"), response);
    expect([
      compressedResponse.headers.get("content-encoding"),
      compressedResponse.headers.get("content-length"),
    ]).toEqual(["gzip", null]);
    const bytes = await compressedResponse.arrayBuffer();
    expect(bytes.byteLength).toBeLessThan(5_000);
    expect(JSON.parse(new TextDecoder().decode(Bun.gunzipSync(bytes)))).toEqual(longBody);
  }
});

test("a response is not compressed if it is short or the client does not accept gzip", () => {
  for (const [encoding, body] of [
    ["gzip", {}],
    ["br", longBody],
    ["gzip;q=0", longBody],
  ] as const) {
    const response = jsonResponse(200, body);
    expect(compressResponse(requestAccepting(encoding), response)).toBe(response);
  }
});

test("short responses are compressed for the web console, but not for other clients", () => {
  const request = new Request("http://x/", { headers: { "accept-encoding": "gzip", "x-wherry-console": "1" } });
  const encoding = (from: Request) =>
    compressResponse(from, jsonResponse(200, { text: "abc ".repeat(500) })).headers.get("content-encoding");
  expect([encoding(request), encoding(requestAccepting("gzip"))]).toEqual(["gzip", null]);
});
