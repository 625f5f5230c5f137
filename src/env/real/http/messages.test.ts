import { expect, test } from "bun:test";
import { handleRequest, urlOf } from "./messages.ts";

test("the response to an invalid URL declares the length of its body", async () => {
  const handler = { fetch: () => expect.unreachable(), upgrade: () => expect.unreachable() };
  const response = await handleRequest(() => new Request(urlOf("a:99999", "/")), handler, { address: "127.0.0.1" });
  expect(response.status).toBe(400);
  expect(Number(response.headers.get("content-length"))).toBe((await response.bytes()).length);
});
