import { expect, test } from "bun:test";
import { mayHaveUsedHttps } from "./redirect.ts";

test.each<[Record<string, string>, boolean]>([
  [{ referer: "https://a.test/" }, false],
  [{ "x-forwarded-proto": "https" }, true],
  [{ "x-forwarded-proto": "http", "x-forwarded-for": "192.0.2.1" }, false],
  [{ "x-forwarded-proto": "http", "cf-visitor": '{"scheme":"https"}' }, true],
  [{ forwarded: "for=192.0.2.1;proto=https" }, true],
  [{ forwarded: "for=192.0.2.1;proto=http" }, false],
  [{ via: "1.1 edge.test (CloudFront)" }, true],
])("with the headers %j, the visitor may have used HTTPS: %p", (headers, expected) => {
  expect(mayHaveUsedHttps(Object.entries(headers).flat())).toBe(expected);
});
