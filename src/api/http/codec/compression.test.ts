import { expect, test } from "bun:test";
import { jsonResponse, streamResponse } from "../respond.ts";
import { compressed } from "./compression.ts";

const requestAccepting = (encoding: string) => new Request("http://x/", { headers: { "accept-encoding": encoding } });
const long = { text: "abc ".repeat(50_000) };

test("a long response, buffered or streamed, is compressed if the client accepts gzip", async () => {
  const stream = streamResponse(new Response(JSON.stringify(long)).body ?? new ReadableStream());
  for (const response of [jsonResponse(200, long), stream]) {
    const compressedResponse = compressed(requestAccepting("deflate, gzip;q=0.5"), response);
    expect([
      compressedResponse.headers.get("content-encoding"),
      compressedResponse.headers.get("content-length"),
    ]).toEqual(["gzip", null]);
    const bytes = await compressedResponse.arrayBuffer();
    expect(bytes.byteLength).toBeLessThan(5_000);
    expect(JSON.parse(new TextDecoder().decode(Bun.gunzipSync(bytes)))).toEqual(long);
  }
});

test("a response is not compressed if it is short or the client does not accept gzip", () => {
  for (const [encoding, body] of [
    ["gzip", {}],
    ["br", long],
    ["gzip;q=0", long],
  ] as const) {
    const response = jsonResponse(200, body);
    expect(compressed(requestAccepting(encoding), response)).toBe(response);
  }
});

test("short responses are compressed for the web console, but not for other clients", () => {
  const request = new Request("http://x/", { headers: { "accept-encoding": "gzip", "x-wherry-console": "1" } });
  const encoding = (from: Request) =>
    compressed(from, jsonResponse(200, { text: "abc ".repeat(500) })).headers.get("content-encoding");
  expect([encoding(request), encoding(requestAccepting("gzip"))]).toEqual(["gzip", null]);
});
