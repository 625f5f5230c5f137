import { expect, test } from "bun:test";
import { withOriginalLineEndings } from "./line_endings.ts";

async function converted(dump: string, chunkBytes: number): Promise<string> {
  const bytes = Buffer.from(dump);
  async function* chunks() {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
  }
  return Buffer.concat(await Array.fromAsync(withOriginalLineEndings(chunks()))).toString();
}

const rows = `${"INSERT INTO t VALUES ('one\ntwo', 'from a\r\nform', 'é\r');\n".repeat(100)}\r`;

test.each([
  "--\n-- PostgreSQL database dump\n",
  "\ufeff--\n-- PostgreSQL database dump\n",
  "--\n-- PostgreSQL database cluster dump\n",
  "-- Added in an editor\n--\n-- PostgreSQL database dump\n",
])("a converted dump that starts with %j gets its own values back, wherever a chunk ends", async (start) => {
  for (const size of [1, 2, 3, 7, 1000])
    expect(await converted((start + rows).replaceAll("\n", "\r\n"), size)).toBe(start + rows);
});

test.each([
  "--\n-- PostgreSQL database dump\n",
  "-- Added in an editor\r\n--\n-- PostgreSQL database dump\n",
  "-- Adminer 4.8.1 PostgreSQL 17.2 dump\r\n",
])("a dump that starts with %j keeps the carriage returns in its values", async (start) => {
  expect(await converted(start + rows, 7)).toBe(start + rows);
});
