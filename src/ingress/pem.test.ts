import { expect, test } from "bun:test";
import { pemBlocks } from "./pem.ts";

const block = (body: string) => `-----BEGIN CERTIFICATE-----${body}-----END CERTIFICATE-----`;

test("indentation, blank lines and surrounding text are removed", () => {
  expect(pemBlocks(`a${block(" \r\n\n  AA\r\n\tBB\n")}b`, "CERTIFICATE")).toEqual([`${block("\nAA\nBB\n")}\n`]);
});

test("a long run of spaces takes linear time", () => {
  const startMs = performance.now();
  pemBlocks(block(" ".repeat(100_000)), "CERTIFICATE");
  expect(performance.now() - startMs).toBeLessThan(1000);
});
