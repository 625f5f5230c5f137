import { expect, test } from "bun:test";
import { jsonResponse, streamResponse } from "../respond.ts";
import { compressed } from "./compression.ts";

const asking = (encoding: string) => new Request("http://x/", { headers: { "accept-encoding": encoding } });
const long = { text: "abc ".repeat(50_000) };

test("a long answer is compressed for who takes gzip, whole or as a stream", async () => {
  const stream = streamResponse(new Response(JSON.stringify(long)).body ?? new ReadableStream());
  for (const answer of [jsonResponse(200, long), stream]) {
    const small = compressed(asking("deflate, gzip;q=0.5"), answer);
    expect([small.headers.get("content-encoding"), small.headers.get("content-length")]).toEqual(["gzip", null]);
    const bytes = await small.arrayBuffer();
    expect(bytes.byteLength).toBeLessThan(5_000);
    expect(JSON.parse(new TextDecoder().decode(Bun.gunzipSync(bytes)))).toEqual(long);
  }
});

test("a short answer, and one for who does not take gzip, is sent as it is", () => {
  for (const [encoding, body] of [
    ["gzip", {}],
    ["br", long],
    ["gzip;q=0", long],
  ] as const) {
    const answer = jsonResponse(200, body);
    expect(compressed(asking(encoding), answer)).toBe(answer);
  }
});

test("the console also gets short lists compressed", () => {
  const request = new Request("http://x/", { headers: { "accept-encoding": "gzip", "x-wherry-console": "1" } });
  const encoding = (from: Request) =>
    compressed(from, jsonResponse(200, { text: "abc ".repeat(500) })).headers.get("content-encoding");
  expect([encoding(request), encoding(asking("gzip"))]).toEqual(["gzip", null]);
});
